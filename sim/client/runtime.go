package client

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/client/apihost"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// callRuntime schedules and checks the calls of one process of a member.
type callRuntime struct {
	*apihost.Host
	clients *Clients
	api     *frontend.Server
	conns   []*frontend.Conn
	budget  budget
	process *cluster.Process
	rng     *prng.Source

	waitTracker
	links     map[*serve.Call]*Link // unfinished calls
	lockWaits []*Link               // finished ones are dropped at the next check
	callCount int
	// runnable are the calls that were woken and have not run since. Those in immediate run right
	// after this turn.
	runnable, immediate []*Link
	running             *Link
	// computeTime is the calls' simulated CPU time. It advances only this runtime's clock.
	computeTime time.Duration
	// lastQueuedAt is when the last function passed to runInTurn runs.
	lastQueuedAt time.Duration
	// draining is set once the process accepts no new calls, and drained once its member stops.
	draining, drained bool
	// closing is set while a stopped member's calls send their last responses.
	closing bool
	// wasUnhealthy is set once the member has had cause to redirect a stream.
	wasUnhealthy bool
}

// largePinned is serve.Config.LargePinned. It is shorter than some clients' stalls.
const largePinned = 2 * time.Second

func newCallRuntime(cl *Clients, process *cluster.Process) *callRuntime {
	s := process.Replica
	rt := &callRuntime{clients: cl, process: process, links: make(map[*serve.Call]*Link),
		rng: s.Cluster.World.Stream(fmt.Sprintf("carrier %s %d", s.Name, s.Starts))}
	rt.Host = apihost.New(process, func(c *serve.Call) { rt.schedule(rt.links[c], true) })
	rt.Clock = func() port.Instant { return s.Host.Clock().Now().Add(rt.computeTime) }
	rt.InTurn, rt.BeforeTick = rt.runInTurn, rt.recordHealth
	rt.initBudget()
	rt.api = rt.StartServer(frontend.ServerConfig{
		Admitter: *cl.newAdmitter(process), Member: rt, Budget: rt.budget.Budget,
		LargePinned: largePinned, Permits: 1 + s.Cluster.Setup.Rough.MorePermits,
		NewPool: func() serve.Pool { return new(stackPool) },
	})
	// Each watch stream has its own interval and checks.
	rt.api.ProgressInterval = func() time.Duration { return rt.running.watches.progressInterval() }
	rt.api.WatchHandled = func(w *watch.Stream, r *pb.WatchRequest) {
		rt.running.watches.onHandled(w, r)
	}
	rt.api.WatchStepped = func(w *watch.Stream, out []watch.Response, more bool) {
		rt.running.watches.onStepped(w, out, more)
	}
	return rt
}

func (rt *callRuntime) recordHealth() {
	rt.wasUnhealthy = rt.wasUnhealthy || rt.Status().Health.Wait != 0
}

func (rt *callRuntime) alive() bool { return rt.process.Replica.Process == rt.process }

// perturbsCalls reports whether calls are randomly delayed and cancelled.
func (rt *callRuntime) perturbsCalls() bool {
	r := rt.process.Replica.Cluster
	return r.Setup.Rough.On && !r.Healed && !rt.closing
}

// Ask implements serve.Member.
func (rt *callRuntime) Ask(waits []call.Wait) {
	rt.MemberCalled = true
	l := rt.running
	for _, w := range waits {
		answered := rt.trackWait(l, w.Need)
		call.NewSubmitter(func(r call.Result) {
			if l.onResult != nil {
				l.onResult(w.Need, r)
			}
			w.For.Resumed(r)
			answered()
			l.maybeQuit()
		}).Submit(rt.Member, w.Need)
	}
}

// Attach implements watch.Port.
func (rt *callRuntime) Attach(i *watch.WatchedRange, from int64) {
	s := rt.running.watches
	rt.runInTurn(func() {
		rt.Watch().Attach(i, from)
		s.onAttached(from)
	})
}

// runInTurn schedules fn in an upcoming turn, in FIFO order.
func (rt *callRuntime) runInTurn(fn func()) {
	if s := rt.running.watches; s != nil {
		s.runSoon(fn)
		return
	}
	now := rt.process.Replica.Cluster.World.Now()
	rt.lastQueuedAt = max(rt.lastQueuedAt, now+rt.schedulingDelay())
	rt.process.Replica.Host.Do(rt.lastQueuedAt-now, world.Request, fn)
}

// schedulingDelay draws how long a goroutine waits to run.
func (rt *callRuntime) schedulingDelay() time.Duration {
	if !rt.perturbsCalls() {
		return 0
	}
	maxDelays := []time.Duration{0, 200 * time.Microsecond, 2 * time.Millisecond, 50 * time.Millisecond}
	return rt.rng.Duration(0, maxDelays[rt.rng.Weighted([]int{20, 10, 9, 1})])
}

// schedule queues a woken call.
func (rt *callRuntime) schedule(l *Link, offloaded bool) {
	if l == nil || l.scheduled {
		rt.fail(l, "a call is run by one at a time, until it is finished", "it was scheduled again")
		return
	}
	l.scheduled = true
	l.offloaded = offloaded
	rt.runnable = append(rt.runnable, l)
	wait := rt.schedulingDelay()
	if l.watches != nil {
		wait += l.watches.schedulingDelay()
	}
	if wait == 0 || rt.closing {
		rt.immediate = append(rt.immediate, l)
		return
	}
	rt.process.Replica.Host.Do(wait, world.Request, func() { rt.runIfScheduled(l) })
}

