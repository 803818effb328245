package rpcserver

import (
	"cmp"
	"runtime"
	"sync"
	"time"

	"github.com/detcd/detcd/node/port"
)

// write sends what the connection has to say, unless another goroutine does so already. It may wait for
// the client.
func (c *conn) write() { c.send(true) }

// send is write. Where a caller that is not patient would have to wait, a goroutine goes on.
func (c *conn) send(patient bool) {
	c.mu.Lock()
	if c.broken {
		c.drained.Broadcast() // see leave
	}
	if c.writing || c.broken {
		c.mu.Unlock()
		return
	}
	c.writing = true
	c.writeOn(patient)
}

// impatientWrites is after how many writes an impatient caller, which may be the event loop, leaves
// the rest to a goroutine. Other calls can refill the output for as long as the client keeps up.
const impatientWrites = 4

// writeOn goes on with it until there is nothing left. The connection is locked before, and not after
// it.
func (c *conn) writeOn(patient bool) {
	for writes := 0; !c.broken && c.rpc.Pending() > 0; writes++ {
		if !patient && writes == impatientWrites {
			c.writing = false
			c.mu.Unlock()
			go c.write()
			return
		}
		if c.spare == nil {
			c.spare = make([]byte, 0, littleOutput)
		}
		b := c.front.Output(c.spare)
		c.spare = nil
		c.drained.Broadcast()
		c.mu.Unlock()
		done, err := c.socket.write(b)
		if err == nil && !done {
			if !patient {
				go c.drain(b)
				return
			}
			err = c.socket.drain()
		}
		c.mu.Lock()
		c.written(b, err)
	}
	c.writing = false
	c.front.Drained()
	if c.rpc.Err() != nil && !c.broken {
		c.socket.endOutput()
	}
	c.mu.Unlock()
}

// written takes the buffer back.
func (c *conn) written(b []byte, err error) {
	if err != nil {
		c.broken = true
		c.front.Close()
		c.drained.Broadcast()
		_ = c.socket.Close() // which ends the reader
		return
	}
	c.reuse(b)
}

// drain waits until the system has taken the rest, and then goes on writing.
func (c *conn) drain(b []byte) {
	err := c.socket.drain()
	c.mu.Lock()
	c.written(b, err)
	c.writeOn(true)
}

// tasks are what is left to do for calls whose wait is over.
type tasks struct {
	mu  sync.Mutex
	due []Task
	// spare is an empty list to be filled next.
	spare []Task
	// expected is when somebody is going to look.
	expected haste
}

// haste is when a connection is attended to.
type haste uint8

const (
	// afterCalls is for what streams have to say: thousands may watch what one client has written.
	afterCalls haste = 1 + iota
	withCalls
)

// expect says that the caller is going to look.
func (t *tasks) expect() {
	t.mu.Lock()
	t.expected = withCalls
	t.mu.Unlock()
}

// add returns whether somebody must be told to look.
func (t *tasks) add(n Task, when haste) (tell bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due = append(t.due, n)
	tell = when > t.expected
	t.expected = max(t.expected, when)
	return tell
}

// take returns what is due. If nothing is, nobody is expected to look any more.
func (t *tasks) take(done []Task) []Task {
	t.mu.Lock()
	defer t.mu.Unlock()
	if cap(done) > 0 && cap(done) <= keptTasks {
		t.spare = done[:0]
	}
	if len(t.due) == 0 {
		t.expected = 0
		return nil
	}
	due := t.due
	t.due, t.spare = t.spare, nil
	return due
}

// keptTasks bounds the memory that is kept for later ones.
const keptTasks = 256

// putBack returns tasks that were taken, ahead of those that have come since.
func (t *tasks) putBack(left []Task) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due = append(left, t.due...)
}

const (
	// attendSlice bounds the work for one connection at a time, and all that a helper does. A
	// helper may be the event loop, and a connection may have thousands of streams.
	attendSlice = time.Millisecond
	// tasksPerLook is how many tasks run between two looks at the clock.
	tasksPerLook = 8
)

