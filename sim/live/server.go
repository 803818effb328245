package live

import (
	"crypto/rand"
	"strings"
	"time"

	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/client/apihost"
	"github.com/detcd/detcd/sim/cluster"
)

// etcd's defaults.
const (
	tokenTTL = 5 * time.Minute
	minPing  = 5 * time.Second
)

// poolBytes is the memory budget for calls of a member without a memory limit.
const poolBytes = 2 << 30

// server runs the frontend of one member process, with events in place of goroutines.
type server struct {
	*apihost.Host
	cluster  *Cluster
	process  *cluster.Process
	api      *frontend.Server
	links    []*link // of the running calls
	sessions []*session
	leader   port.MemberID
	draining bool // see Cluster.restart
	// runnable are the calls that were woken.
	runnable []frontend.Task
}

func serverOf(p *cluster.Process) *server { return cluster.Local[server](p) }

func (c *Cluster) startServer(p *cluster.Process) {
	se := serverOf(p)
	se.Host = apihost.New(p, func(c *serve.Call) { se.runnable = append(se.runnable, c) })
	se.cluster = c
	se.process = p
	now := func() time.Time { return c.sim.WallClockStart.Add(c.sim.World.Now()) }
	se.api = se.StartServer(frontend.ServerConfig{
		Budget: serve.NewBudget(serve.BudgetConfig{Host: se.Host, Bytes: poolBytes}),
		Admitter: call.Admitter{
			Limits: c.sim.Setup.Limits, Admit: admit, Secrets: passwords{},
			Tokens: volatileTokens{world: c.sim.World, started: c.sim.World.Now(),
				signed: token.NewSimple(c.sim.Setup.Node.ClusterID, p.SigningKey, tokenTTL, now)},
		},
		Member: se.Host, Permits: 1,
	})
	se.api.SetServing(true)
}

// admit refuses the calls that would change the cluster's members.
func admit(method string) error {
	if name, ok := strings.CutPrefix(method, "/etcdserverpb.Cluster/"); ok && name != "MemberList" {
		return status.Errorf(codes.Unimplemented, "detcdtest: %s is not simulated", name)
	}
	return nil
}

// runCalls follows each turn. It reports whether the member needs another one.
func (se *server) runCalls() bool {
	se.MemberCalled = false
	se.cluster.leases.check(se)
	for {
		for _, s := range se.sessions {
			s.Flush()
		}
		if len(se.runnable) == 0 {
			return se.MemberCalled
		}
		for i := 0; i < len(se.runnable); i++ { // a call may wake others
			se.runnable[i].Run()
		}
		se.runnable = nil
	}
}

// Schedule implements frontend.Transport for all sessions.
func (se *server) Schedule(t frontend.Task, _ bool) { se.runnable = append(se.runnable, t) }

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
