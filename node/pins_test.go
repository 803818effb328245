package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/statemachine"
)

// pinUntilShort returns a sole member with little memory or disk space, and a view that has kept
// compacted versions until it must end.
func pinUntilShort(t *testing.T, resource string) (*testMember, *statemachine.View) {
	const valueBytes = 64 << 10
	c := newSeats(t, 1, func(c *core.Config) {
		c.AlarmQuota = 1 << 30
		c.SnapshotBytes, c.RetainBytes = c.SegmentBytes, c.SegmentBytes
		c.Limits.ValuesFrom, c.Limits.SmallFrom = 2*valueBytes, 2*valueBytes
		if resource == "disk" {
			c.Limits.ValuesFrom, c.Limits.ValueMemory = 1000, 20<<10
		}
	})
	s, limit := c.testMember(1), int64(space.Unbounded)
	s.memoryLimit = func() space.Limit { return space.Limit{Bytes: limit} }
	s.open()
	c.leader().raised().apply(large("a"))
	if resource == "disk" {
		s.member.ports.Space.SeparateWAL = true // or the value files in the only directory count as WAL
		// With a large snapshot to expect, the disk is low long before it is exhausted.
		for i := range 32 {
			s.apply(putValue(fmt.Sprintf("%x", noiseOf(i, valueBytes)), noiseOf(i, 1)))
		}
		s.leaveFree(20 << 20)
	} else {
		limit = 24 << 20
	}
	view := s.member.views.AcquireView()
	for i := 0; i < 400 && !s.member.spaceMonitor.MustUnpin(view.CompactRevision()); i++ {
		s.apply(putValue("churn", noiseOf(i, valueBytes)))
		s.compactsAll()
		c.run(time.Second)
	}
	if !s.member.spaceMonitor.LowOnSpace() {
		t.Fatalf("the view does not end for lack of %s: %+v", resource, s.member.Status())
	}
	return s, view
}

func TestPins_AReaderThatEndsRaisesNoAlarm(t *testing.T) {
	for _, resource := range []string{"memory", "disk"} {
		s, view := pinUntilShort(t, resource)
		view.Release()
		for i := range 200 {
			if len(s.alarms()) > 0 || s.member.Status().NeedsSpaceAlarm {
				t.Fatalf("%s: writes stop after %d ticks: %v", resource, i, s.lines)
			}
			s.c.run(tick)
		}
		if s.member.spaceMonitor.LowOnSpace() {
			t.Errorf("the member still lacks %s", resource)
		}
	}
}

// A read on a hung disk cannot end.
func TestPins_AShortageThatStaysRaisesTheAlarm(t *testing.T) {
	s, view := pinUntilShort(t, "memory")
	defer view.Release()
	if s.c.run(11 * time.Second); len(s.alarms()) == 0 {
		t.Error("there is no alarm")
	}
}

func TestPins_AShortageThatGrowsRaisesTheAlarmAtOnce(t *testing.T) {
	s, view := pinUntilShort(t, "memory")
	defer view.Release()
	s.apply(putValue("more", noiseOf(0, 900<<10)))
	if s.c.run(3 * tick); len(s.alarms()) == 0 {
		t.Error("there is no alarm")
	}
}

// A data disk that has only small snapshots to expect is exhausted before it has a shortage. That
// would cost the member its clients, or leave no grace period.
func TestPins_AReaderEndsBeforeTheDiskIsExhausted(t *testing.T) {
	c := newSeats(t, 1, func(c *core.Config) {
		c.AlarmQuota = 1 << 30
		c.SegmentBytes, c.SnapshotEntries = 16<<20, 10
		c.Limits.ValuesFrom, c.Limits.ValueMemory = 1000, 20<<10
	})
	s := c.testMember(1)
	s.memoryLimit = func() space.Limit { return space.Limit{Bytes: space.Unbounded} }
	s.walFree = 1 << 30
	s.open()
	c.leader().raised().apply(large("a"))
	s.member.ports.Space.SeparateWAL = true
	s.leaveFree(20 << 20)
	view := s.member.views.AcquireView()
	defer view.Release()
	for i := 0; !s.member.spaceMonitor.MustUnpin(view.CompactRevision()); i++ {
		s.apply(putValue("churn", noiseOf(i, 64<<10)))
		s.compactsAll()
		c.run(time.Second)
		if s.member.spaceMonitor.LowOnSpace() {
			t.Fatalf("the disk has level %v after %d writes", s.member.spaceMonitor.Level(), i)
		}
	}
}
