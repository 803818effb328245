package statemachine

import "math"

// Shrink does at once what a running member does in steps and in lanes: it removes what is compacted,
// and has Outside.Write take the values that are too many. It is for a machine that a tool applies
// entries to. Views of before it must not be used any more. Its error is that of the write,
// or of Outside.Fits.
func (m *Machine) Shrink() error {
	if m.Compacting() {
		m.removeCompacted()
	}
	if err := m.store.WriteOut(); err != nil {
		return err
	}
	return m.fits()
}

// removeCompacted removes all that is compacted, where nobody waits.
func (m *Machine) removeCompacted() {
	for range 2 { // the second time gives back what the first has retired
		m.Publish() // the view before it holds on to all
		for m.CompactStep(math.MaxInt) {
			continue
		}
	}
}
