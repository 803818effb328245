package store

import (
	"bytes"
	"maps"
	"math"
	"slices"

	"github.com/detcd/detcd/internal/mark"
)

// This file moves external values from memory to the value files, and between files. The writer
// selects the values, a lane does the I/O, and the writer records the result. Reads and writes
// continue meanwhile.

// SetExternal configures external values. Existing values stay where they are.
func (s *Store) SetExternal(config External) { s.external.External = config }

// FilesAllowed reports whether values may be written to files.
func (s *Store) FilesAllowed() bool { return s.external.canUseFiles() }

// AllowFiles sets whether the cluster's format version allows value files.
func (s *Store) AllowFiles(allowed bool) { s.external.filesAllowed = allowed }

func (ext *externalValues) canUseFiles() bool { return ext.filesAllowed || ext.FilesAllowed }

// Unwritten is an external key-value that is not in a file yet.
type Unwritten struct {
	KeyValue []byte
	slot     uint32
	location *valueLocation
}

// ExternalValues returns the bytes of all external key-values, in memory or in files.
func (s *Store) ExternalValues() int64 { return s.external.bytes }

// ValuesInMemory returns the bytes of the external key-values that are not in a file yet.
func (s *Store) ValuesInMemory() int64 { return s.external.unwrittenBytes }

// Unwritten returns the oldest unwritten key-values, until at most keepBytes remain or the result
// reaches maxBytes. Call Written once they are in a file; until then they are returned again.
func (s *Store) Unwritten(keepBytes, maxBytes int64) (found []Unwritten) {
	return s.collectUnwritten(keepBytes, maxBytes, math.MaxUint64)
}

// LastValue returns a sequence number that separates existing external values from later ones.
func (s *Store) LastValue() uint64 { return s.external.lastSeq }

// UnwrittenUpTo is like Unwritten, for all key-values that existed when LastValue returned lastSeq.
func (s *Store) UnwrittenUpTo(lastSeq uint64, maxBytes int64) []Unwritten {
	return s.collectUnwritten(0, maxBytes, lastSeq)
}

func (s *Store) collectUnwritten(keepBytes, maxBytes int64, lastSeq uint64) (found []Unwritten) {
	ext := &s.external
	remaining := ext.unwrittenBytes
	for i := 0; i < len(ext.unwritten) && remaining > keepBytes && maxBytes > 0 && ext.unwritten[i].seq <= lastSeq; i++ {
		loc := ext.lookup(ext.unwritten[i])
		if loc == nil {
			continue
		}
		found = append(found, Unwritten{KeyValue: loc.kv, slot: ext.unwritten[i].slot, location: loc})
		remaining -= int64(len(loc.kv))
		maxBytes -= int64(len(loc.kv))
	}
	return found
}

var markWrittenObsolete = mark.Rare("a value is obsolete by the time it is written to a value file")

// Written records the pieces that key-values were written to. They stay in memory only as cached
// values.
func (s *Store) Written(values []Unwritten, pieces []Extent) {
	ext := &s.external
	for i, u := range values {
		if !ext.isAt(u.slot, u.location) {
			markWrittenObsolete.Hit()
			continue
		}
		ext.cacheWritten(u.slot, u.location)
		newLoc := *u.location
		newLoc.kv = nil
		newLoc.extent = pieces[i]
		ext.replace(u.slot, u.location, &newLoc)
	}
	ext.unwritten = slices.DeleteFunc(ext.unwritten, func(id locationID) bool { return !ext.isCurrent(id) })
}

// Successive versions often differ in a few bytes. The older one is stored as a delta against the
// newer one, because compaction removes the oldest first, and the newest is read most. One version
// in fullValueInterval stays complete, which bounds the steps of a read.
const fullValueInterval = 8

// maxReplacements limits the candidates for deltas between two calls of Replaced. Further values
// stay complete, which saves CPU under load.
var maxReplacements = mark.NewThreshold("store.maxReplacements", 1, 64)

// replacement is a key-value and its successor, which was written at revision main.
type replacement struct {
	older, newer locationID
	main         int64
}

// Replaced is a superseded key-value that may be stored as a delta against its successor.
type Replaced struct {
	replacement
	files              ValueFiles
	olderLoc, newerLoc *valueLocation
}

