package raftlog

import (
	"testing"

	"go.etcd.io/raft/v3/tracker"
)

// An entry that was sent but not acknowledged is unreadable when it is needed again. Once the floor
// has passed it, it is not read again.
func TestCatchUp_DoesNotReadAgainBelowFloor(t *testing.T) {
	r := &followerReader{next: 11}
	r.seek(&tracker.Progress{State: tracker.StateReplicate, Match: 10, Next: 20}, 11)
	if r.next != 12 {
		t.Errorf("the log is given up to entry 11, and entry %d is read next", r.next)
	}
}
