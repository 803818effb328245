package apiserver

import (
	"cmp"
	"runtime"
	"sync"
	"time"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/port"
)

// write sends the connection's output, unless another goroutine is doing so. It may block on the
// client.
func (c *conn) write() { c.flush(true) }

// flush is like write. Unless mayBlock is set, it leaves blocking writes to a new goroutine.
func (c *conn) flush(mayBlock bool) {
	c.mu.Lock()
	if c.broken {
		c.drained.Broadcast() // see cleanup
	}
	if c.writing || c.broken {
		c.mu.Unlock()
		return
	}
	c.writing = true
	c.writeLoop(mayBlock)
}

// maxInlineWrites limits the writes of a caller that must not block, such as the event loop. A
// goroutine does the rest, as other calls can refill the output for as long as the client keeps up.
const maxInlineWrites = 4

// writeLoop writes until the output is empty. It is called with the lock held, and releases it.
func (c *conn) writeLoop(mayBlock bool) {
	for writes := 0; !c.broken && c.front.Pending() > 0; writes++ {
		if !mayBlock && writes == maxInlineWrites {
			c.writing = false
			c.mu.Unlock()
			go c.write()
			return
		}
		if c.nextOutput == nil {
			c.nextOutput = make([]byte, 0, initialOutputSize)
		}
		b := c.front.Output(c.nextOutput)
		c.nextOutput = nil
		c.inWrite = len(b)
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
	if c.front.Err() != nil && !c.broken {
		c.socket.closeWrite()
	}
	c.mu.Unlock()
}

// finishWrite recycles the buffer, or closes the connection after an error.
func (c *conn) finishWrite(b []byte, err error) {
	c.inWrite = 0
	if err != nil {
		c.broken = true
		c.front.Close()
		c.drained.Broadcast()
		_ = c.socket.Close() // ends readLoop
		return
	}
	c.recycleBuffer(b)
}

// drain completes a blocked write, and then resumes writeLoop.
func (c *conn) drain(b []byte) {
	err := c.socket.drain()
	c.mu.Lock()
	c.finishWrite(b, err)
	c.writeLoop(true)
}

// taskQueue holds a connection's runnable tasks, such as calls whose wait has ended.
type taskQueue struct {
	mu      sync.Mutex
	pending []frontend.Task
	// recycled is an empty slice that replaces pending.
	recycled []frontend.Task
	// scheduled is the priority at which runTasks is already due, or 0.
	scheduled priority
}

// priority is the scheduling class of a connection's tasks.
type priority uint8

const (
	// lowPriority is for client-streaming calls, as one write may notify thousands of watches.
	lowPriority priority = 1 + iota
	highPriority
)

// markScheduled records that the caller will call runTasks.
func (t *taskQueue) markScheduled() {
	t.mu.Lock()
	t.scheduled = highPriority
	t.mu.Unlock()
}

// add queues a task, and reports whether the caller must schedule the connection.
func (t *taskQueue) add(task frontend.Task, prio priority) (schedule bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending = append(t.pending, task)
	schedule = prio > t.scheduled
	t.scheduled = max(t.scheduled, prio)
	return schedule
}

// take returns the pending tasks, and recycles done. If there are none, it clears scheduled.
func (t *taskQueue) take(done []frontend.Task) []frontend.Task {
	t.mu.Lock()
	defer t.mu.Unlock()
	if cap(done) > 0 && cap(done) <= maxRetainedTasks {
		t.recycled = done[:0]
	}
	if len(t.pending) == 0 {
		t.scheduled = 0
		return nil
	}
	pending := t.pending
	t.pending = t.recycled
	t.recycled = nil
	return pending
}

// maxRetainedTasks limits the capacity of a recycled slice.
const maxRetainedTasks = 256

// putBack returns unfinished tasks to the front of the queue.
func (t *taskQueue) putBack(remaining []frontend.Task) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending = append(remaining, t.pending...)
}

const (
	// timeSlice bounds one call of runTasks or writerPool.resume. Their caller may be the event
	// loop, and a connection may have thousands of streams.
	timeSlice          = time.Millisecond
	tasksPerClockCheck = 8
)

// runTasks runs the connection's tasks, and flushes the output. After timeSlice, it leaves the rest
// to the writer pool.
func (c *conn) runTasks() {
	defer c.flush(false)
	var deadline port.Instant
	ran := 0
	for pending := c.tasks.take(nil); pending != nil; pending = c.tasks.take(pending) {
		for i, t := range pending {
			ran++
			if ran%tasksPerClockCheck == 0 {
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

// writerPool runs connections' tasks for goroutines that must not be delayed, such as the event
// loop. Its goroutines never block on a client: see socket.write.
type writerPool struct {
	mu   sync.Mutex
	wake sync.Cond
	// queues holds connections by priority. The two queues alternate, starting with next.
	queues [highPriority + 1]connQueue
	next   priority
	asleep int
	awake  int // includes a caller of resume
	// suspended suppresses wakeups until resume.
	suspended bool
	closed    bool
	wg        sync.WaitGroup
}

// connsPerWriter is the backlog per awake writer at which another is woken.
const connsPerWriter = 8

func (w *writerPool) init() {
	w.wake.L = &w.mu
	n := runtime.GOMAXPROCS(0)
	w.awake = n
	for range n {
		w.wg.Go(w.run)
	}
}

// add schedules a connection. It does not block.
func (w *writerPool) add(c *conn, prio priority) {
	w.mu.Lock()
	w.queues[prio].push(c)
	if !w.suspended {
		w.maybeWake()
	}
	w.mu.Unlock()
}

// maybeWake wakes a writer if too few are awake. The caller holds w.mu.
func (w *writerPool) maybeWake() {
	if pending := w.waiting(); pending > 0 && w.asleep > 0 && (w.awake == 0 || pending >= connsPerWriter*w.awake) {
		w.asleep--
		w.awake++
		w.wake.Signal()
	}
}

// waiting returns the number of queued connections.
func (w *writerPool) waiting() int { return w.queues[highPriority].len() + w.queues[lowPriority].len() }

func (w *writerPool) suspend() {
	w.mu.Lock()
	w.suspended = true
	w.next = highPriority
	w.mu.Unlock()
}

// resume ends suspend, and serves connections while the caller is idle. The writers do the rest.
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

// serveNext runs the tasks of the next connection. It releases w.mu meanwhile.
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

// connQueue is a FIFO queue of connections.
type connQueue struct {
	conns []*conn
	next  int
}

func (q *connQueue) len() int { return len(q.conns) - q.next }

func (q *connQueue) push(c *conn) { q.conns = append(q.conns, c) }

func (q *connQueue) pop() *conn {
	c := q.conns[q.next]
	q.conns[q.next] = nil
	q.next++
	if q.next == len(q.conns) {
		q.conns = q.conns[:0]
		q.next = 0
	}
	return c
}

// Hold suspends the wakeup of writers for the tasks of Call.Schedule, until Release.
func (s *connServer) Hold() { s.writers.suspend() }

// Release ends Hold. The caller runs tasks itself while idle returns true, and the writers do the
// rest. It does not block on clients.
func (s *connServer) Release(idle func() bool) { s.writers.resume(idle) }
