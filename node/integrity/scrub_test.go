package integrity

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
)

func TestScrubStep_GrowsWithTheStore(t *testing.T) {
	c := &core.Config{TickInterval: time.Second, Limits: core.Limits{ScrubBytes: 1000}}
	for total, want := range map[int64]int64{
		0:           1000,
		3600 * 2000: 2000, // a pass in one hour
		1 << 40:     fastScrubFactor * 1000,
	} {
		if got := scrubStep(c, total); got != want {
			t.Errorf("%d bytes are read in steps of %d, want %d", total, got, want)
		}
	}
}
