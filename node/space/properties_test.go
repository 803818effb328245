package space

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// member is a model of a member's disks, on which the tests act as the callers of the rules do.
type member struct {
	sizes Sizes
	free  Free
	apart bool
	// oldSnapshots and oldWAL are reclaimable.
	oldSnapshots, oldWAL int64
}

// forMembers checks a property for many random members. It repeats the check, because the
// properties are at risk only in narrow ranges of free space.
func forMembers(t *testing.T, property func(*rapid.T, *member)) {
	t.Helper()
	for range 100 {
		rapid.Check(t, func(t *rapid.T) { property(t, drawMember(t)) })
	}
}

func drawSize(t *rapid.T, name string, limitMB int64) int64 {
	return rapid.Int64Range(0, limitMB).Draw(t, name)*mb + rapid.Int64Range(0, 3).Draw(t, "odd")
}

func drawMember(t *rapid.T) *member {
	m := &member{apart: rapid.Bool().Draw(t, "apart")}
	m.sizes.Snapshot = drawSize(t, "snapshot", 1000)
	m.sizes.Replay = drawSize(t, "replay", 1000)
	m.sizes.Stored = drawSize(t, "stored", 3000)
	m.sizes.FullSegment = 64 * mb
	m.sizes.Segment = m.sizes.FullSegment >> rapid.IntRange(0, 6).Draw(t, "shrunk")
	m.oldSnapshots = drawSize(t, "old snapshots", 2000)
	m.oldWAL = drawSize(t, "old WAL", 2000)
	offset := drawSize(t, "above", 400) - drawSize(t, "below", 400)
	m.free = oneDisk(max(0, m.sizes.MaxSnapshot()+offset))
	if m.apart {
		m.free.WAL = drawSize(t, "WAL free", 400)
	}
	return m
}

func (m *member) disks() Disks {
	return Disks{
		DataFree:    m.free.Data,
		LogFree:     m.free.WAL,
		SeparateWAL: m.apart,
		Snapshot:    m.sizes.Snapshot,
		Older:       m.oldSnapshots,
		Log:         m.oldWAL + m.sizes.Replay + 2*m.sizes.Segment,
		Segment:     m.sizes.Segment,
	}
}

func (m *member) low(wasLow bool) bool {
	_, low := m.disks().Shortage(m.sizes, m.disks().Reserve(), wasLow)
	return low
}

// useData takes bytes from the data disk, or gives them back if bytes is negative.
func (m *member) useData(bytes int64) {
	m.free.Data -= bytes
	if !m.apart {
		m.free.WAL -= bytes
	}
}

// reclaim deletes just enough reclaimable data to reach target on each disk, or all of it.
func (m *member) reclaim(target int64) {
	bytes := min(m.oldSnapshots, max(0, target-m.free.Data))
	m.oldSnapshots -= bytes
	m.useData(-bytes)

	target = WALTarget(target, m.sizes.FullSegment, m.free.Data)
	bytes = min(m.oldWAL, max(0, target-m.free.WAL))
	m.oldWAL -= bytes
	m.free.WAL += bytes
	if !m.apart {
		m.free.Data += bytes
	}
}

// writeSnapshot writes as much of a snapshot as the rules allow. It reports whether that is all.
func (m *member) writeSnapshot(size int64) bool {
	if !m.sizes.CanBeginSnapshot(m.free.Data) {
		return false
	}
	guard := NewGuard(m.sizes, m.free)
	if m.apart && guard.Allows(Free{Data: 0, WAL: m.free.WAL}) {
		// No check can fail, and there may be one for each byte: skip them.
		fits := size <= m.free.Data
		m.useData(min(size, m.free.Data))
		return fits
	}
	for size > 0 {
		step := min(size, guard.Interval())
		if !guard.Allows(m.free) || step > m.free.Data {
			return false
		}
		m.useData(step)
		size -= step
	}
	return true
}

func TestProperty_AlarmPrecedesAFailedSnapshot(t *testing.T) {
	forMembers(t, func(t *rapid.T, m *member) {
		if m.low(false) {
			return
		}
		reserve := m.disks().Reserve()
		m.reclaim(m.sizes.Target())
		if !m.writeSnapshot(m.sizes.MaxSnapshot()) {
			t.Fatalf("no alarm, but the snapshot fails: %+v", m)
		}
		if m.free.WAL < min(m.sizes.Segment, m.sizes.FullSegment/2)+reserve {
			t.Fatalf("no alarm, but the WAL lacks its margin after the snapshot: %+v", m)
		}
	})
}

func TestProperty_ReclaimingDoesNotChangeTheAlarm(t *testing.T) {
	forMembers(t, func(t *rapid.T, m *member) {
		reserve := m.disks().Reserve()
		before, _ := m.disks().Shortage(m.sizes, reserve, false)
		m.reclaim(drawSize(t, "target", 3000))
		if after, _ := m.disks().Shortage(m.sizes, reserve, false); after != before {
			t.Fatalf("%+v became %+v", before, after)
		}
	})
}

func TestProperty_AlarmIsNotClearedWhereItWouldBeRaised(t *testing.T) {
	forMembers(t, func(t *rapid.T, m *member) {
		if m.low(false) && !m.low(true) {
			t.Fatalf("the alarm flaps: %+v", m)
		}
	})
}

func TestProperty_SnapshotLeavesTheWALItsReserve(t *testing.T) {
	forMembers(t, func(t *rapid.T, m *member) {
		reserve := min(m.sizes.Segment/4, m.free.WAL/2)
		m.writeSnapshot(drawSize(t, "size", 3000))
		// The snapshot may go on for one interval after the last check.
		if m.free.WAL < reserve-min(reserve, checkBytes) {
			t.Fatalf("the reserve was %d: %+v", reserve, m)
		}
	})
}

func TestProperty_CopiesLeaveSpaceForTheNextSnapshot(t *testing.T) {
	forMembers(t, func(t *rapid.T, m *member) {
		c := Cleaning{
			BatchBytes:    drawSize(t, "batch", 64) + 1,
			SnapshotFrees: rapid.Bool().Draw(t, "snapshot frees"),
		}
		for i := range rapid.Uint32Range(1, 5).Draw(t, "files") {
			c.Candidates = append(c.Candidates, Candidate{
				Number:     i,
				CopyBytes:  drawSize(t, "copy", 32) + 1,
				InSnapshot: rapid.Bool().Draw(t, "in snapshot"),
			})
		}
		files, _ := PlanCopies(c, m.sizes, m.free)
		inSnapshot := false
		for _, f := range c.Candidates {
			if slices.Contains(files, f.Number) {
				m.useData(f.CopyBytes)
				inSnapshot = inSnapshot || f.InSnapshot
			}
		}
		if m.free.Data < 0 {
			t.Fatalf("the copies of %v do not fit: %+v", files, m)
		}
		if inSnapshot && !m.writeSnapshot(m.sizes.MaxSnapshot()) {
			t.Fatalf("the snapshot fails after the copies of %v: %+v", files, m)
		}
	})
}
