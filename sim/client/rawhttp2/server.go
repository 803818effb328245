package rawhttp2

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/health"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/client/apihost"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
)

// ampleBytes is a memory pool that no exchange fills, and headroom what calls may hold beyond it.
const ampleBytes, headroom = 64 << 20, 32 << 10

// clientAddress is the address of every connection.
const clientAddress = "192.0.2.1"

// server is a client API server with one connection. It is the serve.Member and
// frontend.Transport of that server. Its clock is its own, so an exchange can skip ahead.
type server struct {
	*apihost.Host
	run     *client.Clients
	replica *cluster.Replica
	process *cluster.Process
	rng     *prng.Source
	tokens  tokens

	api   *frontend.Server
	front *frontend.Conn
	batch frontend.Batch
	links []*link
	tasks []func()
	// registryTasks run in order, before any of tasks.
	registryTasks []func()

	now port.Instant
	// workTime is how long calls compute between two readings of the clock.
	workTime time.Duration
	// conditions are those that the exchange has imposed on the member: see Status and newServer.
	conditions []string
	// received describes what the client has received in this step.
	received []string
}

func newServer(run *client.Clients, p *cluster.Process, rng *prng.Source) *server {
	s := &server{run: run, replica: p.Replica, process: p, rng: rng, now: port.Instant(time.Hour)}
	s.Host = apihost.New(p, func(c *serve.Call) { s.tasks = append(s.tasks, c.Run) })
	s.Clock, s.Timer, s.InTurn = s.readClock, s.startTimer, s.inOrder
	admitter := *client.API(p).Admitter
	admitter.Limits.MaxTxnOps = 128
	admitter.Limits.MaxRequestBytes = 1 << 20
	admitter.Limits.LongWorkBytes = 1 << (3 * rng.Intn(3))
	admitter.Admit = func(string) error { return s.errorIf("starting") }
	admitter.FilesMissing = func() error { return s.errorIf("astray") }
	if run.Setup.Users {
		admitter.Tokens = s.tokens.draw(rng)
	}
	s.api = frontend.NewServer(frontend.ServerConfig{
		Admitter: admitter, Member: s, Host: s.Host, Permits: 1, ProgressInterval: time.Hour,
		Budget: serve.NewBudget(serve.BudgetConfig{Host: s.Host, SmallBytes: 512,
			StallTimeout: time.Hour}),
	})
	s.api.SetServing(true)
	s.restore()
	return s
}

// restore lifts the conditions of an exchange.
func (s *server) restore() {
	s.conditions = nil
	s.resize(ampleBytes)
}

func (s *server) resize(bytes int64) {
	s.api.Budget.Resize(bytes)
	s.api.Budget.SetCeiling(bytes + headroom)
}

func (s *server) is(condition string) bool { return slices.Contains(s.conditions, condition) }

func (s *server) errorIf(condition string) error {
	if !s.is(condition) {
		return nil
	}
	return status.Error(codes.Unavailable, condition)
}

// serves reports whether the member is in a state for which exchanges.txt is written.
func (s *server) serves() bool {
	st := s.process.Member.Status()
	return !s.process.Failed && !s.replica.Stopping && st.Failed == nil && !st.Learner &&
		!st.Corrupt
}

// connect replaces the connection. One that is not plain serves only gRPC.
func (s *server) connect(plain bool) {
	config := frontend.Config{Config: frontend.Windows(), MaxMessage: 50_000, Find: find,
		Budget: s.api.Budget, Client: clientAddress}
	if plain {
		config.HTTP = s.handlePlain
	}
	config.MaxStreams = 20
	config.MaxHeaderBytes = 48 << 10
	config.MaxOutput = []int{300, 20_000}[s.rng.Intn(2)]
	config.MaxQueuedBytes = 48 << 10
	config.PingAfter = time.Hour
	config.MinPingInterval = 5 * time.Second
	s.front = frontend.NewConn(s, config)
}

