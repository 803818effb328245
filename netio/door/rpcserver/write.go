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
func (c *conn) write() { c.flush(true) }

// flush is write. Where a caller that is not patient would have to wait, a goroutine goes on.
func (c *conn) flush(mayBlock bool) {
	c.mu.Lock()
	if c.broken {
		c.drained.Broadcast() // see leave
	}
	if c.writing || c.broken {
		c.mu.Unlock()
		return
	}
	c.writing = true
	c.writeLoop(mayBlock)
}

// maxInlineWrites is after how many writes an impatient caller, which may be the event loop, leaves
// the rest to a goroutine. Other calls can refill the output for as long as the client keeps up.
const maxInlineWrites = 4

// writeLoop goes on with it until there is nothing left. The connection is locked before, and not after
// it.
func (c *conn) writeLoop(mayBlock bool) {
	for writes := 0; !c.broken && c.rpc.Pending() > 0; writes++ {
		if !mayBlock && writes == maxInlineWrites {
			c.writing = false
			c.mu.Unlock()
			go c.write()
			return
		}
		if c.spare == nil {
			c.spare = make([]byte, 0, initialOutputSize)
		}
		b := c.front.Output(c.spare)
		c.spare = nil
		c.drained.Broadcast()
		c.mu.Unlock()
		done, err := c.socket.write(b)
		if err == nil && !done {
			if !mayBlock {
				go c.drain(b)
				return
			}
			err = c.socket.drain()
		}
		c.mu.Lock()
		c.finishWrite(b, err)
	}
	c.writing = false
	c.front.Drained()
	if c.rpc.Err() != nil && !c.broken {
		c.socket.closeWrite()
	}
	c.mu.Unlock()
}

// finishWrite takes the buffer back.
func (c *conn) finishWrite(b []byte, err error) {
	if err != nil {
		c.broken = true
		c.front.Close()
		c.drained.Broadcast()
		_ = c.socket.Close() // which ends the reader
		return
	}
	c.recycleBuffer(b)
}

// drain waits until the system has taken the rest, and then goes on writing.
func (c *conn) drain(b []byte) {
	err := c.socket.drain()
	c.mu.Lock()
	c.finishWrite(b, err)
	c.writeLoop(true)
}

// taskQueue are what is left to do for calls whose wait is over.
type taskQueue struct {
	mu      sync.Mutex
	pending []Task
	// spare is an empty list to be filled next.
	spare []Task
	// scheduled is when somebody is going to look.
	scheduled priority
}

// priority is when a connection is attended to.
type priority uint8

const (
	// lowPriority is for what streams have to say: thousands may watch what one client has written.
	lowPriority priority = 1 + iota
	highPriority
)

// markScheduled says that the caller is going to look.
func (t *taskQueue) markScheduled() {
	t.mu.Lock()
	t.scheduled = highPriority
	t.mu.Unlock()
}

// add returns whether somebody must be told to look.
func (t *taskQueue) add(task Task, prio priority) (schedule bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending = append(t.pending, task)
	schedule = prio > t.scheduled
	t.scheduled = max(t.scheduled, prio)
	return schedule
}

// take returns what is due. If nothing is, nobody is expected to look any more.
func (t *taskQueue) take(done []Task) []Task {
	t.mu.Lock()
	defer t.mu.Unlock()
	if cap(done) > 0 && cap(done) <= maxRetainedTasks {
		t.spare = done[:0]
	}
	if len(t.pending) == 0 {
		t.scheduled = 0
		return nil
	}
	pending := t.pending
	t.pending, t.spare = t.spare, nil
	return pending
}

// maxRetainedTasks bounds the memory that is kept for later ones.
const maxRetainedTasks = 256

// putBack returns tasks that were taken, ahead of those that have come since.
func (t *taskQueue) putBack(remaining []Task) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending = append(remaining, t.pending...)
}

const (
	// timeSlice bounds the work for one connection at a time, and all that a helper does. A
	// helper may be the event loop, and a connection may have thousands of streams.
	timeSlice = time.Millisecond
	// tasksPerClockCheck is how many tasks run between two looks at the clock.
	tasksPerClockCheck = 8
)

