package metrics

import (
	"testing"
	"time"
)

func TestTimeline_RemembersTheNewestEntries(t *testing.T) {
	var l timeline
	start := time.Now()
	l.recordWrite(1, 3*timelineEntries, false) // more than there is room for
	l.recordWrite(1, 3*timelineEntries, true)
	for i := uint64(1); i <= 3*timelineEntries; i++ {
		l.recordCommit(i, time.Now())
	}
	if got := l.times(1); !got.Committed.IsZero() {
		t.Errorf("the first entry: %v", got)
	}
	got := l.times(3 * timelineEntries)
	if got.Written.Before(start) || got.Durable.Before(got.Written) || got.Committed.Before(got.Durable) {
		t.Errorf("the last entry: %v", got)
	}
	// Another leader's entry takes a place anew.
	const next = 3*timelineEntries + 1
	l.recordWrite(next, next, false)
	l.recordWrite(next, next, true)
	l.recordWrite(next, next, false)
	if again := l.times(next); !again.Committed.IsZero() {
		t.Errorf("an entry that is not committed yet: %v", again)
	}
	if l.recordCommit(next, time.Now()); !l.times(next).Durable.IsZero() {
		t.Errorf("it has the sync of the entry that it replaced: %v", l.times(next))
	}
}
