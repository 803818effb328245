package serve

import (
	"container/list"
	"slices"
	"time"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// places are for work that takes a processor for long. There are few, so that a processor is left
// for all else. Clients take turns, however many calls each has: who asks for much delays itself.
// Within a client whoever came first is first.
type places struct {
	host Host // its lock guards all that follows, and the tickets' entry, since and slice
	all  int
	free int
	// turns are the lines of the clients that wait, in the order in which they get a place.
	turns list.List
	lines map[string]*line
	// waits is how many calls wait. It is read without the lock.
	waits atomic.Int64
}

// slice is how long work goes on while others wait for its place. A step is never cut short, so a
// call may overrun it. The next one then gets as much, up to sliceMost: or else work in small steps
// would get next to nothing beside work in large ones.
const (
	slice     = time.Millisecond
	sliceMost = 100 * time.Millisecond
)

// line is the calls of one client that wait.
type line struct {
	client  string
	tickets list.List
	turn    *list.Element
}

// ticket is a call's place, or its wait for one.
type ticket struct {
	// These belong to who runs the call.
	at     *places // nil: it has no place, and waits for none
	works  bool    // it has seen that it has the place
	queued bool    // its last step has stopped to wait for one

	call  *Call
	line  *line
	entry *list.Element // in the line; nil: it has a place
	since port.Instant  // when it began to wait, or to work
	slice time.Duration // of its present turn
}

func (p *places) init(h Host, n int) { p.host, p.all, p.free, p.lines = h, n, n, map[string]*line{} }

var (
	markGivesWay    = mark.New("a call that has had its place for long gives way")
	markLeavesQueue = mark.New("a call leaves the queue for a place")
)

// enter says whether a call has a place. If not, it waits for one, and is woken then. A call that
// has had its place for long gives way to those that wait.
func (p *places) enter(t *ticket, c *Call) (has bool) {
	if t.at == p && t.works && (p.waits.Load() == 0 || p.host.Now().Sub(t.since) < t.slice) {
		return true
	}
	if t.at != p || t.works {
		markGivesWay.HitIf(t.at == p)
		t.leave()
	}
	p.host.Lock()
	defer p.host.Unlock()
	switch {
	case t.at != nil:
	case p.free > 0:
		p.free--
		t.slice = slice
	default:
		p.queue(t, c)
	}
	t.at, t.works, t.queued = p, t.entry == nil, t.entry != nil
	if t.works {
		t.since = p.host.Now()
	}
	return t.works
}

func (p *places) queue(t *ticket, c *Call) {
	client := c.client
	l := p.lines[client]
	if l == nil {
		l = &line{client: client}
		l.turn, p.lines[client] = p.turns.PushBack(l), l
	}
	t.call, t.line, t.entry, t.since = c, l, l.tickets.PushBack(t), p.host.Now()
	p.waits.Add(1)
}

func (p *places) unqueue(t *ticket) {
	l := t.line
	if l.tickets.Remove(t.entry); l.tickets.Len() == 0 {
		p.turns.Remove(l.turn)
		delete(p.lines, l.client)
	}
	t.line, t.entry = nil, nil
	p.waits.Add(-1)
}

// leave gives the place to the next one, or ends the wait for it.
func (t *ticket) leave() {
	p := t.at
	if p == nil {
		return
	}
	next := p.handOn(t)
	if t.at, t.works, t.queued = nil, false, false; next != nil {
		next.Wake()
	}
}

// handOn returns the call that has the ticket's place now, if any.
func (p *places) handOn(t *ticket) *Call {
	p.host.Lock()
	defer p.host.Unlock()
	first := p.turns.Front()
	switch {
	case t.entry != nil:
		markLeavesQueue.Hit()
		p.unqueue(t)
	case first == nil:
		p.free++
	default:
		p.turns.MoveToBack(first)
		next := first.Value.(*line).tickets.Front().Value.(*ticket)
		p.unqueue(next)
		if next.slice = slice; t.works {
			next.slice = min(max(slice, p.host.Now().Sub(t.since)-t.slice), sliceMost)
		}
		return next.call
	}
	return nil
}

func (p *places) taken() int {
	p.host.Lock()
	defer p.host.Unlock()
	return p.all - p.free + int(p.waits.Load())
}

// Place says whether the call has a place for long work, or waits for one. It is for who runs it.
func (c *Call) Place() (has, waits bool) {
	t := &c.ticket
	if t.at == nil {
		return false, false
	}
	t.at.host.Lock()
	defer t.at.host.Unlock()
	return t.entry == nil, t.entry != nil
}

// Queue is what one client waits for.
type Queue struct {
	Client   string
	Requests int
	// Oldest is for how long the first of them has waited.
	Oldest time.Duration
}

// waiting adds those who wait here to all, which names each client once.
func (p *places) waiting(all []Queue) []Queue {
	p.host.Lock()
	defer p.host.Unlock()
	now, others := p.host.Now(), len(all)
	for e := p.turns.Front(); e != nil; e = e.Next() {
		l := e.Value.(*line)
		oldest := now.Sub(l.tickets.Front().Value.(*ticket).since)
		q := Queue{l.client, l.tickets.Len(), oldest}
		if i := slices.IndexFunc(all[:others], func(o Queue) bool { return o.Client == q.Client }); i >= 0 {
			all[i] = Queue{q.Client, q.Requests + all[i].Requests, max(q.Oldest, all[i].Oldest)}
		} else {
			all = append(all, q)
		}
	}
	return all
}
