//go:build detcd_interleave

package explore

import (
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/interleave/sync"
)

// failures runs a scenario under n schedules, and returns what failed, by seed.
func failures(t *testing.T, n uint64, scenario func(s *Schedule)) map[uint64]*Schedule {
	failed := map[uint64]*Schedule{}
	for seed := uint64(1); seed <= n; seed++ {
		s := newSchedule(seed, "")
		if s.run(t, scenario); s.failure != "" {
			failed[seed] = s
		}
	}
	return failed
}

// counting has two goroutines count to two, who forget that another may count between a load and its store.
func counting(s *Schedule) {
	var n atomic.Int64
	s.Explore()
	for range 2 {
		s.Go("counter", func() { n.Store(n.Load() + 1) })
	}
	s.Wait()
	if got := n.Load(); got != 2 {
		s.Errorf("counted to %d", got)
	}
}

func TestInterleave_FindsALostUpdate(t *testing.T) {
	failed := failures(t, 200, counting)
	if len(failed) == 0 || len(failed) == 200 {
		t.Errorf("%d of 200 schedules fail", len(failed))
	}
	for seed, s := range failed {
		again := newSchedule(seed, "")
		again.run(t, counting)
		if s.report() != again.report() {
			t.Fatalf("the same seed gives another schedule:\n%s\n%s", s.report(), again.report())
		}
		if !strings.Contains(s.report(), "counter 2") {
			t.Fatalf("who went on is not told:\n%s", s.report())
		}
	}
}

// A lock keeps others out, also where its holder is held up.
func TestInterleave_LocksHold(t *testing.T) {
	failed := failures(t, 200, func(s *Schedule) {
		var mu sync.Mutex
		var n atomic.Int64
		s.Explore()
		for range 3 {
			s.Go("counter", func() {
				mu.Lock()
				defer mu.Unlock()
				n.Store(n.Load() + 1)
			})
		}
		s.Wait()
		if got := n.Load(); got != 3 {
			s.Errorf("counted to %d", got)
		}
	})
	for _, s := range failed {
		t.Fatal(s.report())
	}
}

// Whoever looks and then goes to sleep may miss the one wake-up.
func TestInterleave_FindsALostWakeUp(t *testing.T) {
	failed := failures(t, 200, func(s *Schedule) {
		var asleep atomic.Bool
		var ready atomic.Bool
		wake := make(chan struct{}, 1)
		s.Timeless()
		s.Explore()
		s.Go("sleeper", func() {
			if !ready.Load() {
				asleep.Store(true)
				<-wake
			}
		})
		s.Go("waker", func() {
			ready.Store(true)
			if asleep.Load() {
				wake <- struct{}{}
			}
		})
		s.Wait()
	})
	if len(failed) == 0 || len(failed) == 200 {
		t.Errorf("%d of 200 schedules fail", len(failed))
	}
	for _, s := range failed {
		if !strings.Contains(s.failure, "lost wakeup") {
			t.Fatal(s.report())
		}
	}
}
