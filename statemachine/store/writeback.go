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
func (s *Store) KeepOutside(o Outside) { s.values.Outside = o }

// Filed says whether values may go to files.
func (s *Store) Filed() bool { return s.values.mayFile() }

// AllowFiles says whether the cluster's format version allows files of values.
func (s *Store) AllowFiles(allowed bool) { s.values.filed = allowed }

func (o *outsiders) mayFile() bool { return o.filed || o.Filed }

// Unwritten is a key-value that is in memory only.
type Unwritten struct {
	KeyValue []byte
	slot     uint32
	held     *held
}

// ValuesOutside is how many bytes of key-values lie outside of the blocks, in memory or in files.
func (s *Store) ValuesOutside() int64 { return s.values.bytes }

// ValuesInMemory is how many bytes of values lie outside of the blocks and are in memory only.
func (s *Store) ValuesInMemory() int64 { return s.values.freshBytes }

// Unwritten returns the oldest key-values that are in memory only, until no more than keep bytes of
// them are left, or most bytes are found. Call Written when they are in the files; else they will be
// returned again.
func (s *Store) Unwritten(keep, most int64) (found []Unwritten) {
	return s.unwritten(keep, most, math.MaxUint64)
}

// LastValue tells the newest value outside of the blocks from those that will come later.
func (s *Store) LastValue() uint64 { return s.values.numbers }

// UnwrittenUpTo is Unwritten for all key-values that were there when LastValue returned last.
func (s *Store) UnwrittenUpTo(last uint64, most int64) []Unwritten {
	return s.unwritten(0, most, last)
}

func (s *Store) unwritten(keep, most int64, last uint64) (found []Unwritten) {
	o := &s.values
	left := o.freshBytes
	for i := 0; i < len(o.fresh) && left > keep && most > 0 && o.fresh[i].number <= last; i++ {
		h := o.still(o.fresh[i])
		if h == nil {
			continue
		}
		found = append(found, Unwritten{KeyValue: h.kv, slot: o.fresh[i].slot, held: h})
		left -= int64(len(h.kv))
		most -= int64(len(h.kv))
	}
	return found
}

var markWrittenInVain = mark.Rare("a value is not needed any more when it is in the files")

// Written takes notice of where key-values lie now. They leave the memory.
func (s *Store) Written(values []Unwritten, pieces []Piece) {
	o := &s.values
	for i, u := range values {
		if !o.holds(u.slot, u.held) {
			markWrittenInVain.Hit()
			continue
		}
		now := *u.held
		now.kv, now.piece = nil, pieces[i]
		o.replace(u.slot, u.held, &now)
	}
	o.fresh = slices.DeleteFunc(o.fresh, func(f fresh) bool { return !o.current(f) })
}

// A new version of an object often differs from the last one in a few bytes. So the older one is kept
// as its difference from the newer one: compaction removes the oldest first, and the newest is read
// most. Every so many versions one is kept whole, so that an old one is read in a few steps.
const wholeEvery = 8

// replacedMost is how many replaced key-values are noted at most between two looks. Others stay whole:
// where so many come, the processor has better things to do.
const replacedMost = 64

// succession is a key-value and the next newer one of the same key, made at revision main.
type succession struct {
	old, now fresh
	main     int64
}

// Replaced is a key-value that may be stored as the difference from the one that has taken its place.
type Replaced struct {
	succession
	files   ValueFiles
	was, by *held
}

// Replaced returns those that were replaced since the last call.
func (s *Store) Replaced() (found []Replaced) {
	o := &s.values
	for _, r := range o.replaced {
		was, by := o.still(r.old), o.still(r.now)
		if was != nil && by != nil && was.base == 0 && by.base == 0 {
			found = append(found, Replaced{r, o.Files, was, by})
		}
	}
	o.replaced = o.replaced[:0]
	return found
}

// Read returns the key-value and the one that has taken its place. It may wait for the disk. No file of
// values may be removed between Store.Replaced and this call.
func (r *Replaced) Read() (kv, newer []byte, err error) {
	if kv, err = r.was.read(r.files); err == nil {
		newer, err = r.by.read(r.files)
	}
	return kv, newer, err
}

// read returns a key-value that is no difference.
func (h *held) read(files ValueFiles) ([]byte, error) {
	if h.kv != nil {
		return h.kv, nil
	}
	return files.ReadPiece(h.piece, int(h.size), func() ([]byte, error) { return nil, errOtherValue })
}

// Differ takes notice of a key-value that is stored as a difference now.
func (s *Store) Differ(r Replaced, piece Piece) {
	o := &s.values
	if o.still(r.old) == nil {
		return
	}
	// The newer version is there, too: compaction removes the older one first.
	now := *r.was
	now.kv, now.piece, now.base, now.baseMain = nil, piece, r.now.slot, r.main
	o.replace(r.old.slot, r.was, &now)
}

// ValuesInFiles is how many bytes of the files of values are needed.
func (s *Store) ValuesInFiles() int64 { return s.values.inFiles }

// FileUse is how much of a file of values a machine needs.
type FileUse struct {
	Bytes int64
	End   int64 // of all that it ever needed there, as an offset
}

// FileUse returns how much of a file is needed.
func (s *Store) FileUse(number uint32) FileUse { return s.values.files[number] }

// Files are the numbers of those that have values of this machine, or of its views in use, in
// order.
func (s *Store) Files() []uint32 { return slices.Sorted(maps.Keys(s.values.files)) }

// Moving is a piece that is to move to another file.
type Moving struct {
	Piece
	slot uint32
	held *held
}

// Pieces returns what lies in some files. Any goroutine may call it: it looks at all values that
// lie outside.
func (s *Store) Pieces(files ...uint32) (found []Moving) {
	o := &s.values
	for slot := range uint32(o.pages.len() * valuesPerPage) {
		if h := o.at(slot).loadWith(new(held)); h != nil && slices.Contains(files, h.piece.File) {
			found = append(found, Moving{h.piece, slot, new(*h)})
		}
	}
	return found
}

// Moved takes notice of where pieces lie now.
func (s *Store) Moved(pieces []Moving, to []Piece) {
	o := &s.values
	for i, p := range pieces {
		if !o.holds(p.slot, p.held) {
			continue // it is not needed any more, or differs from another one now
		}
		now := *p.held
		now.piece = to[i]
		o.replace(p.slot, p.held, &now)
	}
}

// Unread takes notice of a piece that could not be moved, as it can't be read. Outside.Damaged is told
// of its value.
func (s *Store) Unread(p Moving, err error) {
	o := &s.values
	if o.Damaged == nil || !o.holds(p.slot, p.held) {
		return
	}
	if v := s.versionOf(p.held, p.slot); v != nil {
		o.Damaged(&ValueError{Key: bytes.Clone(v.Key()), Revision: v.Revision(), Err: err})
	}
}

// WriteError is that of Outside.Write or Outside.Fits: what was read is intact, but there is no
// room for it.
type WriteError struct{ error }

// Unwrap returns the reason.
func (e *WriteError) Unwrap() error { return e.error }

// WriteOut makes room while a machine is built: see Outside.Write. Its error is a WriteError.
func (s *Store) WriteOut() error {
	if err := s.ageOut(); err != nil {
		return err
	}
	o := &s.values
	if o.Write == nil || o.freshBytes <= o.Memory || !o.mayFile() {
		return nil
	}
	values := s.Unwritten(o.Memory/2, o.freshBytes)
	pieces, err := o.Write(values)
	switch {
	case err != nil:
		return &WriteError{err}
	case pieces == nil:
		o.Write = nil
	default:
		s.Written(values, pieces)
	}
	return nil
}