// attend does what is left of calls, and sends what was answered. It leaves to the writers what
// takes longer than attendSlice.
func (c *conn) attend() {
	defer c.send(false)
	var until port.Instant
	ran := 0
	for due := c.tasks.take(nil); due != nil; due = c.tasks.take(due) {
		for i, t := range due {
			if ran++; ran%tasksPerLook == 0 {
				now := c.server.now()
				until = cmp.Or(until, now.Add(attendSlice))
				if now > until {
					c.tasks.putBack(due[i:])
					c.server.writers.add(c, afterCalls)
					return
				}
			}
			due[i] = nil
			t.Run()
		}
	}
}

// writers are goroutines that attend to connections for those who have no time, such as the member's
// turns. They never wait for a client: see socket.write. Others may help them.
type writers struct {
	mu   sync.Mutex
	wake sync.Cond
	// due are connections by their haste. The two kinds take turns: next is whose turn it is.
	due    [withCalls + 1]connQueue
	next   haste
	asleep int
	awake  int // with those who help
	// held: nobody is woken, as somebody is going to help.
	held   bool
	closed bool
	all    sync.WaitGroup
}

// each is for how many connections one writer is enough.
const each = 8

func (w *writers) init() {
	w.wake.L = &w.mu
	n := runtime.GOMAXPROCS(0)
	w.awake = n
	for range n {
		w.all.Go(w.run)
	}
}

// add has a connection attended to. It does not block.
func (w *writers) add(c *conn, when haste) {
	w.mu.Lock()
	w.due[when].push(c)
	if !w.held {
		w.rouse()
	}
	w.mu.Unlock()
}

// rouse wakes a writer if those who are awake are too few. w.mu is held.
func (w *writers) rouse() {
	if due := w.waiting(); due > 0 && w.asleep > 0 && (w.awake == 0 || due >= each*w.awake) {
		w.asleep--
		w.awake++
		w.wake.Signal()
	}
}

// waiting is how many connections wait.
func (w *writers) waiting() int { return w.due[withCalls].len() + w.due[afterCalls].len() }

// hold has nobody woken until help is called.
func (w *writers) hold() {
	w.mu.Lock()
	w.held, w.next = true, withCalls
	w.mu.Unlock()
}

// help attends to connections as long as the caller is free. The rest is for the writers.
func (w *writers) help(free func() bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.held = false
	if w.waiting() == 0 {
		return
	}
	w.awake++
	for until := time.Now().Add(attendSlice); w.waiting() > 0 && free(); {
		w.rouse()
		w.attendNext()
		if w.waiting() > 0 && time.Now().After(until) {
			break
		}
	}
	w.awake--
	w.rouse()
}

// attendNext attends to the next connection. w.mu is held before and after it.
func (w *writers) attendNext() {
	now, other := withCalls, afterCalls
	if w.next == afterCalls {
		now, other = afterCalls, withCalls
	}
	if w.due[now].len() == 0 {
		now, other = other, now
	}
	c := w.due[now].pop()
	w.next = other
	w.mu.Unlock()
	c.attend()
	w.mu.Lock()
}

func (w *writers) run() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		if w.waiting() > 0 {
			w.attendNext()
			continue
		}
		if w.closed {
			return
		}
		w.awake--
		w.asleep++
		w.wake.Wait()
	}
}

func (w *writers) close() {
	w.mu.Lock()
	w.closed = true
	w.wake.Broadcast()
	w.mu.Unlock()
	w.all.Wait()
}

// connQueue is connections in the order in which they came.
type connQueue struct {
	conns []*conn
	next  int
}

func (q *connQueue) len() int { return len(q.conns) - q.next }

func (q *connQueue) push(c *conn) { q.conns = append(q.conns, c) }

func (q *connQueue) pop() *conn {
	c := q.conns[q.next]
	q.conns[q.next] = nil
	if q.next++; q.next == len(q.conns) {
		q.conns, q.next = q.conns[:0], 0
	}
	return c
}

// Hold has nobody woken for what Call.Soon leaves, until Release is called.
func (s *Server) Hold() { s.writers.hold() }

// Release ends Hold. As long as free says that the caller has nothing else to do, it runs such tasks
// itself; the rest is for others. It does not wait for clients.
func (s *Server) Release(free func() bool) { s.writers.help(free) }
