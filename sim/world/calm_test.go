package world

import (
	"testing"
	"time"
)

// Checks rely on Calm to know that background work, such as the watermark's fsync, has had time.
func TestCalm_BeginsAfterTheLastSlowedWork(t *testing.T) {
	w := New(1, nil)
	w.SteadyDisks(true)
	h := w.AddHost(1, 0)
	h.Begin()
	lane := h.Lane(time.Millisecond, time.Millisecond)
	h.Limp(0, 500_000) // 5 s
	lane.Run(func() {}, func() {})
	h.Heal()
	for _, step := range []struct{ at, calm time.Duration }{
		{4 * time.Second, 0}, {7 * time.Second, 2 * time.Second},
	} {
		for w.Step(step.at) {
		}
		if got := h.Calm(); got != step.calm {
			t.Errorf("at %v the host has been calm for %v, want %v", step.at, got, step.calm)
		}
	}
}
