package store

import (
	"hash/crc32"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
)

// Large values lie outside of the blocks. In its block, a version then has the key-value without
// its value, and behind that an outline of the whole. The key-value itself is in memory of its own
// while it is new. Later it is only in the files of values, and whoever reads it waits for the disk.

// Outside says which values a machine keeps outside of the blocks, and where. The zero Outside keeps
// all of them inside. It is a matter of each member: no member can tell how another one keeps its
// values.
type Outside struct {
	// From is the size in bytes from which on a value lies outside; 0: none does.
	From int
	// Budget is how many bytes the blocks may take. As long as they take more, values of SmallFrom bytes
	// lie outside, too. 0: there is no bound.
	Budget    int64
	SmallFrom int
	// AgingFrom is the size in bytes from which on a value in the blocks may leave them once it is
	// replaced (see Store.Aging); 0: none does.
	AgingFrom int
	// Files has those values that are not in memory.
	Files ValueFiles
	// Filed says that values may go to the files whatever the cluster's format version is.
	Filed bool
	// Damaged is told of each value that can't be read. Whoever reads calls it, in any goroutine. Nil:
	// nobody is told.
	Damaged func(*ValueError)
	// Write writes key-values to the files while a machine is built, as soon as more than Memory
	// bytes of them are in memory. Nil: they stay in memory. Where it returns neither pieces nor an
	// error, they stay, too, and so do later ones.
	Write  func(values []Unwritten) ([]Piece, error)
	Memory int64
	// WriteAging does so with replaced values, as soon as the aging blocks take more than History
	// bytes.
	WriteAging func(*Aging) ([]Piece, error)
	History    int64
	// BuildDeltas makes Store.Replaced report versions while a machine is built, too.
	BuildDeltas bool
	// Fits, unless nil, is told Machine.Memory again and again while a machine is built. Its error
	// ends that.
	Fits func(bytes int64) error
}

// valueHandle is what a version has of a key-value that lies outside.
type valueHandle struct {
	hash uint64 // its share of the state hash
	size uint32 // in bytes
	crc  uint32 // CRC-32C
	slot uint32 // where Store.values says where it is
	_    uint32
}

// handleOf is the outline of a key-value, without a slot.
func handleOf(kv []byte) valueHandle {
	crc := crc32.Checksum(kv, castagnoli)
	return valueHandle{hash: xxhash.Sum64(kv), size: uint32(len(kv)), crc: crc}
}

// valueLocation is where a key-value lies. It never changes: where that changes, another one takes its place.
type valueLocation struct {
	kv    []byte // nil: it is only in the files
	piece Piece  // zero: it is only in memory
	size  uint32 // of the key-value, in bytes
	// chain and main lead to the version that has it: see Store.versionOf.
	chain uint32
	main  int64
	// baseSlot is the slot of the next newer version of the key, where the piece is the difference from
	// that one, and baseMain the revision that made it.
	baseSlot uint32
	baseMain int64
	// seq tells it from others that had the same slot.
	seq uint64
}

// externalValues are the key-values of a store that lie outside.
type externalValues struct {
	Outside
	pages atomicArray[slotPage]
	used  atomic.Bool // a key's newest version has lain outside

	// What follows is the machine's alone.
	filesAllowed bool     // the cluster's format version allows files
	freeSlots    []uint32 // slots that can be given out again
	lastSeq      uint64   // of held, given out so far
	// nextSlot and nextShortSlot are given out next, unless a page would begin with them.
	nextSlot, nextShortSlot uint32
	freePages               []uint32 // numbers that can be given out again
	shortRecordPages        int      // how many pages have briefs
	pointerPages            int      // how many pages have pointers
	recordPages             int      // how many pages have records
	pointerCount            int      // how many slots point to a held
	// unwritten are the key-values that are not in the files yet, oldest first, and others that were.
	// There are unwrittenCount of them, with unwrittenBytes.
	unwritten      []locationID
	unwrittenCount int
	unwrittenBytes int64
	files          map[uint32]FileUse // those of which something is needed
	fileBytes      int64              // bytes that are needed of all files
	bytes          int64              // of all key-values that lie outside
	// fileOnly counts those that are in the files only.
	fileOnly int
	// lastReferencedFile is the highest number of a file that the snapshot names of which the store was built.
	lastReferencedFile uint32
	// replacements are the last key-values that got a newer version: see Replaced.
	replacements []replacement
}

// locationID names a key-value. It keeps no memory: the key-value may be gone when its turn comes.
type locationID struct {
	slot uint32
	seq  uint64
}

// add takes a new key-value and returns its slot.
func (ext *externalValues) add(loc valueLocation) uint32 {
	if slot := ext.addShortRecord(&loc); slot != 0 {
		ext.bytes += int64(loc.size)
		ext.fileOnly++
		ext.addFileUse(loc.piece, 1)
		return slot
	}
	slot := ext.newSlot()
	ext.register(slot, new(loc))
	return slot
}