// runTasks does what is left of calls, and sends what was answered. It leaves to the writers what
// takes longer than timeSlice.
func (c *conn) runTasks() {
	defer c.flush(false)
	var deadline port.Instant
	ran := 0
	for pending := c.tasks.take(nil); pending != nil; pending = c.tasks.take(pending) {
		for i, t := range pending {
			if ran++; ran%tasksPerClockCheck == 0 {
				now := c.server.now()
				deadline = cmp.Or(deadline, now.Add(timeSlice))
				if now > deadline {
					c.tasks.putBack(pending[i:])
					c.server.writers.add(c, lowPriority)
					return
				}
			}
			pending[i] = nil
			t.Run()
		}
	}
}

// writerPool are goroutines that attend to connections for those who have no time, such as the member's
// turns. They never wait for a client: see socket.write. Others may help them.
type writerPool struct {
	mu   sync.Mutex
	wake sync.Cond
	// queues are connections by their haste. The two kinds take turns: next is whose turn it is.
	queues [highPriority + 1]connQueue
	next   priority
	asleep int
	awake  int // with those who help
	// suspended: nobody is woken, as somebody is going to help.
	suspended bool
	closed    bool
	wg        sync.WaitGroup
}

// connsPerWriter is for how many connections one writer is enough.
const connsPerWriter = 8

func (w *writerPool) init() {
	w.wake.L = &w.mu
	n := runtime.GOMAXPROCS(0)
	w.awake = n
	for range n {
		w.wg.Go(w.run)
	}
}

// add has a connection attended to. It does not block.
func (w *writerPool) add(c *conn, prio priority) {
	w.mu.Lock()
	w.queues[prio].push(c)
	if !w.suspended {
		w.maybeWake()
	}
	w.mu.Unlock()
}

// maybeWake wakes a writer if those who are awake are too few. w.mu is held.
func (w *writerPool) maybeWake() {
	if pending := w.waiting(); pending > 0 && w.asleep > 0 && (w.awake == 0 || pending >= connsPerWriter*w.awake) {
		w.asleep--
		w.awake++
		w.wake.Signal()
	}
}

// waiting is how many connections wait.
func (w *writerPool) waiting() int { return w.queues[highPriority].len() + w.queues[lowPriority].len() }

// suspend has nobody woken until help is called.
func (w *writerPool) suspend() {
	w.mu.Lock()
	w.suspended, w.next = true, highPriority
	w.mu.Unlock()
}

// resume attends to connections as long as the caller is free. The rest is for the writers.
func (w *writerPool) resume(idle func() bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.suspended = false
	if w.waiting() == 0 {
		return
	}
	w.awake++
	for deadline := time.Now().Add(timeSlice); w.waiting() > 0 && idle(); {
		w.maybeWake()
		w.serveNext()
		if w.waiting() > 0 && time.Now().After(deadline) {
			break
		}
	}
	w.awake--
	w.maybeWake()
}

// serveNext attends to the next connection. w.mu is held before and after it.
func (w *writerPool) serveNext() {
	prio, other := highPriority, lowPriority
	if w.next == lowPriority {
		prio, other = lowPriority, highPriority
	}
	if w.queues[prio].len() == 0 {
		prio, other = other, prio
	}
	c := w.queues[prio].pop()
	w.next = other
	w.mu.Unlock()
	c.runTasks()
	w.mu.Lock()
}

func (w *writerPool) run() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		if w.waiting() > 0 {
			w.serveNext()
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

func (w *writerPool) close() {
	w.mu.Lock()
	w.closed = true
	w.wake.Broadcast()
	w.mu.Unlock()
	w.wg.Wait()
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
func (s *Server) Hold() { s.writers.suspend() }

// Release ends Hold. As long as free says that the caller has nothing else to do, it runs such tasks
// itself; the rest is for others. It does not wait for clients.
func (s *Server) Release(idle func() bool) { s.writers.resume(idle) }
