package space

import "testing"

// A segment that only just fits must leave space for a snapshot. One that does not fit keeps its
// size, so that its failure shrinks the later segments too.
func TestSparingSegment_LeavesSpaceForASnapshot(t *testing.T) {
	const size, minimum = 64, 1
	for free, want := range map[int64]int64{Unknown: 64, 63: 64, 64: 16, 95: 23, 96: 64} {
		if got := SparingSegment(size, free, minimum); got != want {
			t.Errorf("with %d free: got %d, want %d", free, got, want)
		}
	}
}
