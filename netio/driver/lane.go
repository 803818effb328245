package driver

import (
	"context"

	"github.com/detcd/detcd/interleave/sync"
	"github.com/detcd/detcd/node/port"
)

// lane is a goroutine that does the member's blocking work, one piece after the other. Its queue is as long as the member
// makes it: the member bounds what it has under way.
type lane struct {
	driver   *Driver
	mu       sync.Mutex
	notEmpty sync.Cond
	queue    []laneJob
	// closed: the queue takes nothing any more, and what has not begun never will.
	closed bool
	// optional: nobody misses work that has not begun when the member stops.
	optional bool
	idleFunc func() bool // idle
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
			continue // nothing may follow from work that was not done
		}
		l.driver.submit(item{kind: itemFunc, fn: job.done}, l.idleFunc)
	}
}

// idle says that the lane has nothing to do.
func (l *lane) idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.queue) == 0 && !l.closed
}

// execute does a piece of work, and reports whether it came to its end.
func (l *lane) execute(work func()) (completed bool) {
	defer l.driver.recoverPanic(func() { completed = false })
	work()
	return true
}

// close ends the lane and waits for the piece at work, until ctx is done. It reports whether nothing was cut off.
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
