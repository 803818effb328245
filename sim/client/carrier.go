package client

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/frontend"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// carrier is the process around a member in one life, as production's serve.Carrier sees it. What
// goroutines do there are events here.
type carrier struct {
	*node.Member
	clients *Clients
	api     *frontend.Server
	conns   []*frontend.Conn
	budget  budget
	res     *cluster.Process
	chance  *prng.Source

	questions
	links map[*serve.Call]*Link // those that are not finished
	made  int
	// due are the calls that are woken and have not run since. prompt are those of them that run
	// as soon as this turn is over.
	due, prompt []*Link
	running     *Link
	// asked says that the member was called since the end of its last turn.
	asked bool
	// computed is the time that calls have taken. It passes for the carrier alone.
	computed time.Duration
	// turned is when the last thing is done that waits for a turn.
	turned time.Duration
	// closing: the member has stopped, and its calls give their last answers.
	closing bool
	// wasUnhealthy reports that the member has had cause to redirect a stream.
	wasUnhealthy bool
}

var (
	_ serve.Host   = (*carrier)(nil)
	_ serve.Member = (*carrier)(nil)
)

// largePinned is serve.Config.LargePinned: less than some clients stall.
const largePinned = 2 * time.Second

func newCarrier(r *Clients, res *cluster.Process) *carrier {
	s := res.Seat
	k := &carrier{clients: r, Member: res.Member, res: res, links: make(map[*serve.Call]*Link),
		chance: s.Cluster.World.Stream(fmt.Sprintf("carrier %s %d", s.Name, s.Starts))}
	k.newBudget()
	k.api = frontend.NewServer(serve.Config{
		Budget: k.budget.Budget,
		Gate:   r.newGate(), Member: k, Host: k, Places: 1 + s.Cluster.Setup.Rough.MorePlaces,
		ElectionTimeout: s.Cluster.Setup.ElectionTimeout(), LargePinned: largePinned,
		ProgressInterval: func() time.Duration { return k.running.watches.progressInterval() },
		WatchHandled:     func(w *watch.Stream, r *pb.WatchRequest) { k.running.watches.handled(w, r) },
		WatchStepped: func(w *watch.Stream, out []watch.Response, more bool) {
			k.running.watches.stepped(w, out, more)
		},
	}, func() serve.Pool { return new(spare) })
	k.After(s.Cluster.Setup.ElectionTimeout(), k.tick)
	return k
}

func (k *carrier) tick() {
	k.After(k.api.ElectionTimeout, k.tick)
	k.noteHealth()
	k.api.Tick()
}

func (k *carrier) noteHealth() { k.wasUnhealthy = k.wasUnhealthy || k.Status().Health.Wait != 0 }

func (k *carrier) lives() bool { return k.res.Seat.Process == k.res }

// rough says whether calls are held up, and cut short, by chance.
func (k *carrier) rough() bool {
	r := k.res.Seat.Cluster
	return r.Setup.Rough.On && !r.Healed && !k.closing
}

// Ask implements serve.Member.
func (k *carrier) Ask(waits []call.Wait) {
	k.asked = true
	l := k.running
	for _, w := range waits {
		answered := k.ask(l, w.Need)
		call.NewQuestion(func(r call.Result) {
			if l.heard != nil {
				l.heard(w.Need, r)
			}
			w.For.Resumed(r)
			answered()
			l.step()
		}).Ask(k.Member, w.Need)
	}
}

// Turn implements serve.Member.
func (k *carrier) Turn(fn func(call.Replica)) bool {
	k.later(func() { fn(k.Member) })
	return true
}

// Attach implements watch.Port.
func (k *carrier) Attach(i *watch.Interest, from int64) {
	s := k.running.watches
	k.later(func() {
		k.Watch().Attach(i, from)
		s.attached(from)
	})
}

// Detach implements watch.Port.
func (k *carrier) Detach(i *watch.Interest) { k.later(func() { k.Watch().Detach(i) }) }

// later has fn called in a turn that comes soon, after all that was asked for before.
func (k *carrier) later(fn func()) {
	if s := k.running.watches; s != nil {
		s.later(fn)
		return
	}
	now := k.res.Seat.Cluster.World.Now()
	k.turned = max(k.turned, now+k.delay())
	k.res.Seat.Host.Do(k.turned-now, world.Request, fn)
}

// Now implements serve.Host.
func (k *carrier) Now() port.Instant { return k.res.Seat.Host.Clock().Now().Add(k.computed) }

// After implements serve.Host.
func (k *carrier) After(d time.Duration, fn func()) (stop func()) {
	k.res.Seat.Host.Do(d, world.Request, func() { fn() })
	return func() { fn = func() {} }
}

// Aside implements serve.Host.
func (k *carrier) Aside(c *serve.Call) { k.schedule(k.links[c], true) }

// Yield implements serve.Host.
func (k *carrier) Yield() {}

// Lock implements serve.Host. Calls get in each other's way only where they turn to their links.
func (k *carrier) Lock() {}

// Unlock implements serve.Host.
func (k *carrier) Unlock() {}

// Panicked implements serve.Host. What costs production one call fails a run.
func (k *carrier) Panicked(value any) {
	r := k.res.Seat.Cluster
	r.Fail(r.Panicked(value))
}

// delay is how long it takes until a goroutine gets to run.
func (k *carrier) delay() time.Duration {
	if !k.rough() {
		return 0
	}
	most := []time.Duration{0, 200 * time.Microsecond, 2 * time.Millisecond, 50 * time.Millisecond}
	return k.chance.Duration(0, most[k.chance.Weighted([]int{20, 10, 9, 1})])
}

