package live

import (
	"crypto/rand"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/node/token"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// etcd's defaults.
const (
	tokenTTL         = 5 * time.Minute
	progressInterval = 10 * time.Minute
	// leaderlessMax election timeouts without a leader end the streams that require one.
	leaderlessMax = 3
)

// frontend is the client API server of one member process. It stands in for netio/door, with events
// in place of goroutines.
type frontend struct {
	*node.Member
	cluster  *Cluster
	process  *cluster.Process
	carrier  *serve.Carrier
	sessions []*session
	leader   port.MemberID
	// runnable are the calls that were woken. asked reports that they called the member.
	runnable []*serve.Call
	asked    bool
}

var (
	_ serve.Host   = (*frontend)(nil)
	_ serve.Member = (*frontend)(nil)
)

func frontendOf(p *cluster.Process) *frontend { return cluster.Local[frontend](p) }

func (c *Cluster) startFrontend(p *cluster.Process) {
	f := frontendOf(p)
	f.Member, f.cluster, f.process = p.Member, c, p
	now := func() time.Time { return cluster.CalendarBegins.Add(c.sim.World.Now()) }
	f.carrier = serve.New(serve.Config{
		Gate: &call.Gate{
			Limits: c.sim.Setup.Limits, Admit: admit, Secrets: passwords{},
			Tokens: token.NewSimple(c.sim.Setup.Node.ClusterID, tokenTTL, now),
		},
		Member: f, Host: f, Places: 1, ElectionTimeout: electionTimeout, LargePinned: time.Minute,
		Watch: watch.Options{
			FragmentBytes: messageBytes, Encodings: new(watch.Encodings)},
		ProgressInterval: func() time.Duration { return progressInterval },
	})
	f.monitorLeader(0)
}

// admit refuses the calls that would change the cluster's members.
func admit(method string) error {
	if name, ok := strings.CutPrefix(method, "/etcdserverpb.Cluster/"); ok && name != "MemberList" {
		return status.Errorf(codes.Unimplemented, "detcdtest: %s is not simulated", name)
	}
	return nil
}

// monitorLeader ends the streams that require a leader, once there has been none for too long.
func (f *frontend) monitorLeader(leaderless int) {
	f.After(electionTimeout, func() {
		leaderless++
		if s := f.Status(); s.Leader != 0 || s.ExpectsLeader {
			leaderless = 0
		}
		if leaderless >= leaderlessMax {
			for l := range f.links {
				if l.requiresLeader && !l.unary {
					l.call.End(rpctypes.ErrGRPCNoLeader)
				}
			}
		}
		f.monitorLeader(leaderless)
	})
}

// links yields the calls that are running.
func (f *frontend) links(yield func(*link) bool) {
	for _, s := range f.sessions {
		for _, l := range s.links {
			if l.running && !yield(l) {
				return
			}
		}
	}
}

// runCalls follows each turn. It reports whether the member needs another one.
func (f *frontend) runCalls() bool {
	f.asked = false
	f.cluster.leases.check(f)
	for {
		for _, s := range f.sessions {
			s.flush()
		}
		if len(f.runnable) == 0 {
			return f.asked
		}
		for i := 0; i < len(f.runnable); i++ { // a call may wake others
			f.runnable[i].Run()
		}
		f.runnable = nil
	}
}

// Ask implements serve.Member.
func (f *frontend) Ask(waits []call.Wait) {
	f.asked = true
	for _, w := range waits {
		call.NewQuestion(w.For.Resumed).Ask(f.Member, w.Need)
	}
}

// Turn implements serve.Member.
func (f *frontend) Turn(fn func(call.Replica)) bool {
	f.After(0, func() { fn(f.Member) })
	return true
}

// Attach implements watch.Port.
func (f *frontend) Attach(i *watch.Interest, from int64) {
	f.After(0, func() { f.Watch().Attach(i, from) })
}

// Detach implements watch.Port.
func (f *frontend) Detach(i *watch.Interest) { f.After(0, func() { f.Watch().Detach(i) }) }

// After implements serve.Host. fn runs in a turn of the member.
func (f *frontend) After(d time.Duration, fn func()) (stop func()) {
	f.process.Seat.Host.Do(d, world.Request, func() { fn() })
	return func() { fn = func() {} }
}

// The rest of serve.Host. The cluster's lock is always held, and a panic fails the cluster.

func (f *frontend) Now() port.Instant   { return f.process.Seat.Host.Clock().Now() }
func (f *frontend) Aside(c *serve.Call) { f.runnable = append(f.runnable, c) }
func (*frontend) Panicked(value any)    { panic(value) }
func (*frontend) Yield()                {}
func (*frontend) Lock()                 {}
func (*frontend) Unlock()               {}

// passwords implements call.Secrets at bcrypt's lowest cost, to keep tests fast.
type passwords struct{}

func (passwords) Hash(password string) ([]byte, error) {
	return bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
}

func (passwords) Matches(hash []byte, password string) bool {
	return bcrypt.CompareHashAndPassword(hash, []byte(password)) == nil
}

func (passwords) Knows([]byte, string) bool { return false }
func (passwords) Refuse([]byte, string)     {}
func (passwords) Key() string               { return rand.Text() + rand.Text() }
