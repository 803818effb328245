package live

import (
	"crypto/rand"
	"strings"
	"time"

	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// etcd's defaults.
const (
	tokenTTL         = 5 * time.Minute
	progressInterval = 10 * time.Minute
	minPing          = 5 * time.Second
)

// poolBytes is the memory budget for calls of a member without a memory limit.
const poolBytes = 2 << 30

// server runs the frontend of one member process, with events in place of goroutines.
type server struct {
	*node.Member
	cluster  *Cluster
	process  *cluster.Process
	api      *frontend.Server
	links    []*link // of the running calls
	sessions []*session
	leader   port.MemberID
	draining bool // see Cluster.restart
	// runnable are the calls that were woken. calledMember is set if they called the member.
	runnable     []frontend.Task
	calledMember bool
}

var (
	_ serve.Host   = (*server)(nil)
	_ serve.Member = (*server)(nil)
)

func serverOf(p *cluster.Process) *server { return cluster.Local[server](p) }

func (c *Cluster) startServer(p *cluster.Process) {
	se := serverOf(p)
	se.Member = p.Member
	se.cluster = c
	se.process = p
	now := func() time.Time { return cluster.CalendarStart.Add(c.sim.World.Now()) }
	se.api = frontend.NewServer(serve.Config{
		Budget: serve.NewBudget(serve.BudgetConfig{Host: se, Bytes: poolBytes}),
		Admitter: &call.Admitter{
			Limits: c.sim.Setup.Limits, Admit: admit, Secrets: passwords{},
			Tokens: volatileTokens{world: c.sim.World, started: c.sim.World.Now(),
				signed: token.NewSimple(c.sim.Setup.Node.ClusterID, tokenTTL, now)},
		},
		Member: se, Host: se, Permits: 1, ElectionTimeout: electionTimeout, LargePinned: time.Minute,
		Watch: watch.Options{
			FragmentBytes: frontend.MessageBytes(c.sim.Setup.Limits),
			Encodings:     new(watch.Encodings)},
		ProgressInterval: func() time.Duration { return progressInterval },
	}, nil)
	se.api.SetServing(true)
	se.After(electionTimeout, se.tick)
}

// admit refuses the calls that would change the cluster's members.
func admit(method string) error {
	if name, ok := strings.CutPrefix(method, "/etcdserverpb.Cluster/"); ok && name != "MemberList" {
		return status.Errorf(codes.Unimplemented, "detcdtest: %s is not simulated", name)
	}
	return nil
}

func (se *server) tick() {
	se.api.Tick()
	se.After(electionTimeout, se.tick)
}

// runCalls follows each turn. It reports whether the member needs another one.
func (se *server) runCalls() bool {
	se.calledMember = false
	se.cluster.leases.check(se)
	for {
		for _, s := range se.sessions {
			s.Flush()
		}
		if len(se.runnable) == 0 {
			return se.calledMember
		}
		for i := 0; i < len(se.runnable); i++ { // a call may wake others
			se.runnable[i].Run()
		}
		se.runnable = nil
	}
}

// Ask implements serve.Member.
func (se *server) Ask(waits []call.Wait) {
	se.calledMember = true
	for _, w := range waits {
		call.NewSubmitter(w.For.Resumed).Submit(se.Member, w.Need)
	}
}

// Turn implements serve.Member.
func (se *server) Turn(fn func(call.Replica)) bool {
	se.After(0, func() { fn(se.Member) })
	return true
}

// Attach implements watch.Port.
func (se *server) Attach(i *watch.WatchedRange, from int64) {
	se.After(0, func() { se.Watch().Attach(i, from) })
}

// Detach implements watch.Port.
func (se *server) Detach(i *watch.WatchedRange) { se.After(0, func() { se.Watch().Detach(i) }) }

// After implements serve.Host. fn runs in a turn of the member.
func (se *server) After(d time.Duration, fn func()) (stop func()) {
	se.process.Replica.Host.Do(d, world.Request, func() { fn() })
	return func() { fn = func() {} }
}

// Schedule implements frontend.Transport for all sessions.
func (se *server) Schedule(t frontend.Task, _ bool) { se.runnable = append(se.runnable, t) }

// The rest of serve.Host. The cluster's lock is always held, and a panic fails the cluster.

func (se *server) Now() port.Instant     { return se.process.Replica.Host.Clock().Now() }
func (se *server) Offload(c *serve.Call) { se.runnable = append(se.runnable, c) }
func (*server) Panicked(value any)       { panic(value) }
func (*server) Yield()                   {}
func (*server) Lock()                    {}
func (*server) Unlock()                  {}

// passwords implements call.Secrets at bcrypt's lowest cost, to keep tests fast.
type passwords struct{}

func (p passwords) Hash(password string, current []byte) ([]byte, error) {
	if p.Matches(current, password) {
		return current, nil
	}
	return bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
}

func (passwords) Matches(hash []byte, password string) bool {
	return bcrypt.CompareHashAndPassword(hash, []byte(password)) == nil
}

func (passwords) IsCached([]byte, string) bool { return false }
func (passwords) Refuse([]byte, string)        {}
func (passwords) Key() string                  { return rand.Text() + rand.Text() }
