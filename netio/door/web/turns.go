package web

import (
	"runtime"
	"sync"
	"time"
)

// writeLimiter has large writes go a few at a time. An event of a megabyte for a thousand watches keeps all processors busy for a second, most of it within the system. Puts would have to wait for their turn
// among a thousand goroutines.
type writeLimiter struct {
	permits chan struct{}
	// maxHold is how long a turn lasts at most. A write that takes longer waits for its client, and takes no processor.
	maxHold time.Duration
}

// largeWrites leaves half of the processors to others.
var largeWrites = newWriteLimiter(max(1, runtime.GOMAXPROCS(0)/2), 2*time.Millisecond)

func newWriteLimiter(n int, maxHold time.Duration) *writeLimiter {
	return &writeLimiter{permits: make(chan struct{}, n), maxHold: maxHold}
}

// acquire waits for a turn, and returns how to end it.
func (t *writeLimiter) acquire() (release func()) {
	t.permits <- struct{}{}
	releaseOnce := sync.OnceFunc(func() { <-t.permits })
	timer := time.AfterFunc(t.maxHold, releaseOnce)
	return func() {
		timer.Stop()
		releaseOnce()
	}
}
