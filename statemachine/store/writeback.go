package store

import (
	"bytes"
	"maps"
	"math"
	"slices"

	"github.com/detcd/detcd/mark"
)

// What follows moves values that lie outside of the blocks from the memory to the files of values,
// and there from one file to another. A lane does the work. The machine says what there is to do, and
// takes notice of what was done. Meanwhile it goes on, and readers read.

// KeepOutside says where values lie from now on. Those that are there already stay as they are.
func (s *Store) KeepOutside(config Outside) { s.external.Outside = config }

// Filed says whether values may go to files.
func (s *Store) Filed() bool { return s.external.canUseFiles() }

// AllowFiles says whether the cluster's format version allows files of values.
func (s *Store) AllowFiles(allowed bool) { s.external.filesAllowed = allowed }

func (ext *externalValues) canUseFiles() bool { return ext.filesAllowed || ext.Filed }

// Unwritten is a key-value that is in memory only.
type Unwritten struct {
	KeyValue []byte
	slot     uint32
	location *valueLocation
}

// ValuesOutside is how many bytes of key-values lie outside of the blocks, in memory or in files.
func (s *Store) ValuesOutside() int64 { return s.external.bytes }

// ValuesInMemory is how many bytes of values lie outside of the blocks and are in memory only.
func (s *Store) ValuesInMemory() int64 { return s.external.unwrittenBytes }

// Unwritten returns the oldest key-values that are in memory only, until no more than keep bytes of
// them are left, or most bytes are found. Call Written when they are in the files; else they will be
// returned again.
func (s *Store) Unwritten(keepBytes, maxBytes int64) (found []Unwritten) {
	return s.collectUnwritten(keepBytes, maxBytes, math.MaxUint64)
}

// LastValue tells the newest value outside of the blocks from those that will come later.
func (s *Store) LastValue() uint64 { return s.external.lastSeq }

// UnwrittenUpTo is Unwritten for all key-values that were there when LastValue returned last.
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

var markWrittenObsolete = mark.Rare("a value is not needed any more when it is in the files")

// Written takes notice of where key-values lie now. They leave the memory.
func (s *Store) Written(values []Unwritten, pieces []Piece) {
	ext := &s.external
	for i, u := range values {
		if !ext.isAt(u.slot, u.location) {
			markWrittenObsolete.Hit()
			continue
		}
		newLoc := *u.location
		newLoc.kv, newLoc.piece = nil, pieces[i]
		ext.replace(u.slot, u.location, &newLoc)
	}
	ext.unwritten = slices.DeleteFunc(ext.unwritten, func(id locationID) bool { return !ext.isCurrent(id) })
}

// A new version of an object often differs from the last one in a few bytes. So the older one is kept
// as its difference from the newer one: compaction removes the oldest first, and the newest is read
// most. Every so many versions one is kept whole, so that an old one is read in a few steps.
const fullValueInterval = 8

// maxReplacements is how many replaced key-values are noted at most between two looks. Others stay whole:
// where so many come, the processor has better things to do.
const maxReplacements = 64

// replacement is a key-value and the next newer one of the same key, made at revision main.
type replacement struct {
	older, newer locationID
	main         int64
}

// Replaced is a key-value that may be stored as the difference from the one that has taken its place.
type Replaced struct {
	replacement
	files              ValueFiles
	olderLoc, newerLoc *valueLocation
}

// Replaced returns those that were replaced since the last call.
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

// Read returns the key-value and the one that has taken its place. It may wait for the disk. No file of
// values may be removed between Store.Replaced and this call.
func (r *Replaced) Read() (kv, newer []byte, err error) {
	if kv, err = r.olderLoc.read(r.files); err == nil {
		newer, err = r.newerLoc.read(r.files)
	}
	return kv, newer, err
}

// read returns a key-value that is no difference.
func (loc *valueLocation) read(files ValueFiles) ([]byte, error) {
	if loc.kv != nil {
		return loc.kv, nil
	}
	return files.ReadPiece(loc.piece, int(loc.size), func() ([]byte, error) { return nil, errValueMismatch })
}

// Differ takes notice of a key-value that is stored as a difference now.
func (s *Store) Differ(r Replaced, piece Piece) {
	ext := &s.external
	if ext.lookup(r.older) == nil {
		return
	}
	// The newer version is there, too: compaction removes the older one first.
	newLoc := *r.olderLoc
	newLoc.kv, newLoc.piece, newLoc.baseSlot, newLoc.baseMain = nil, piece, r.newer.slot, r.main
	ext.replace(r.older.slot, r.olderLoc, &newLoc)
}

// ValuesInFiles is how many bytes of the files of values are needed.
func (s *Store) ValuesInFiles() int64 { return s.external.fileBytes }

// FileUse is how much of a file of values a machine needs.
type FileUse struct {
	Bytes int64
	End   int64 // of all that it ever needed there, as an offset
}

// FileUse returns how much of a file is needed.
func (s *Store) FileUse(file uint32) FileUse { return s.external.files[file] }

// Files are the numbers of those that have values of this machine, or of its views in use, in
// order.
func (s *Store) Files() []uint32 { return slices.Sorted(maps.Keys(s.external.files)) }

// Moving is a piece that is to move to another file.
type Moving struct {
	Piece
	slot     uint32
	location *valueLocation
}

// Pieces returns what lies in some files. Any goroutine may call it: it looks at all values that
// lie outside.
func (s *Store) Pieces(files ...uint32) (found []Moving) {
	ext := &s.external
	for slot := range uint32(ext.pages.len() * slotsPerPage) {
		if loc := ext.slot(slot).loadInto(new(valueLocation)); loc != nil && slices.Contains(files, loc.piece.File) {
			found = append(found, Moving{loc.piece, slot, new(*loc)})
		}
	}
	return found
}

// Moved takes notice of where pieces lie now.
func (s *Store) Moved(pieces []Moving, to []Piece) {
	ext := &s.external
	for i, p := range pieces {
		if !ext.isAt(p.slot, p.location) {
			continue // it is not needed any more, or differs from another one now
		}
		newLoc := *p.location
		newLoc.piece = to[i]
		ext.replace(p.slot, p.location, &newLoc)
	}
}

// Unread takes notice of a piece that could not be moved, as it can't be read. Outside.Damaged is told
// of its value.
func (s *Store) Unread(p Moving, err error) {
	ext := &s.external
	if ext.Damaged == nil || !ext.isAt(p.slot, p.location) {
		return
	}
	if v := s.versionOf(p.location, p.slot); v != nil {
		ext.Damaged(&ValueError{Key: bytes.Clone(v.Key()), Revision: v.Revision(), Err: err})
	}
}

// WriteError is that of Outside.Write or Outside.Fits: what was read is intact, but there is no
// room for it.
type WriteError struct{ error }

// Unwrap returns the reason.
func (e *WriteError) Unwrap() error { return e.error }

// WriteOut makes room while a machine is built: see Outside.Write. Its error is a WriteError.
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