// runImmediate runs the immediate calls after a turn. It reports whether they began another turn.
func (rt *callRuntime) runImmediate() bool {
	rt.checkPendingWaits()
	rt.MemberCalled = false
	for i := 0; i < len(rt.immediate) && rt.alive(); i++ {
		rt.runIfScheduled(rt.immediate[i])
	}
	clear(rt.immediate)
	rt.immediate = rt.immediate[:0]
	return rt.MemberCalled
}

func (rt *callRuntime) runIfScheduled(l *Link) {
	if l.scheduled {
		i := slices.Index(rt.runnable, l)
		l.scheduled, rt.runnable = false, slices.Delete(rt.runnable, i, i+1)
		rt.run(l, l.front.Call.Run)
	}
}

// run resumes a call until it blocks, and then checks its permit and memory.
func (rt *callRuntime) run(l *Link, resume func()) {
	outer := rt.running
	rt.running = l
	if l.watches != nil {
		rt.api.Watch = l.watches.options // each stream has its own limits
	}
	resume()
	rt.running = outer
	if outer == nil {
		rt.checkPermits(l)
		rt.checkSmallCallWait(l)
	}
	if l.scheduled {
		return
	}
	switch hasPermit, waits := l.front.Call.HoldsPermit(); {
	case hasPermit || waits && l.finished:
		rt.fail(l, invariantPermits, "it blocked while holding a permit (%v), or finished while queued for one", hasPermit)
	case l.cancelled && !l.finished:
		rt.fail(l, invariantCancellation, "it is blocked with no pending wakeup")
	default:
		l.maybeQuit()
	}
}

// checkPermits checks, while no call runs, that only runnable calls hold permits.
func (rt *callRuntime) checkPermits(last *Link) {
	if len(rt.runnable) == 0 && rt.api.PermitsInUse() > 0 {
		rt.fail(last, invariantPermits, "after it blocked, %d calls hold or await a permit, but none is runnable", rt.api.PermitsInUse())
	}
}

// maxInterleavedCalls bounds how many calls run in the middle of another's work.
const maxInterleavedCalls = 6

// interleave runs other calls in the middle of an offloaded one, as other CPUs would. They then
// find its permit taken.
func (rt *callRuntime) interleave(l *Link) {
	if !l.offloaded || !rt.process.Replica.Cluster.Setup.Rough.On {
		return
	}
	rt.computeTime += rt.rng.Duration(0, 600*time.Microsecond)
	for n := 0; n < maxInterleavedCalls && len(rt.runnable) > 0 && rt.rng.Permille(600); n++ {
		rt.runIfScheduled(rt.runnable[rt.rng.Intn(len(rt.runnable))])
	}
}

// Close lets the calls of a stopped member send their last responses.
func (rt *callRuntime) Close() {
	rt.closing = true
	rt.EndTurn() // its last turn may still be open
	for _, wait := range rt.unanswered() {
		rt.fail(wait.link, InvariantAnswered, "%s has no result, and the member has stopped", wait.name)
	}
	for _, l := range rt.activeCalls() {
		l.wake()
	}
	rt.immediate = append(rt.immediate, rt.runnable...)
	rt.runImmediate()
}

// activeCalls returns the unfinished calls, oldest first.
func (rt *callRuntime) activeCalls() []*Link {
	all := make([]*Link, 0, len(rt.links))
	for _, l := range rt.links {
		all = append(all, l)
	}
	slices.SortFunc(all, func(a, b *Link) int { return a.seq - b.seq })
	return all
}

// describeLeaks describes a resource that is held for no client, or returns "".
func (rt *callRuntime) describeLeaks() string {
	streams, watchers := 0, 0
	for _, l := range rt.activeCalls() {
		if !l.clientPresent() {
			return fmt.Sprintf("the call %s of disconnected client %d", l.method.Path, l.conn.ID)
		}
		if m := l.front.Call.Memory(); m.Waits || m.Response > 0 {
			return fmt.Sprintf("memory for the call %s of client %d: %+v", l.method.Path, l.conn.ID, m)
		}
		if l.watches != nil {
			streams, watchers = streams+1, watchers+l.watches.activeWatches()
		}
	}
	if left := rt.unanswered(); len(left) > 0 {
		return fmt.Sprintf("%s of client %d, without a result", left[0].name, left[0].link.conn.ID)
	}
	n := &rt.api.Watches
	got := [...]int64{n.Streams.Load(), n.Watchers.Load(), n.Behind.Load(), n.Pending.Load()}
	if want := [...]int64{int64(streams), int64(watchers), 0, 0}; got != want {
		return fmt.Sprintf("%v streams, watchers, lagging watchers and unsent events by its own count, but %v by the clients'", got, want)
	}
	if rt.budget.Budget != nil && rt.holdsResponses() {
		return "memory for responses"
	}
	if n := rt.api.PermitsInUse(); n > 0 {
		return fmt.Sprintf("%d held or awaited permits", n)
	}
	return ""
}

const (
	invariantPermits       = "a call has a place for long work while it does such work, and at no other time"
	invariantCancellation  = "a call whose client has gone ends at once"
	invariantResponseOrder = "a call sends one answer after the other, and ends once"
	invariantGateway       = "a client of the JSON gateway gets the same events as a gRPC client"
)

func (rt *callRuntime) fail(l *Link, invariant, format string, args ...any) {
	s, f := rt.process.Replica, &cluster.Failure{Invariant: invariant}
	subject := "a finished call"
	if l != nil {
		subject = fmt.Sprintf("the call %s of client %d", l.method.Path, l.conn.ID)
		f.Clients = []int{l.conn.ID}
	}
	f.Message = fmt.Sprintf("%s at %s: %s", subject, s.Name, fmt.Sprintf(format, args...))
	s.Cluster.Fail(f)
}
