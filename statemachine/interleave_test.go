//go:build detcd_interleave

package statemachine

import (
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/interleave/explore"
	"github.com/detcd/detcd/statemachine/store"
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

// The scrub meets the slot of a value that a compaction has removed, while the machine gives back
// that slot, the key's chain and its block.
func TestInterleave_ScrubBesideARelease(t *testing.T) {
	explore.Run(t, 200, func(s *explore.Schedule) {
		g := newFiledMachine(t, 200)
		g.put("k", strings.Repeat("v", 200))
		g.files.writeOut(g.m)
		g.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k")}})
		for g.m.store.Stats().Blocks == 1 {
			g.put("other", strings.Repeat("v", 199))
		}
		g.compact(g.m.Revision())
		for g.m.Publish(); g.m.CompactStep(100); {
		}
		v, blocks := g.m.Publish(), g.m.store.Stats().Blocks
		s.Explore()
		s.Go("scrub", func() {
			if _, err := v.CheckValues(store.FirstSlot, 1); err != nil {
				s.Errorf("a value can't be read: %v", err)
			}
		})
		g.m.CompactStep(100)
		s.Wait()
		if g.m.ValuesInFiles() != 0 || g.m.store.Stats().Blocks >= blocks {
			s.Errorf("the value or its block was not given back")
		}
	})
}