// Replaced returns the key-values that were superseded since the last call.
func (s *Store) Replaced() (found []Replaced) {
	ext := &s.external
	for _, r := range ext.replacements {
		older, newer := ext.lookup(r.older), ext.lookup(r.newer)
		if older != nil && newer != nil && older.baseSlot == 0 && newer.baseSlot == 0 {
			found = append(found, Replaced{r, ext.Files, older, newer})
		}
	}
	ext.replacements = ext.replacements[:0]
	return found
}

// Read returns the key-value and its successor. It may wait for the disk. No value file may be
// removed between Store.Replaced and this call.
func (r *Replaced) Read() (kv, newer []byte, err error) {
	if kv, err = r.olderLoc.read(r.files); err == nil {
		newer, err = r.newerLoc.read(r.files)
	}
	return kv, newer, err
}

// read returns a key-value that is not a delta.
func (loc *valueLocation) read(files ValueFiles) ([]byte, error) {
	if loc.kv != nil {
		return loc.kv, nil
	}
	return files.ReadExtent(loc.extent, int(loc.size), noBase)
}

// MarkDelta records that a key-value is now stored as a delta.
func (s *Store) MarkDelta(r Replaced, piece Extent) {
	ext := &s.external
	if ext.lookup(r.older) == nil {
		return
	}
	// The newer version exists too, as compaction removes the older one first.
	newLoc := *r.olderLoc
	newLoc.kv = nil
	newLoc.extent = piece
	newLoc.baseSlot = r.newer.slot
	newLoc.baseMain = r.main
	ext.replace(r.older.slot, r.olderLoc, &newLoc)
}

// ValuesInFiles returns the live bytes of all value files.
func (s *Store) ValuesInFiles() int64 { return s.external.fileBytes }

// FileUse describes the live part of a value file.
type FileUse struct {
	Bytes int64
	End   int64 // the highest end offset of any piece so far
}

// FileUse returns the live part of a file.
func (s *Store) FileUse(file uint32) FileUse { return s.external.files[file] }

// Files returns the sorted numbers of the files that the store or its views in use reference.
func (s *Store) Files() []uint32 { return slices.Sorted(maps.Keys(s.external.files)) }

// Moving is a piece to move to another file.
type Moving struct {
	Extent
	slot     uint32
	location *valueLocation
}

// Extents returns the live pieces of some files. It visits all external values. Any goroutine may
// call it.
func (s *Store) Extents(files ...uint32) (found []Moving) {
	ext := &s.external
	for slot := range uint32(ext.pages.len() * slotsPerPage) {
		if loc := ext.slot(slot).loadInto(new(valueLocation)); loc != nil && slices.Contains(files, loc.extent.File) {
			found = append(found, Moving{loc.extent, slot, new(*loc)})
		}
	}
	return found
}

// Moved records the new locations of pieces.
func (s *Store) Moved(pieces []Moving, to []Extent) {
	ext := &s.external
	for i, p := range pieces {
		if !ext.isAt(p.slot, p.location) {
			continue // its location has changed, as by a compaction, a delta or a repair
		}
		newLoc := *p.location
		newLoc.extent = to[i]
		ext.replace(p.slot, p.location, &newLoc)
	}
}

// ReportUnreadable reports to External.Damaged a piece that could not be read for a move.
func (s *Store) ReportUnreadable(p Moving, err error) {
	ext := &s.external
	if ext.Damaged == nil || !ext.isAt(p.slot, p.location) {
		return
	}
	if v := s.versionOf(p.location, p.slot); v != nil {
		ext.Damaged(&ValueError{Key: bytes.Clone(v.Key()), Revision: v.Revision(), Err: err})
	}
}

// WriteError wraps an error of External.Write or External.Fits: the input is intact, but could not
// be stored.
type WriteError struct{ error }

// Unwrap returns the cause.
func (e *WriteError) Unwrap() error { return e.error }

// WriteOut frees memory by calling External.WriteAging and External.Write. Its error is a
// WriteError.
func (s *Store) WriteOut() error {
	if err := s.writeOutAging(); err != nil {
		return err
	}
	ext := &s.external
	if ext.Write == nil || ext.unwrittenBytes <= ext.Memory || !ext.canUseFiles() {
		return nil
	}
	values := s.Unwritten(ext.Memory/2, ext.unwrittenBytes)
	pieces, err := ext.Write(values)
	switch {
	case err != nil:
		return &WriteError{err}
	case pieces == nil:
		ext.Write = nil
	default:
		s.Written(values, pieces)
	}
	return nil
}
