package quota

import (
	"cmp"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/statemachine"
)

// UnpinBelow returns 0, or the latest compaction if the versions that older views keep would stop
// writes. Every copy of the state whose view has an earlier CompactRevision must then end: a full
// backup, a snapshot transfer or a client's snapshot.
func (m *SpaceMonitor) UnpinBelow() int64 {
	view := m.env.Machine().Published()
	stored, _ := view.Sizes()
	quota := cmp.Or(m.env.Config().QuotaBytes, m.env.Config().AlarmQuota)
	short := m.isShort() || m.policy.full ||
		space.Disks(m.disks).DataNearlyExhausted(m.env.Config().SegmentBytes, m.reserve)
	if !pinsTooMuch(view.PinnedBytes(), stored, quota, m.reserve, short) {
		return 0
	}
	return view.CompactRevision()
}

// MustUnpin applies UnpinBelow to the CompactRevision of a view, which may be -1.
func (m *SpaceMonitor) MustUnpin(compacted int64) bool { return max(compacted, 0) < m.UnpinBelow() }

// isShort reports whether the last check found too little memory or disk space.
func (m *SpaceMonitor) isShort() bool { return m.memory.shortage != "" || m.disk.shortage != "" }

// pinsTooMuch is the rule of UnpinBelow. A member that is short of space still affords the alarm's
// reserve, or no backup would outlast a compaction there.
func pinsTooMuch(pinned, stored, quota, reserve int64, short bool) bool {
	return short && pinned > reserve ||
		pinned > 0 && quota > 0 && stored/(statemachine.MaxPinFactor-1) > quota
}

// gracePeriod is the time for readers to end, and for their versions and files to be freed.
const gracePeriod = 10 * time.Second

// grace defers the alarm for a shortage that has ended readers, as that may resolve it. The zero
// value defers nothing.
type grace struct {
	until port.Instant
	// stored and memory are the sizes at which it ends early: a read on a hung disk cannot end, and
	// the state must not outgrow the space meanwhile.
	stored, memory int64
}

func newGrace(now port.Instant, u *space.Usage) grace {
	return grace{now.Add(gracePeriod), u.Stored + u.Reserve, u.Memory + u.Reserve}
}

// next returns g, or the zero value once it has ended.
func (g grace) next(now port.Instant, u *space.Usage) grace {
	if now >= g.until || u.Stored > g.stored || u.Memory > g.memory {
		return grace{}
	}
	return g
}

func (g grace) active() bool { return g.until != 0 }
