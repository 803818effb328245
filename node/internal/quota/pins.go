package quota

import (
	"cmp"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/statemachine"
)

// pinState tracks what a view costs that keeps compacted versions in place.
type pinState struct {
	// memory and files are the sizes of the state at the last check without such a view.
	memory, files int64
	// halfUsed is set if there is a shortage, or the same growth again would cause one.
	halfUsed bool
}

// UnpinBelow returns 0, or the latest compaction if the versions that older views keep will soon
// stop writes. Every copy of the state whose view has an earlier CompactRevision must then end: a
// full backup, a snapshot transfer or a client's snapshot.
func (m *SpaceMonitor) UnpinBelow() int64 {
	view := m.env.Machine().Published()
	stored, _ := view.Sizes()
	quota := cmp.Or(m.env.Config().QuotaBytes, m.env.Config().AlarmQuota)
	if !pinsTooMuch(view.PinnedBytes(), stored, quota, m.reserve, m.pins.halfUsed) {
		return 0
	}
	return view.CompactRevision()
}

// MustUnpin applies UnpinBelow to the CompactRevision of a view, which may be -1.
func (m *SpaceMonitor) MustUnpin(compacted int64) bool { return max(compacted, 0) < m.UnpinBelow() }

// pinsTooMuch is the rule of UnpinBelow. A member that is short of space still affords the alarm's
// reserve, or no backup would outlast a compaction there.
func pinsTooMuch(pinned, stored, quota, reserve int64, halfUsed bool) bool {
	return halfUsed && pinned > reserve ||
		pinned > 0 && quota > 0 && stored/(statemachine.MaxPinFactor-1) > quota
}

// checkPins updates m.pins from the current measurements.
func (m *SpaceMonitor) checkPins(u usage) {
	machine := m.env.Machine()
	if machine.Published().PinnedBytes() == 0 {
		m.pins = pinState{memory: u.Memory, files: machine.ValuesInFiles()}
		return
	}
	u.disks.DataFree -= max(0, machine.ValuesInFiles()-m.pins.files)
	u.Memory += max(0, u.Memory-m.pins.memory)
	m.pins.halfUsed = m.memory.level >= core.Low || m.disk.shortage != "" ||
		u.limit.Shortage(&u.Use, false) != "" || u.disks.Shortage(&u.Use, false) != ""
}
