package rpcserver

import (
	"container/list"
	"sync"
	"time"
)

// What large requests may take, from their announcement to their end. docs/operations.md states it.
const (
	// All connections together have largeTimes the bound of one connection's answers.
	largeTimes = 2
	// comingMost bytes may be on their way over one connection, so a slow one leaves room for others.
	comingMost = 4 << 20
	// With more than waitingMost messages that wait, a connection is crowded.
	waitingMost = 16
	// One message is admitted each overdue, room or not. Calls that have the room may be waiting
	// for it, as those for a lock do.
	overdue = 250 * time.Millisecond
)

// arrivals shares the memory for large requests among connections. Its lock comes after theirs.
type arrivals struct {
	mu    sync.Mutex
	taken int       // bytes
	line  list.List // connections that wait for room. They take turns, a message each.
	// timed: a timer runs, which will set pass. pass: the next message needs no room.
	timed, pass bool
}

// letIn counts the large requests of a connection anew, and admits those that there is room for.
// The connection is locked.
func (c *conn) letIn() {
	l, a := &c.load, &c.server.arrivals
	if waiting, coming := c.rpc.Arriving(); waiting+coming+l.large+l.counted == 0 && l.place == nil {
		return
	}
	most, _ := c.server.bounds()
	most *= largeTimes
	a.mu.Lock()
	defer a.mu.Unlock()
	for c.lineUp() && l.place == a.line.Front() && (a.taken < most || a.pass) {
		a.line.Remove(l.place)
		l.place, a.pass = nil, false
		c.rpc.Admit()
		c.used = c.server.now() // it has not stalled: it was silent because it had to wait
		c.arm()
	}
	if waiting, _ := c.rpc.Arriving(); waiting > waitingMost || a.taken >= most {
		c.rpc.Crowded(true)
	} else if waiting == 0 && a.taken < most/2 {
		c.rpc.Crowded(false)
	}
	a.callNext(a.taken < most || a.pass)
}

// lineUp brings the connection's part in arrivals up to date, and says whether it is in the line.
func (c *conn) lineUp() bool {
	l, a := &c.load, &c.server.arrivals
	waiting, coming := c.rpc.Arriving()
	if c.broken || c.rpc.Err() != nil {
		waiting, coming = 0, 0
	}
	counts := l.large + coming
	if c.used.Add(restAfter) <= c.server.now() {
		counts = 0 // a client that has stalled keeps nobody else waiting
	}
	a.taken, l.counted = a.taken+counts-l.counted, counts
	switch wants := waiting > 0 && coming < comingMost; {
	case wants && l.place == nil:
		l.place = a.line.PushBack(c)
	case !wants && l.place != nil:
		a.line.Remove(l.place)
		l.place = nil
	}
	return l.place != nil
}

// callNext has the first connection of the line look again: now, or else when it is overdue.
func (a *arrivals) callNext(now bool) {
	switch first := a.line.Front(); {
	case first == nil:
		a.pass = false
	case now:
		c := first.Value.(*conn)
		c.soon(c, withCalls)
	case !a.timed:
		a.timed = true
		time.AfterFunc(overdue, func() {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.timed, a.pass = false, true
			a.callNext(true)
		})
	}
}

// Run implements Task: it is the connection's turn in the line.
func (c *conn) Run() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.letIn()
}
