package store

import "unsafe"

// Memory estimates the bytes of memory that the store takes, in O(1). It excludes values that are
// waiting to be written to a file.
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
		bytes += ext.unwrittenBytes + ext.unwrittenBytes/8 // Go rounds each allocation up
	}
	return bytes
}

// SetBudget changes External.Budget. It affects existing values at the next compaction.
func (s *Store) SetBudget(bytes int64) { s.external.Budget = bytes }

// Fits calls External.Fits, if set, with the memory use of the whole state. Its error is a
// WriteError.
func (s *Store) Fits(memory func() int64) error {
	if check := s.external.Fits; check != nil {
		if err := check(memory()); err != nil {
			return &WriteError{err}
		}
	}
	return nil
}

// Stats describes a store's memory use, for tests.
type Stats struct {
	Blocks, RetiredBlocks int // Blocks includes RetiredBlocks
	// BlockBytes is the size of all blocks, LiveBytes of their reachable versions, and AgingBytes
	// of the aging blocks.
	BlockBytes, LiveBytes, AgingBytes int64
	// Slots is the capacity for external values. FullSlots counts the slots in pages that have
	// pointers, and not only short records.
	Slots, FullSlots int
}

// Stats visits all blocks and slot pages.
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
