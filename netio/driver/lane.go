package driver

import (
	"context"

	"github.com/detcd/detcd/internal/interleave/sync"
	"github.com/detcd/detcd/node/port"
)

// lane is a goroutine that runs the member's blocking work in order. Its queue is unbounded: the
// member limits its own work in flight.
type lane struct {
	driver   *Driver
	mu       sync.Mutex
	notEmpty sync.Cond
	queue    []laneJob
	// closed is set once the lane accepts and starts no more work.
	closed bool
	// optional is set if queued work may be dropped when the member stops.
	optional bool
	idleFunc func() bool // l.idle, bound once
	exited   chan struct{}
}

type laneJob struct{ work, done func() }

var _ port.Lane = (*lane)(nil)

func newLane(d *Driver, optional bool) *lane {
	l := &lane{driver: d, optional: optional, exited: make(chan struct{})}
	l.notEmpty.L = &l.mu
	l.idleFunc = l.idle
	go l.run()
	return l
}

// Run implements port.Lane.
func (l *lane) Run(work, done func()) {
	l.mu.Lock()
	if !l.closed {
		l.queue = append(l.queue, laneJob{work, done})
		l.notEmpty.Signal()
	}
	l.mu.Unlock()
}

func (l *lane) run() {
	defer close(l.exited)
	for {
		l.mu.Lock()
		for len(l.queue) == 0 && !l.closed {
			l.notEmpty.Wait()
		}
		if l.closed {
			l.mu.Unlock()
			return
		}
		job := l.queue[0]
		l.queue[0] = laneJob{}
		l.queue = l.queue[1:]
		l.mu.Unlock()
		if !l.execute(job.work) {
			continue // the work panicked, so done must not run
		}
		l.driver.submit(item{kind: itemFunc, fn: job.done}, l.idleFunc)
	}
}

// idle reports whether the lane is open and has no queued work.
func (l *lane) idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.queue) == 0 && !l.closed
}

// execute runs work, and reports whether it returned without a panic.
func (l *lane) execute(work func()) (completed bool) {
	defer l.driver.recoverPanic(func() { completed = false })
	work()
	return true
}

// close stops the lane, and waits for the running job until ctx is done. It reports whether no
// required work was dropped or abandoned.
func (l *lane) close(ctx context.Context) bool {
	l.mu.Lock()
	l.closed = true
	clean := l.optional || len(l.queue) == 0
	l.queue = nil
	l.notEmpty.Signal()
	l.mu.Unlock()
	select {
	case <-l.exited:
		return clean
	case <-ctx.Done():
		return false
	}
}
