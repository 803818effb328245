package store

import "unsafe"

// Memory is about how many bytes of memory the store takes, in O(1). Values on their way to a file
// are left out.
func (s *Store) Memory() int64 {
	ext := &s.external
	bytes := int64(s.totalWords)*8 +
		int64(len(s.log.chunks))*int64(unsafe.Sizeof(eventChunk{})) +
		int64(s.heads.len())*int64(unsafe.Sizeof(headPage{})) +
		int64(ext.shortRecordPages)*int64(unsafe.Sizeof(shortRecordPage{})) +
		int64(ext.pointerPages)*int64(unsafe.Sizeof(pointerPage{})) +
		int64(ext.recordPages)*int64(unsafe.Sizeof(recordPage{})) +
		int64(ext.pointerCount)*int64(unsafe.Sizeof(valueLocation{})) +
		int64(s.peakLinked)*lastLinkedBytes
	if !ext.canUseFiles() {
		bytes += ext.unwrittenBytes + ext.unwrittenBytes/8 // Go rounds each of them up
	}
	return bytes
}

// SetBudget changes Outside.Budget. Values that are there already follow at the next compaction.
func (s *Store) SetBudget(bytes int64) { s.external.Budget = bytes }

// Fits asks Outside.Fits, if there is one, whether the whole state may take the memory that it
// does. Its error is a WriteError.
func (s *Store) Fits(memory func() int64) error {
	if check := s.external.Fits; check != nil {
		if err := check(memory()); err != nil {
			return &WriteError{err}
		}
	}
	return nil
}

// Stats says how a store uses its memory. Tests hold it to bounds.
type Stats struct {
	Blocks, RetiredBlocks int // the first includes the second
	// BlockBytes is what all blocks take, LiveBytes the versions in them that are still needed, and
	// AgingBytes the blocks that age.
	BlockBytes, LiveBytes, AgingBytes int64
	// Slots is how many values outside of the blocks there is room for. FullSlots of these have more
	// than the brief form.
	Slots, FullSlots int
}

// Stats looks at all blocks and pages of slots.
func (s *Store) Stats() Stats {
	st := Stats{
		Blocks: len(s.blockStates) - 1 - len(s.freeBlocks), BlockBytes: int64(s.totalWords) * 8,
		AgingBytes: int64(s.agingWords) * 8, Slots: s.external.pages.len() * slotsPerPage,
	}
	for i := range s.blockStates {
		st.LiveBytes += int64(s.blockStates[i].live) * 8
	}
	for _, r := range s.retired {
		if r.block != 0 {
			st.RetiredBlocks++
		}
	}
	for i := range uint32(s.external.pages.len()) {
		if s.external.pages.at(i).pointers.Load() != nil {
			st.FullSlots += slotsPerPage
		}
	}
	return st
}