// register says where the key-value of a slot lies from now on.
func (ext *externalValues) register(slot uint32, loc *valueLocation) {
	ext.lastSeq++
	loc.seq = ext.lastSeq
	ext.bytes += int64(loc.size)
	if loc.kv == nil {
		ext.fileOnly++
	}
	ext.store(slot, loc)
	if loc.piece != (Piece{}) {
		ext.addFileUse(loc.piece, 1)
		return
	}
	if len(ext.unwritten) > 2*ext.unwrittenCount+64 {
		ext.unwritten = slices.DeleteFunc(ext.unwritten, func(id locationID) bool { return !ext.isCurrent(id) })
	}
	ext.unwritten = append(ext.unwritten, locationID{slot, loc.seq})
	ext.unwrittenCount++
	ext.unwrittenBytes += int64(len(loc.kv))
}

// lookup returns what f names, if that is where its key-value still lies.
func (ext *externalValues) lookup(id locationID) *valueLocation {
	if loc := ext.slot(id.slot).Load(); loc != nil && loc.seq == id.seq {
		return loc
	}
	return nil
}

// isCurrent reports whether still would return a held.
func (ext *externalValues) isCurrent(id locationID) bool {
	loc := ext.slot(id.slot).loadInto(new(valueLocation))
	return loc != nil && loc.seq == id.seq
}

// unregister forgets what a slot has held.
func (ext *externalValues) unregister(loc *valueLocation) {
	ext.bytes -= int64(loc.size)
	if loc.kv == nil {
		ext.fileOnly--
	}
	if loc.piece != (Piece{}) {
		ext.addFileUse(loc.piece, -1)
		return
	}
	ext.unwrittenCount--
	ext.unwrittenBytes -= int64(len(loc.kv))
}

// addFileUse counts how much of a file is needed.
func (ext *externalValues) addFileUse(p Piece, sign int64) {
	if ext.files == nil {
		ext.files = map[uint32]FileUse{}
	}
	u := ext.files[p.File]
	u.Bytes += sign * int64(p.Bytes)
	ext.fileBytes += sign * int64(p.Bytes)
	u.End = max(u.End, p.Offset+int64(p.Bytes))
	if ext.files[p.File] = u; u.Bytes == 0 {
		delete(ext.files, p.File)
	}
}

// replace has a slot hold something else.
func (ext *externalValues) replace(slot uint32, oldLoc, newLoc *valueLocation) {
	ext.unregister(oldLoc)
	ext.register(slot, newLoc)
}

// release gives back a slot to which nothing leads any more.
func (ext *externalValues) release(slot uint32) {
	ext.unregister(ext.slot(slot).loadInto(new(valueLocation)))
	ext.free(slot)
}

var (
	markReadFromFile    = mark.New("a value is read back from the files of values")
	markMovedDuringRead = mark.Staged("a value has moved while it was being read back")
)

// Whole returns a version's key-value, from wherever it lies. It may wait for the disk.
func (s *Store) Whole(v *Version) ([]byte, error) {
	if handle := v.handle(); handle != nil {
		return s.loadExternal(handle, v.Key(), v.Revision())
	}
	return v.KV(), nil
}

// loadExternal returns the key-value that an outline is of.
func (s *Store) loadExternal(handle *valueHandle, key []byte, rev Revision) ([]byte, error) {
	if kv := s.external.slot(handle.slot).resident(); kv != nil {
		return kv, nil
	}
	markReadFromFile.Hit()
	kv, err := s.external.read(handle.slot)
	if err == nil && crc32.Checksum(kv, castagnoli) != handle.crc {
		err = errValueMismatch
	}
	if err != nil {
		return nil, s.reportUnreadable(key, rev, err)
	}
	return kv, nil
}

// read returns what a slot holds.
func (ext *externalValues) read(slot uint32) ([]byte, error) {
	if kv := ext.slot(slot).resident(); kv != nil {
		return kv, nil
	}
	return ext.readWith(ext.Files.ReadPiece, slot)
}

// pieceReader is ValueFiles.ReadPiece, or PackedFiles.ReadPacked.
type pieceReader func(p Piece, size int, base func() ([]byte, error)) ([]byte, error)

// readWith is read by another way to the files.
func (ext *externalValues) readWith(readPiece pieceReader, slot uint32) ([]byte, error) {
	for {
		loc := ext.slot(slot).Load()
		if loc.kv != nil {
			return loc.kv, nil
		}
		base := func() ([]byte, error) {
			if loc.baseSlot == 0 {
				return nil, errValueMismatch
			}
			return ext.read(loc.baseSlot)
		}
		kv, err := readPiece(loc.piece, int(loc.size), base)
		if err == nil || ext.isAt(slot, loc) {
			return kv, err
		}
		markMovedDuringRead.Hit()
	}
}

