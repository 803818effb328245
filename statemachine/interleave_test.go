//go:build detcd_interleave

package statemachine

import (
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/interleave/explore"
)

// Who has acquired a view keeps its versions, also where the last holder before has gone at the same moment.
func TestInterleave_AcquiredViewsArePinned(t *testing.T) {
	explore.Run(t, 200, func(s *explore.Schedule) {
		m := New()
		v := m.Publish()
		held := false
		s.Explore()
		s.Go("reader", func() { held = v.Acquire() })
		m.advance(1, 1)
		m.Publish()
		m.sweepViews()
		s.Wait()
		if held && !slices.Contains(m.pinned, v) {
			s.Errorf("a view was acquired, and a compaction does not know of it")
		}
	})
}

// A watcher reads an event while the value before it leaves the memory.
func TestInterleave_ValuesAgeBesideAReader(t *testing.T) {
	explore.Run(t, 200, func(s *explore.Schedule) {
		g, old := newAgingMachine(t), strings.Repeat("old", 100)
		g.put("k", old)
		g.put("k", "new")
		v, aged := g.m.Publish(), g.write(0)
		s.Explore()
		s.Go("watcher", func() {
			events, _ := v.Events(3)
			e, _ := events.Next()
			if err := e.Load(true); err != nil || string(e.PrevKV().GetValue()) != old {
				s.Errorf("the value before is %v: %v", e.PrevKV(), err)
			}
		})
		s.Go("scrub", func() {
			if _, err := v.CheckValues(0, 1); err != nil {
				s.Errorf("a value can't be read: %v", err)
			}
		})
		aged()
		s.Wait()
	})
}