// receive passes bytes to the connection, and begins its new calls together.
func (s *server) receive(b []byte) {
	s.front.Receive(s.now, b, &s.batch)
	var calls []*serve.Call
	for _, stream := range s.batch.Streams {
		if !stream.Method().IsAPI() {
			s.handleLibrary(stream)
			continue
		}
		l := &link{server: s}
		caller := frontend.Caller(stream, cmp.Or(stream.Field("client"), clientAddress))
		s.api.Open(&l.CallTransport, l, stream, stream.Method(), caller)
		s.links = append(s.links, l)
		calls = append(calls, &l.Call)
	}
	s.api.Begin(calls, nil)
}

// link is production's link, with a point at which other calls run.
type link struct {
	frontend.CallTransport
	server *server
}

// Awaits lets other calls run while this one holds a permit, as other CPUs would.
func (l *link) Awaits(need call.Need) {
	for s := l.server; need.Effort == call.Long && len(s.tasks) > 0 && s.rng.Permille(950); {
		s.runTask()
	}
}

// runTask runs a random task.
func (s *server) runTask() {
	i := s.rng.Intn(len(s.tasks))
	task := s.tasks[i]
	s.tasks = slices.Delete(s.tasks, i, i+1)
	task()
}

func (s *server) runTasks() {
	for len(s.tasks) > 0 {
		s.runTask()
	}
}

// inOrder schedules fn after the functions that were passed to it earlier.
func (s *server) inOrder(fn func()) {
	s.registryTasks = append(s.registryTasks, fn)
	s.tasks = append(s.tasks, func() {
		next := s.registryTasks[0]
		s.registryTasks = s.registryTasks[1:]
		next()
	})
}

// Status returns the member's status, with the health that the exchange has imposed.
func (s *server) Status() node.Status {
	st := s.process.Member.Status()
	st.Health = health.Verdict{}
	st.Leader = st.ID
	st.ExpectsLeader = false
	st.Corrupt = s.is("corrupt")
	st.Failed = s.errorIf("failed")
	const forever = 1<<63 - 1
	switch {
	case s.is("leaderless"):
		st.Leader = 0
	case s.is("full"):
		st.Health = health.Verdict{Cause: node.DiskFull, Wait: forever}
	case s.is("isolated"), s.is("stuck"):
		st.Health = health.Verdict{Cause: node.NoQuorum, Wait: forever, Stuck: s.is("stuck")}
	}
	return st
}

// Ask answers a read from the local state, as no exchange judges recency. A request that reaches
// the member for anything else should have been refused.
func (s *server) Ask(waits []call.Wait) {
	for _, w := range waits {
		switch w.Need.Kind {
		case call.Linearize:
			s.inOrder(func() { w.For.Resumed(call.Result{View: s.AcquireView()}) })
		case call.OnEventLoop:
			s.Turn(func(m call.Replica) { call.NewSubmitter(w.For.Resumed).Submit(m, w.Need) })
		case call.AwaitValue:
		default:
			s.received = append(s.received, "(the request reached the member)")
		}
	}
}

// replica is the member on its event loop, with the server's Status.
type replica struct {
	call.Replica
	server *server
}

func (r replica) Status() node.Status { return r.server.Status() }

// The rest of serve.Member.

func (s *server) TryLinearize() (*statemachine.View, bool) { return nil, false }

func (s *server) Turn(fn func(call.Replica)) bool {
	s.inOrder(func() { fn(replica{s.process.Member, s}) })
	return true
}

// readClock is the host's clock.
func (s *server) readClock() port.Instant {
	s.now = s.now.Add(s.workTime)
	return s.now
}

// startTimer drops a timer that is not due at once, as no exchange waits for one.
func (s *server) startTimer(d time.Duration, fn func()) {
	if d == 0 {
		s.tasks = append(s.tasks, fn)
	}
}

// The rest of frontend.Transport.

func (s *server) Schedule(t frontend.Task, _ bool) { s.tasks = append(s.tasks, t.Run) }
func (s *server) Flush()                           {}
