package statemachine

// Where a value lies is known to package store alone. What a member needs of it to move values
// between its memory and its files is here. Package store says more of each method.

// KeepOutside says where values lie from now on. Those that are there already stay as they are.
func (m *Machine) KeepOutside(o Outside) { m.store.KeepOutside(o) }

// Filed says whether values may go to files.
func (m *Machine) Filed() bool { return m.store.Filed() }

// ValuesOutside is how many bytes of key-values lie outside of the blocks, in memory or in files.
func (m *Machine) ValuesOutside() int64 { return m.store.ValuesOutside() }

// ValuesInMemory is how many bytes of values lie outside of the blocks and are in memory only.
func (m *Machine) ValuesInMemory() int64 { return m.store.ValuesInMemory() }

// ValuesInFiles is how many bytes of the files of values are needed.
func (m *Machine) ValuesInFiles() int64 { return m.store.ValuesInFiles() }

// Unwritten returns the oldest key-values that are in memory only, for Written.
func (m *Machine) Unwritten(keepBytes, maxBytes int64) []Unwritten {
	return m.store.Unwritten(keepBytes, maxBytes)
}

// LastValue tells the newest value outside of the blocks from those that will come later.
func (m *Machine) LastValue() uint64 { return m.store.LastValue() }

// UnwrittenUpTo is Unwritten for all key-values that were there when LastValue returned last.
func (m *Machine) UnwrittenUpTo(lastSeq uint64, maxBytes int64) []Unwritten {
	return m.store.UnwrittenUpTo(lastSeq, maxBytes)
}

// Written takes notice of where key-values lie now. They leave the memory.
func (m *Machine) Written(values []Unwritten, pieces []Piece) { m.store.Written(values, pieces) }

// Replaced returns the key-values that were replaced since the last call, for Differ.
func (m *Machine) Replaced() []Replaced { return m.store.Replaced() }

// Differ takes notice of a key-value that is stored as a difference now.
func (m *Machine) Differ(r Replaced, piece Piece) { m.store.Differ(r, piece) }

// Aging returns the oldest replaced values, for Aged. Nil: there are none.
func (m *Machine) Aging(keepBytes, maxBytes int64) *Aging { return m.store.Aging(keepBytes, maxBytes) }

// Aged takes notice of where replaced values lie now. They leave the memory.
func (m *Machine) Aged(a *Aging, pieces []Piece) { m.store.Aged(a, pieces) }

// HasAged says whether values have aged out of the memory that were made after the last compaction.
func (m *Machine) HasAged() bool { return m.store.AgedUpTo() > max(m.CompactRevision(), 0) }

// RecountAging adds up anew how many bytes of memory may age. It looks at all versions.
func (m *Machine) RecountAging() int64 { return m.store.RecountAging() }

// Files are the numbers of those that have values of this machine or its views in use, in order.
func (m *Machine) Files() []uint32 { return m.store.Files() }

// FileUse returns how much of a file is needed.
func (m *Machine) FileUse(file uint32) FileUse { return m.store.FileUse(file) }

// Pieces returns what lies in some files, for Moved. Any goroutine may call it.
func (v *View) Pieces(files ...uint32) []Moving { return v.store.Pieces(files...) }

// Pieces is View.Pieces for a machine that may have no view yet.
func (m *Machine) Pieces(files ...uint32) []Moving { return m.store.Pieces(files...) }

// Moved takes notice of where pieces lie now.
func (m *Machine) Moved(pieces []Moving, to []Piece) { m.store.Moved(pieces, to) }

// Unread takes notice of a piece that could not be moved, as it can't be read.
func (m *Machine) Unread(p Moving, err error) { m.store.Unread(p, err) }

// HasLarge says whether there may be keys whose values lie outside of the memory, or will.
func (v *View) HasLarge() bool { return v.store.HasLarge() }

// InFile says whether a key's newest value lies in a file, so that reading it may wait for the disk.
func (v *View) InFile(key []byte) bool {
	if !v.HasLarge() {
		return false
	}
	newest := v.keys.Get(key)
	return newest != nil && newest.Outside()
}

// InFileAt is InFile for the value at a revision; 0 or less: the newest.
func (v *View) InFileAt(key []byte, rev int64) bool {
	if rev <= 0 {
		return v.InFile(key)
	}
	if v.keys.CheckRevision(rev) != nil {
		return false
	}
	found := v.keys.GetAt(key, rev)
	return found != nil && found.Outside()
}

// Memory is about how many bytes of memory the state takes, in O(1). Values on their way to a file
// are left out: their number is bounded, whatever the size of the state.
func (m *Machine) Memory() int64 {
	return m.keys.Memory() +
		m.leases.Bytes() + m.leaseKeys.Bytes() // the other tables are small
}

// SetBudget changes Outside.Budget. Values that are there already follow at the next compaction.
func (m *Machine) SetBudget(bytes int64) { m.store.SetBudget(bytes) }

// checkMemory asks Outside.Fits.
func (m *Machine) checkMemory() error { return m.store.Fits(m.Memory) }
