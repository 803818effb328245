package serve

import (
	"container/list"
	"slices"
	"time"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// places are for work that takes a processor for long. There are few, so that short calls still
// get a CPU. Clients get equal time at them, however many calls each has and however large its
// steps are: who asks for much delays itself. This is deficit round robin.
type places struct {
	host Host // its lock guards all that follows, and the tickets' line, entry and since
	all  int
	free int
	// turns is the round of the lines, which begins at the front. A line in which nobody waits stays
	// until the round has paid its debt, or all places are free.
	turns list.List
	lines map[string]*line
	// waits is how many calls wait. It is read without the lock.
	waits atomic.Int64
	// contended is since when calls have waited. Work before that has cost nobody anything.
	contended port.Instant
}

const (
	// slice is how long work goes on while others wait for its place, and what a client gets in a
	// round. A step is never cut short, so a turn may take longer.
	slice = time.Millisecond
	// turnLeast is what a turn costs besides its time. turnMost is the most that a client can owe:
	// the whole process may have stood still.
	turnLeast, turnMost = slice / 8, time.Second
)

// line is the calls of one client that wait.
type line struct {
	client  string
	tickets list.List
	turn    *list.Element
	// debt is the time that the client has had beyond its share.
	debt time.Duration
	// longest is the longest of its recent turns. A call stays first in the line until it has had
	// as much: or else work in small steps would get next to nothing beside work in large ones.
	longest time.Duration
}

// ticket is a call's place, or its wait for one.
type ticket struct {
	// These belong to who runs the call.
	at     *places       // nil: it has no place, and waits for none
	works  bool          // it has seen that it has the place
	queued bool          // its last step has stopped to wait for one
	began  port.Instant  // when its present turn began
	had    time.Duration // the time of its turns after since

	call  *Call
	line  *line
	entry *list.Element // in the line; nil: it has a place
	since port.Instant  // when it came, or last went to the end of its line
}

func (p *places) init(h Host, n int) { p.host, p.all, p.free, p.lines = h, n, n, map[string]*line{} }

var (
	markGivesWay    = mark.New("a call that has had its place for long gives way")
	markLeavesQueue = mark.New("a call leaves the queue for a place")
)

// enter says whether a call has a place. If not, it waits for one, and is woken then. A call that
// has had its place for long gives way to those that wait.
func (p *places) enter(t *ticket, c *Call) (has bool) {
	if t.at == p && t.works && (p.waits.Load() == 0 || p.host.Now().Sub(t.began) < slice) {
		return true
	}
	if t.at != p {
		t.leave()
	}
	if next := p.ask(t, c); next != nil && next != c {
		next.Wake()
	}
	return t.works
}

// ask is enter under the lock. If the call ends a turn, next is whose turn it is now.
func (p *places) ask(t *ticket, c *Call) (next *Call) {
	p.host.Lock()
	defer p.host.Unlock()
	now := p.host.Now()
	switch t.call = c; {
	case t.works:
		markGivesWay.Hit()
		p.charge(t, now)
		p.queue(t, now)
		next = p.pick()
	case t.at != nil:
	case p.free > 0:
		p.free, t.since, t.had = p.free-1, now, 0
	default:
		p.queue(t, now)
	}
	t.at, t.works, t.queued, t.began = p, t.entry == nil, t.entry != nil, now
	return next
}

func (p *places) lineOf(client string) *line {
	l := p.lines[client]
	if l == nil {
		l = &line{client: client}
		l.turn, p.lines[client] = p.turns.PushBack(l), l
	}
	return l
}

func (p *places) forget(l *line) {
	p.turns.Remove(l.turn)
	delete(p.lines, l.client)
}

func (p *places) queue(t *ticket, now port.Instant) {
	l := p.lineOf(t.call.client)
	if t.line = l; t.works && t.had < l.longest {
		t.entry = l.tickets.PushFront(t)
	} else {
		t.entry, t.since, t.had = l.tickets.PushBack(t), now, 0
	}
	if p.waits.Add(1) == 1 {
		p.contended = now
	}
}

func (p *places) unqueue(t *ticket) {
	t.line.tickets.Remove(t.entry)
	t.line, t.entry = nil, nil
	p.waits.Add(-1)
}

// charge adds a turn that ends to its client's debt, as far as others have waited for it.
func (p *places) charge(t *ticket, now port.Instant) {
	if p.waits.Load() == 0 {
		return
	}
	l, took := p.lineOf(t.call.client), min(now.Sub(max(t.began, p.contended)), turnMost)
	l.debt, l.longest = min(l.debt+took, turnMost), max(took, l.longest-took/2)
	t.had += took
}

// pick takes the call out of its line whose turn it is. Somebody must be waiting.
func (p *places) pick() *Call {
	for {
		switch l := p.turns.Front().Value.(*line); {
		case l.debt > 0:
			l.debt -= slice
			p.turns.MoveToBack(l.turn)
		case l.tickets.Len() == 0:
			p.forget(l)
		default:
			next := l.tickets.Front().Value.(*ticket)
			p.unqueue(next)
			l.debt += turnLeast
			return next.call
		}
	}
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
	switch {
	case t.entry != nil:
		markLeavesQueue.Hit()
		l := t.line
		if p.unqueue(t); l.tickets.Len() == 0 && l.debt <= 0 {
			p.forget(l)
		}
	case p.waits.Load() > 0:
		if t.works {
			p.charge(t, p.host.Now())
		}
		return p.pick()
	default:
		if p.free++; p.free == p.all {
			p.turns.Init()
			clear(p.lines)
		}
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
		if l.tickets.Len() == 0 {
			continue
		}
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