// storeVersion stores a key-value. Nothing leads there yet. kv is its encoded form where that is at hand.
// A base lies outside, however small it is.
func (s *Store) storeVersion(chain uint32, sub int32, signature Signature, fields *KeyValue, kv []byte, isDeltaBase bool) (versionPtr, *Version) {
	layout := s.nextLayout(chain, sub, signature)
	if isDeltaBase || s.shouldExternalize(len(fields.Value)) {
		return s.storeExternal(chain, layout, fields, kv)
	}
	return s.storeInline(layout, fields, kv)
}

func (s *Store) storeInline(layout versionLayout, fields *KeyValue, kv []byte) (versionPtr, *Version) {
	p, v := s.allocate(fields.Size(), layout)
	if kv != nil {
		copy(v.KV(), kv)
	} else {
		fields.Append(v.KV()[:0])
	}
	if ext := &s.external; ext.Budget > 0 && len(fields.Value) >= ext.SmallFrom {
		s.blockStates[p.block()].hasMovableValues = true
	}
	return p, v
}

func (s *Store) storeExternal(chain uint32, layout versionLayout, fields *KeyValue, kv []byte) (versionPtr, *Version) {
	whole := append(make([]byte, 0, fields.Size()), kv...)
	if kv == nil {
		whole = fields.Append(whole)
	}
	handle := handleOf(whole)
	return s.storeHandle(layout, fields, handle, valueLocation{kv: whole, size: handle.size, chain: chain, main: fields.Mod})
}

var markOverBudget = mark.New("a small value leaves the blocks, as these take more memory than they may")

// shouldExternalize says whether a value of so many bytes is to lie outside.
func (s *Store) shouldExternalize(valueSize int) bool {
	ext := &s.external
	if ext.From == 0 || valueSize < ext.From && (valueSize < ext.SmallFrom || !s.overBudget()) {
		return false
	}
	markOverBudget.HitIf(valueSize < ext.From)
	return true
}

// overBudget says whether the blocks take more memory than they may.
func (s *Store) overBudget() bool {
	ext := &s.external
	return ext.canUseFiles() && ext.From > 0 && ext.Budget > 0 && int64(s.totalWords)*8 > ext.Budget
}

// storeHandle stores the outline of a key-value, and where that lies.
func (s *Store) storeHandle(layout versionLayout, fields *KeyValue, handle valueHandle, loc valueLocation) (versionPtr, *Version) {
	stripped := *fields
	stripped.Value = nil
	layout.external = true
	p, v := s.allocate(stripped.Size(), layout)
	stripped.Append(v.KV()[:0])
	handle.slot = s.external.add(loc)
	if !s.external.used.Load() {
		s.external.used.Store(true)
	}
	*v.handle() = handle
	return p, v
}

// recordReplacement notes that v, made at revision main, takes the place of the newest version of a chain.
func (s *Store) recordReplacement(chain uint32, v *Version, main int64) {
	handle := v.handle()
	if handle == nil || len(s.external.replacements) == maxReplacements {
		return // as of most puts
	}
	prev := s.Newest(chain)
	if prev == nil || prev.handle() == nil || prev.Fields().Number%fullValueInterval == 0 {
		return
	}
	prevSlot := prev.handle().slot
	s.external.replacements = append(s.external.replacements, replacement{
		older: locationID{prevSlot, s.external.slot(prevSlot).Load().seq}, newer: locationID{handle.slot, s.external.slot(handle.slot).Load().seq}, main: main,
	})
}

// Size is the size of a version's key-value in bytes, wherever it lies.
func (v *Version) Size() int {
	if handle := v.handle(); handle != nil {
		return int(handle.size)
	}
	return v.kvSize()
}

// InMemory says whether a version can be read without waiting.
func (s *Store) InMemory(v *Version) bool {
	handle := v.handle()
	return handle == nil || s.external.slot(handle.slot).resident() != nil
}

// LoadedBytes returns the memory that Whole, or LoadPacked if packed is set, allocates for v.
func (s *Store) LoadedBytes(v *Version, packed bool) int {
	handle := v.handle()
	if handle == nil {
		return 0
	}
	switch loc := s.external.slot(handle.slot).Load(); {
	case loc.kv != nil:
		return 0
	case packed && loc.baseSlot == 0:
		return int(min(loc.piece.Bytes, loc.size))
	}
	return v.Size()
}

// AllInMemory says whether every version is InMemory.
func (s *Store) AllInMemory() bool { return s.external.fileOnly == 0 }

// HasLarge says whether the newest version of some key has ever been Outside. Any goroutine may
// call it.
func (s *Store) HasLarge() bool { return s.external.used.Load() }