// schedule has a call run that was woken.
func (k *carrier) schedule(l *Link, aside bool) {
	if l == nil || l.due {
		k.fail(l, "a call is run by one at a time, until it is finished", "it is to run once more")
		return
	}
	l.due, l.aside = true, aside
	k.due = append(k.due, l)
	wait := k.delay()
	if l.watches != nil {
		wait += l.watches.delay()
	}
	if wait == 0 || k.closing {
		k.prompt = append(k.prompt, l)
		return
	}
	k.res.Seat.Host.Do(wait, world.Request, func() { k.runIfDue(l) })
}

// runPrompt is called when a turn is over. It says whether another one has begun.
func (k *carrier) runPrompt() bool {
	k.checkAnswers()
	k.asked = false
	for i := 0; i < len(k.prompt) && k.lives(); i++ {
		k.runIfDue(k.prompt[i])
	}
	clear(k.prompt)
	k.prompt = k.prompt[:0]
	return k.asked
}

func (k *carrier) runIfDue(l *Link) {
	if l.due {
		at := slices.Index(k.due, l)
		l.due, k.due = false, slices.Delete(k.due, at, at+1)
		k.run(l, l.front.Call.Run)
	}
}

// run has a call go on until it waits, and looks at what it holds then.
func (k *carrier) run(l *Link, goOn func()) {
	outer := k.running
	if k.running = l; l.watches != nil {
		k.api.Watch = l.watches.options // each stream has sizes of its own
	}
	goOn()
	if k.running = outer; outer == nil {
		k.checkPlaces(l)
		k.checkWait(l)
	}
	if l.due {
		return
	}
	switch has, waits := l.front.Call.Place(); {
	case has || waits && l.over:
		k.fail(l, promisePlaces, "it has stopped with a place (%v), or in the queue for one", has)
	case l.left && !l.over:
		k.fail(l, promiseGone, "it waits, and nothing is to wake it")
	default:
		l.step()
	}
}

// checkPlaces is called when no call runs. A place is taken only by one that was handed it, and woken.
func (k *carrier) checkPlaces(last *Link) {
	if len(k.due) == 0 && k.api.PlacesTaken() > 0 {
		k.fail(last, promisePlaces, "after it has stopped, %d calls have a place or wait for one, and none is to run", k.api.PlacesTaken())
	}
}

// overtakenMost bounds how many calls run while one is in the middle of its work.
const overtakenMost = 6

// meanwhile has other calls run in the middle of one that runs aside, as other processors do. So
// they find its place taken.
func (k *carrier) meanwhile(l *Link) {
	if !l.aside || !k.res.Seat.Cluster.Setup.Rough.On {
		return
	}
	k.computed += k.chance.Duration(0, 600*time.Microsecond)
	for n := 0; n < overtakenMost && len(k.due) > 0 && k.chance.Permille(600); n++ {
		k.runIfDue(k.due[k.chance.Intn(len(k.due))])
	}
}

// Close has the calls of a member that has stopped say what they have left to say.
func (k *carrier) Close() {
	k.closing = true
	k.EndTurn() // its last one may have stayed open
	for _, q := range k.unanswered() {
		k.fail(q.link, PromiseAnswered, "%s has no answer, and the member has stopped", q.about)
	}
	for _, l := range k.open() {
		l.wake()
	}
	k.prompt = append(k.prompt, k.due...)
	k.runPrompt()
}

// open returns the calls that are not finished, oldest first.
func (k *carrier) open() []*Link {
	all := make([]*Link, 0, len(k.links))
	for _, l := range k.links {
		all = append(all, l)
	}
	slices.SortFunc(all, func(a, b *Link) int { return a.number - b.number })
	return all
}

// holds says what is left that no client has a use for; empty: nothing is.
func (k *carrier) holds() string {
	streams, watchers := 0, 0
	for _, l := range k.open() {
		if !l.wanted() {
			return fmt.Sprintf("the call %s of client %d, who has gone", l.method.Path, l.conn.ID)
		}
		if m := l.front.Call.Memory(); m.Waits || m.Response > 0 {
			return fmt.Sprintf("memory for the call %s of client %d: %+v", l.method.Path, l.conn.ID, m)
		}
		if l.watches != nil {
			streams, watchers = streams+1, watchers+l.watches.standing()
		}
	}
	if left := k.unanswered(); len(left) > 0 {
		return fmt.Sprintf("%s of client %d, without an answer", left[0].about, left[0].link.conn.ID)
	}
	n := &k.api.Watches
	got := [...]int64{n.Streams.Load(), n.Watchers.Load(), n.Behind.Load(), n.Pending.Load()}
	if want := [...]int64{int64(streams), int64(watchers), 0, 0}; got != want {
		return fmt.Sprintf("%v streams, watchers, watchers that are behind and unsent events by its own count, and clients have %v", got, want)
	}
	if k.budget.Budget != nil && k.holdsResponses() {
		return "memory for responses"
	}
	if n := k.api.PlacesTaken(); n > 0 {
		return fmt.Sprintf("%d places for long work, or waits for one", n)
	}
	return ""
}

const (
	promisePlaces = "a call has a place for long work while it does such work, and at no other time"
	promiseGone   = "a call whose client has gone ends at once"
	promiseLink   = "a call sends one answer after the other, and ends once"
)

func (k *carrier) fail(l *Link, promise, format string, args ...any) {
	s, f := k.res.Seat, &cluster.Failure{Promise: promise}
	what := "a call that is finished"
	if l != nil {
		what, f.Clients = fmt.Sprintf("the call %s of client %d", l.method.Path, l.conn.ID), []int{l.conn.ID}
	}
	f.Story = fmt.Sprintf("%s at %s: %s", what, s.Name, fmt.Sprintf(format, args...))
	s.Cluster.Fail(f)
}
