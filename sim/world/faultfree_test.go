package world

import (
	"testing"
	"time"
)

// Checks rely on Host.FaultFree to know that background work, such as the watermark's fsync, has
// had time.
func TestFaultFree_BeginsAfterTheLastSlowedWork(t *testing.T) {
	w := New(1, nil)
	w.SteadyDisks(true)
	h := w.AddHost(1, 0)
	h.Begin()
	lane := h.Lane(time.Millisecond, time.Millisecond)
	h.SetLaneLatency(0, 500_000) // 5 s
	lane.Run(func() {}, func() {})
	h.Heal()
	for _, step := range []struct{ at, faultFree time.Duration }{
		{4 * time.Second, 0}, {7 * time.Second, 2 * time.Second},
	} {
		for w.Step(step.at) {
		}
		if got := h.FaultFree(); got != step.faultFree {
			t.Errorf("at %v the host has been fault-free for %v, want %v", step.at, got,
				step.faultFree)
		}
	}
}
