package web

import (
	"runtime"
	"sync"
	"time"
)

// writeLimiter limits concurrent large writes. A 1 MB event for a thousand watches keeps all CPUs
// busy for a second, mostly in the kernel. Puts would then compete with a thousand goroutines.
type writeLimiter struct {
	permits chan struct{}
	// maxHold limits how long a permit is held. A longer write is blocked on its client, and uses
	// no CPU.
	maxHold time.Duration
}

// largeWrites leaves half of the CPUs to other work.
var largeWrites = newWriteLimiter(max(1, runtime.GOMAXPROCS(0)/2), 2*time.Millisecond)

func newWriteLimiter(n int, maxHold time.Duration) *writeLimiter {
	return &writeLimiter{permits: make(chan struct{}, n), maxHold: maxHold}
}

// acquire waits for a permit, and returns a function that releases it.
func (l *writeLimiter) acquire() (release func()) {
	l.permits <- struct{}{}
	releaseOnce := sync.OnceFunc(func() { <-l.permits })
	timer := time.AfterFunc(l.maxHold, releaseOnce)
	return func() {
		timer.Stop()
		releaseOnce()
	}
}
