package metrics

import (
	"testing"
	"time"
)

func TestTimeline_ChargesOnlyTheSyncThatARequestWaitedFor(t *testing.T) {
	var line timeline
	line.recordWrite(1, 2, false)
	line.recordCommit(2, time.Now()) // during its write
	line.recordCommit(3, time.Now()) // before its write
	line.recordWrite(1, 2, true)
	line.recordCommit(1, time.Now())
	line.recordWrite(3, 3, false)
	line.recordWrite(3, 3, true)
	for index, waited := range map[uint64]bool{1: true, 2: false, 3: false} {
		got := line.times(index)
		if got.Written.IsZero() || got.Committed.IsZero() || got.Durable.IsZero() == waited {
			t.Errorf("entry %d: %+v", index, got)
		}
	}
}
