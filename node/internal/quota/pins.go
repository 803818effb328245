package quota

import (
	"cmp"

	"github.com/detcd/detcd/statemachine"
)

// pinState tracks what a view costs that keeps compacted versions in place.
type pinState struct {
	// memory and files are the sizes of the state at the last check without such a view.
	memory, files int64
	// halfUsed is set if the same growth again would cause a shortage.
	halfUsed bool
}

// MustUnpin reports that pinned versions will soon stop writes. A copy of the state that can be
// repeated later should then release its view.
func (m *SpaceMonitor) MustUnpin() bool {
	view := m.env.Machine().Published()
	stored, _ := view.Sizes()
	quota := cmp.Or(m.env.Config().QuotaBytes, m.env.Config().AlarmQuota)
	return view.PinnedBytes() > 0 && (m.LowOnSpace() || m.pins.halfUsed ||
		quota > 0 && stored/(statemachine.MaxPinFactor-1) > quota)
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
	m.pins.halfUsed = u.limit.Shortage(&u.Use, false) != "" || u.disks.Shortage(&u.Use, false) != ""
}
