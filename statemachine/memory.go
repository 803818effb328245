package statemachine

// Memory is about how many bytes of memory the state takes, in O(1). Values on their way to a file
// are left out: their number is bounded, whatever the size of the state.
func (m *Machine) Memory() int64 {
	return m.keys.Memory() +
		m.leases.Bytes() + m.leaseKeys.Bytes() // the other tables are small
}

// SetBudget changes Outside.Budget. Values that are there already follow at the next compaction.
func (m *Machine) SetBudget(bytes int64) { m.store.SetBudget(bytes) }

// fits asks Outside.Fits.
func (m *Machine) fits() error { return m.store.Fits(m.Memory) }
