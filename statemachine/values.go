package statemachine

import (
	"github.com/detcd/detcd/statemachine/store"
)

// This file exposes the methods that move values between memory and the value files. Package store
// implements and documents them.

// SetExternal configures external values. Existing values stay where they are.
func (m *Machine) SetExternal(o store.External) { m.store.SetExternal(o) }

// FilesAllowed reports whether values may be written to files.
func (m *Machine) FilesAllowed() bool { return m.store.FilesAllowed() }

// ExternalValues returns the bytes of all external key-values, in memory or in files.
func (m *Machine) ExternalValues() int64 { return m.store.ExternalValues() }

// ValuesInMemory returns the bytes of the external key-values that are not in a file yet.
func (m *Machine) ValuesInMemory() int64 { return m.store.ValuesInMemory() }

// ValuesInFiles returns the live bytes of all value files.
func (m *Machine) ValuesInFiles() int64 { return m.store.ValuesInFiles() }

// Unwritten returns the oldest external key-values that are not in a file yet, for Written.
func (m *Machine) Unwritten(keepBytes, maxBytes int64) []store.Unwritten {
	return m.store.Unwritten(keepBytes, maxBytes)
}

// LastValue returns a sequence number that separates existing external values from later ones.
func (m *Machine) LastValue() uint64 { return m.store.LastValue() }

// UnwrittenUpTo is like Unwritten, for all key-values that existed when LastValue returned lastSeq.
func (m *Machine) UnwrittenUpTo(lastSeq uint64, maxBytes int64) []store.Unwritten {
	return m.store.UnwrittenUpTo(lastSeq, maxBytes)
}

// Written records the pieces that key-values were written to.
func (m *Machine) Written(values []store.Unwritten, pieces []store.Extent) {
	m.store.Written(values, pieces)
}

// Replaced returns the key-values that were superseded since the last call, for MarkDelta.
func (m *Machine) Replaced() []store.Replaced { return m.store.Replaced() }

// MarkDelta records that a key-value is now stored as a delta.
func (m *Machine) MarkDelta(r store.Replaced, piece store.Extent) { m.store.MarkDelta(r, piece) }

// Aging returns the oldest superseded values for Aged, or nil.
func (m *Machine) Aging(keepBytes, maxBytes int64) *store.Aging {
	return m.store.Aging(keepBytes, maxBytes)
}

// Aged records the pieces that superseded values were written to, and drops them from memory.
func (m *Machine) Aged(a *store.Aging, pieces []store.Extent) { m.store.Aged(a, pieces) }

// HasAged reports whether values above the compact revision have aged out of memory.
func (m *Machine) HasAged() bool { return m.store.AgedUpTo() > max(m.CompactRevision(), 0) }

// RecountAging returns the bytes of memory that qualify for aging. It visits all versions.
func (m *Machine) RecountAging() int64 { return m.store.RecountAging() }

// Files returns the sorted numbers of the files that the machine or its views in use reference.
func (m *Machine) Files() []uint32 { return m.store.Files() }

// FileUse returns the live part of a file.
func (m *Machine) FileUse(file uint32) store.FileUse { return m.store.FileUse(file) }

// Extents returns the live pieces of some files, for Moved. Any goroutine may call it.
func (v *View) Extents(files ...uint32) []store.Moving { return v.store.Extents(files...) }

// Extents is View.Extents for a machine that may have no view yet.
func (m *Machine) Extents(files ...uint32) []store.Moving { return m.store.Extents(files...) }

// Moved records the new locations of pieces.
func (m *Machine) Moved(pieces []store.Moving, to []store.Extent) { m.store.Moved(pieces, to) }

// ReportUnreadable reports to External.Damaged a piece that could not be read for a move.
func (m *Machine) ReportUnreadable(p store.Moving, err error) { m.store.ReportUnreadable(p, err) }

// HasLarge reports whether any key's newest value may be external.
func (v *View) HasLarge() bool { return v.store.HasLarge() }

// InFile reports whether reading a key's newest value would wait for the disk.
func (v *View) InFile(key []byte) bool {
	if !v.HasLarge() {
		return false
	}
	newest := v.keys.Get(key)
	return newest != nil && !v.store.InMemory(newest)
}

// InFileAt is like InFile at a revision; 0 or less means the newest.
func (v *View) InFileAt(key []byte, rev int64) bool {
	if rev <= 0 {
		return v.InFile(key)
	}
	if v.keys.CheckRevision(rev) != nil {
		return false
	}
	found := v.keys.GetAt(key, rev)
	return found != nil && !v.store.InMemory(found)
}

// Memory estimates the bytes of memory that the state takes, in O(1). It excludes values that are
// waiting to be written to a file, which are bounded independently of the state's size, and the
// cache, which yields.
func (m *Machine) Memory() int64 {
	return m.keys.Memory() +
		m.leases.Bytes() + m.leaseKeys.Bytes() // the other tables are small
}

// SetBudget changes External.Budget. It affects existing values at the next compaction.
func (m *Machine) SetBudget(bytes int64) { m.store.SetBudget(bytes) }

// TrimCache sets the limit of the cache of values, and evicts. Call it at each tick.
func (m *Machine) TrimCache(limit int64) { m.store.TrimCache(limit) }

// CachedBytes returns the memory that the cache of values takes.
func (v *View) CachedBytes() int64 { return v.store.CachedBytes() }

// checkMemory calls External.Fits.
func (m *Machine) checkMemory() error { return m.store.Fits(m.Memory) }
