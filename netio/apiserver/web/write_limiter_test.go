package web

import (
	"testing"
	"time"
)

// A write that waits for its client keeps nobody from his turn.
func TestTurns_AWriteThatWaitsGivesItsTurnUp(t *testing.T) {
	turns := newWriteLimiter(1, time.Millisecond)
	stuck := turns.acquire()
	turns.maxHold = time.Hour
	next := turns.acquire() // comes once stuck has taken too long
	stuck()
	if len(turns.permits) != 1 {
		t.Errorf("%d turns are taken, want that of the second alone", len(turns.permits))
	}
	next()
	next()
	if len(turns.permits) != 0 {
		t.Errorf("%d turns are taken at the end", len(turns.permits))
	}
}
