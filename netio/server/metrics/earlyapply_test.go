package metrics

import (
	"testing"
	"time"
)

func TestTimeline_ChargesOnlyTheSyncThatARequestWaitedFor(t *testing.T) {
	var line timeline
	line.write(1, 2, false)
	line.commit(2, time.Now()) // during its write
	line.commit(3, time.Now()) // before its write
	line.write(1, 2, true)
	line.commit(1, time.Now())
	line.write(3, 3, false)
	line.write(3, 3, true)
	for index, waited := range map[uint64]bool{1: true, 2: false, 3: false} {
		got := line.times(index)
		if got.Written.IsZero() || got.Committed.IsZero() || got.Durable.IsZero() == waited {
			t.Errorf("entry %d: %+v", index, got)
		}
	}
}
