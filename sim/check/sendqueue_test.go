package check

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
)

// A leader writes entries 1 to 9 at once. It applies one of them each second.
func TestWaitTime_IsTheTimeUntilTheLimitsLetAnEntryBeSent(t *testing.T) {
	const entries, size = 9, 100
	log := sendQueue{writtenAt: make(map[uint64]int64)}
	log.recordWrite(1, entries, 0)
	last, data := uint64(entries), make([]byte, size)
	led := make(map[uint64]int64)
	for i := uint64(1); i <= entries; i++ {
		log.sizes = append(log.sizes, size)
		led[i] = int64(i) * int64(time.Second)
	}
	for _, c := range []struct {
		name   string
		limits core.Limits
		want   time.Duration // of the last entry
	}{
		{"as in production", core.Limits{}, 0},
		{"one entry at a time", core.Limits{AppendBytes: 1, AppendsInFlightBytes: 1}, 8 * time.Second},
		{"three messages of one entry", core.Limits{AppendBytes: 1, AppendsInFlight: 3}, 6 * time.Second},
		{"two messages of two entries", core.Limits{AppendBytes: 2 * size, AppendsInFlight: 2}, 5 * time.Second},
		{"one message with room for all", core.Limits{AppendsInFlight: 1}, 0},
		{"bytes for four entries", core.Limits{AppendBytes: 1, AppendsInFlightBytes: 4 * size}, 5 * time.Second},
		{"bytes for all entries", core.Limits{AppendBytes: 1, AppendsInFlightBytes: entries * size}, 0},
	} {
		if got := time.Duration(log.waitTime(&c.limits, core.LogEntry{Index: last, Data: data}, led)); got != c.want {
			t.Errorf("%s: the last entry waited %v, want %v", c.name, got, c.want)
		}
	}
	if got := log.waitTime(&core.Limits{AppendBytes: 1, AppendsInFlight: 1}, core.LogEntry{Index: last + 1, Data: data}, led); got != 0 {
		t.Errorf("an entry that this leader did not write waited %v", time.Duration(got))
	}
}
