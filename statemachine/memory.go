package statemachine

import "unsafe"

// treeBytes is about what a key takes in its tree.
const treeBytes = 12

// Memory is about how many bytes of memory the state takes, in O(1). Values on their way to a file
// are left out: their number is bounded, whatever the size of the state.
func (m *Machine) Memory() int64 {
	return m.store.memory() +
		int64(m.live.Len()+m.dead.Len())*treeBytes +
		int64(len(m.log.chunks))*int64(unsafe.Sizeof(eventChunk{})) +
		m.leases.own.bytes + m.leaseKeys.own.bytes // the other tables are small
}

// SetBudget changes Outside.Budget. Values that are there already follow at the next compaction.
func (m *Machine) SetBudget(bytes int64) { m.store.values.Budget = bytes }

// fits asks Outside.Fits.
func (m *Machine) fits() error {
	if ask := m.store.values.Fits; ask != nil {
		if err := ask(m.Memory()); err != nil {
			return &writeError{err}
		}
	}
	return nil
}

func (s *store) memory() int64 {
	o := &s.values
	heldPages := max(0, o.pages.len()-1) - len(o.sparePages) - o.briefPages
	helds := heldPages*valuesPerPage - len(o.spare)
	bytes := int64(s.words)*8 +
		int64(s.heads.len())*int64(unsafe.Sizeof(headPage{})) +
		int64(o.briefPages)*int64(unsafe.Sizeof(pageBriefs{})) +
		int64(heldPages)*int64(unsafe.Sizeof(pageHelds{})) +
		int64(helds)*int64(unsafe.Sizeof(held{}))
	if !o.mayFile() {
		bytes += o.freshBytes + o.freshBytes/8 // Go rounds each of them up
	}
	return bytes
}
