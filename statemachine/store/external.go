package store

import (
	"hash/crc32"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
)

// Large values are external: the block holds the key-value without its value, followed by a handle.
// The complete key-value starts in its own allocation, and later moves to a value file. Reading it
// then waits for the disk.

// External configures external values: which values are stored outside the blocks, and where. The
// zero value keeps all values inline. The setting is local, and other members cannot observe it.
type External struct {
	// From is the minimum size in bytes of an external value; 0 means that none is external.
	From int
	// Budget limits the bytes of the blocks; 0 means no limit. While it is exceeded, values of at
	// least SmallFrom bytes are external too.
	Budget    int64
	SmallFrom int
	// AgingFrom is the minimum size in bytes of a superseded inline value that may age out of
	// memory (see Store.Aging); 0 means that none does.
	AgingFrom int
	// Files holds the values that are not in memory.
	Files ValueFiles
	// FilesAllowed allows value files regardless of the cluster's format version.
	FilesAllowed bool
	// Damaged, if not nil, is called for each unreadable value, on the reader's goroutine.
	Damaged func(*ValueError)
	// Write, if not nil, writes key-values to the files whenever more than Memory bytes are
	// unwritten during a restore, an import or Machine.Shrink. If it returns neither pieces nor an
	// error, these and all later values stay in memory.
	Write  func(values []Unwritten) ([]Extent, error)
	Memory int64
	// WriteAging is like Write for superseded values, when the aging blocks exceed History bytes.
	WriteAging func(*Aging) ([]Extent, error)
	History    int64
	// BuildDeltas makes Store.Replaced also report versions during a restore or import.
	BuildDeltas bool
	// Fits, if not nil, is called repeatedly with Machine.Memory during a restore, an import or
	// Machine.Shrink. An error aborts the operation.
	Fits func(bytes int64) error
}

// valueHandle describes an external key-value. It is stored in the version.
type valueHandle struct {
	hash uint64 // its contribution to the state hash
	size uint32 // in bytes
	crc  uint32 // CRC-32C
	slot uint32 // in Store.external
	_    uint32
}

// handleOf returns the handle of a key-value, without a slot.
func handleOf(kv []byte) valueHandle {
	crc := crc32.Checksum(kv, castagnoli)
	return valueHandle{hash: xxhash.Sum64(kv), size: uint32(len(kv)), crc: crc}
}

// valueLocation is the location of an external key-value. It is immutable: a move replaces it.
type valueLocation struct {
	kv     []byte // nil if only in a file
	extent Extent // zero if only in memory
	size   uint32 // of the key-value, in bytes
	crc    uint32 // of kv, as in its handle
	// chain and main identify the version; see Store.versionOf.
	chain uint32
	main  int64
	// If the piece is a delta, baseSlot and baseMain are the slot and revision of its base, the
	// key's next newer version.
	baseSlot uint32
	baseMain int64
	// seq distinguishes successive locations in one slot.
	seq uint64
}

// externalValues tracks the external key-values of a store.
type externalValues struct {
	External
	pages    atomicArray[slotPage]
	hasLarge atomic.Bool // some key's newest version has been external
	cache    valueCache

	// Only the writer uses the remaining fields.
	filesAllowed bool // by the cluster's format version
	freeSlots    []uint32
	lastSeq      uint64 // the last valueLocation.seq assigned
	// nextSlot and nextShortSlot are allocated next, unless they are at a page boundary.
	nextSlot, nextShortSlot uint32
	freePages               []uint32
	shortRecordPages        int // pages with short records
	pointerPages            int // pages with pointers
	recordPages             int // pages with records
	pointerCount            int // slots that point to a valueLocation
	// unwritten lists the key-values that are not in a file yet, oldest first. It may have stale
	// elements, which unwrittenCount and unwrittenBytes exclude.
	unwritten      []locationID
	unwrittenCount int
	unwrittenBytes int64
	files          map[uint32]FileUse // files with live values
	fileBytes      int64              // live bytes in all files
	bytes          int64              // of all external key-values
	// fileOnly counts the key-values that are not in memory.
	fileOnly int
	// lastReferencedFile is the highest file number in the restored snapshot.
	lastReferencedFile uint32
	// replacements are the recently superseded key-values; see Store.Replaced.
	replacements []replacement
}

// locationID is a weak reference to a valueLocation: it keeps no key-value alive.
type locationID struct {
	slot uint32
	seq  uint64
}

// add registers a new key-value, and returns its slot.
func (ext *externalValues) add(loc valueLocation) uint32 {
	if slot := ext.addShortRecord(&loc); slot != 0 {
		ext.bytes += int64(loc.size)
		ext.fileOnly++
		ext.addFileUse(loc.extent, 1)
		return slot
	}
	slot := ext.newSlot()
	ext.register(slot, new(loc))
	return slot
}

// register sets a slot's location, and adds it to the accounting.
func (ext *externalValues) register(slot uint32, loc *valueLocation) {
	ext.lastSeq++
	loc.seq = ext.lastSeq
	ext.bytes += int64(loc.size)
	if loc.kv == nil {
		ext.fileOnly++
	}
	ext.store(slot, loc)
	if loc.extent != (Extent{}) {
		ext.addFileUse(loc.extent, 1)
		return
	}
	if len(ext.unwritten) > 2*ext.unwrittenCount+64 {
		ext.unwritten = slices.DeleteFunc(ext.unwritten, func(id locationID) bool { return !ext.isCurrent(id) })
	}
	ext.unwritten = append(ext.unwritten, locationID{slot, loc.seq})
	ext.unwrittenCount++
	ext.unwrittenBytes += int64(len(loc.kv))
}

// lookup returns the location that id identifies, or nil if it was replaced or freed.
func (ext *externalValues) lookup(id locationID) *valueLocation {
	if loc := ext.slot(id.slot).Load(); loc != nil && loc.seq == id.seq {
		return loc
	}
	return nil
}

// isCurrent reports whether lookup would return a location.
func (ext *externalValues) isCurrent(id locationID) bool {
	loc := ext.slot(id.slot).loadInto(new(valueLocation))
	return loc != nil && loc.seq == id.seq
}

// unregister removes a location from the accounting.
func (ext *externalValues) unregister(loc *valueLocation) {
	ext.bytes -= int64(loc.size)
	if loc.kv == nil {
		ext.fileOnly--
	}
	if loc.extent != (Extent{}) {
		ext.addFileUse(loc.extent, -1)
		return
	}
	ext.unwrittenCount--
	ext.unwrittenBytes -= int64(len(loc.kv))
}

// addFileUse adds a piece to its file's live bytes, or subtracts it if sign is -1.
func (ext *externalValues) addFileUse(p Extent, sign int64) {
	if ext.files == nil {
		ext.files = map[uint32]FileUse{}
	}
	u := ext.files[p.File]
	u.Bytes += sign * int64(p.Bytes)
	ext.fileBytes += sign * int64(p.Bytes)
	u.End = max(u.End, p.Offset+int64(p.Bytes))
	ext.files[p.File] = u
	if u.Bytes == 0 {
		delete(ext.files, p.File)
	}
}

// replace changes a slot's location.
func (ext *externalValues) replace(slot uint32, oldLoc, newLoc *valueLocation) {
	ext.unregister(oldLoc)
	ext.register(slot, newLoc)
}

// release frees an unreachable slot.
func (ext *externalValues) release(slot uint32) {
	ext.unregister(ext.slot(slot).loadInto(new(valueLocation)))
	ext.free(slot)
}

var (
	markReadFromFile    = mark.New("a value is read from a value file")
	markMovedDuringRead = mark.Staged("a value moves while it is being read from a value file")
)

// Whole returns a version's complete key-value, which must not be changed. It may wait for the
// disk. It counts as a use of the value: a pass over the whole store calls WholeOf instead.
func (s *Store) Whole(v *Version) ([]byte, error) { return s.load(v.Change(), fillCache) }

// Verify reads a version's key-value from its file, even if it is cached. Its error is a
// ValueError.
func (s *Store) Verify(v *Version) error {
	_, err := s.load(v.Change(), bypassCache)
	return err
}

// load returns a change's key-value. It verifies the checksum of one read from a file.
func (s *Store) load(c Change, mode cacheMode) ([]byte, error) {
	ext := &s.external
	if c.handle == nil {
		return c.KV, nil
	}
	if kv := ext.inMemory(c.handle, mode); kv != nil {
		return kv, nil
	}
	markReadFromFile.Hit()
	kv, err := ext.readWith(ext.Files.ReadExtent, c.handle.slot, mode)
	if err = s.verify(c, kv, err); err != nil {
		return nil, err
	}
	if mode == fillCache {
		ext.addToCache(c.handle.slot, kv, c.handle.crc, true)
	}
	return kv, nil
}

// verify returns a ValueError if the read failed with err, or kv does not match c's checksum.
func (s *Store) verify(c Change, kv []byte, err error) error {
	if err == nil && crc32.Checksum(kv, castagnoli) != c.handle.crc {
		err = errValueMismatch
	}
	if err != nil {
		fields := ReadKeyValue(c.KV)
		return s.reportUnreadable(fields.Key, Revision{fields.Mod, int64(c.Sub)}, err)
	}
	return nil
}

var markBaseCached = mark.Rare("the base of a delta is found in the cache")

// readBase returns the key-value that the delta at loc is based on. The delta has its checksum.
func (ext *externalValues) readBase(loc *valueLocation, mode cacheMode) ([]byte, error) {
	if loc.baseSlot == 0 {
		return nil, errValueMismatch
	}
	ref := ext.slot(loc.baseSlot)
	if kv := ref.resident(); kv != nil {
		return kv, nil
	}
	if c := ref.cached(mode); c != nil {
		markBaseCached.Hit()
		return c.kv, nil
	}
	kv, err := ext.readWith(ext.Files.ReadExtent, loc.baseSlot, mode)
	if err == nil && mode == fillCache && ext.cache.hasSpace(len(kv)) {
		ext.addToCache(loc.baseSlot, kv, crc32.Checksum(kv, castagnoli), true)
	}
	return kv, err
}

// noBase is the base of a piece that is no delta.
func noBase() ([]byte, error) { return nil, errValueMismatch }

// extentReader is ValueFiles.ReadExtent, or ValueFiles.ReadPacked.
type extentReader func(p Extent, size int, base func() ([]byte, error)) ([]byte, error)

// readWith reads a slot's piece. It retries if the value moves during a failed read.
func (ext *externalValues) readWith(
	readPiece extentReader, slot uint32, mode cacheMode,
) ([]byte, error) {
	for {
		loc := ext.slot(slot).Load()
		if loc.kv != nil {
			return loc.kv, nil
		}
		base := noBase // most pieces are no deltas, and need no closure
		if loc.baseSlot != 0 {
			base = func() ([]byte, error) { return ext.readBase(loc, mode) }
		}
		kv, err := readPiece(loc.extent, int(loc.size), base)
		if err == nil || ext.isAt(slot, loc) {
			return kv, err
		}
		markMovedDuringRead.Hit()
	}
}

// storeVersion stores a version that is not linked yet. kv is the encoding of fields, or nil. The
// base of a delta is always external.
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
	return s.storeHandle(layout, fields, handle, valueLocation{
		kv: whole, size: handle.size, crc: handle.crc, chain: chain, main: fields.Mod,
	})
}

var markOverBudget = mark.New("a small value becomes external, as the blocks exceed their budget")

// shouldExternalize reports whether a value of this size belongs outside the blocks.
func (s *Store) shouldExternalize(valueSize int) bool {
	ext := &s.external
	if ext.From == 0 || valueSize < ext.From && (valueSize < ext.SmallFrom || !s.overBudget()) {
		return false
	}
	markOverBudget.HitIf(valueSize < ext.From)
	return true
}

// overBudget reports whether the blocks exceed External.Budget, and values can move to files.
func (s *Store) overBudget() bool {
	ext := &s.external
	return ext.canUseFiles() && ext.From > 0 && ext.Budget > 0 && int64(s.totalWords)*8 > ext.Budget
}

// storeHandle stores a version without its value, and registers the value's location.
func (s *Store) storeHandle(layout versionLayout, fields *KeyValue, handle valueHandle, loc valueLocation) (versionPtr, *Version) {
	stripped := *fields
	stripped.Value = nil
	layout.external = true
	p, v := s.allocate(stripped.Size(), layout)
	stripped.Append(v.KV()[:0])
	handle.slot = s.external.add(loc)
	if !s.external.hasLarge.Load() {
		s.external.hasLarge.Store(true)
	}
	*v.handle() = handle
	return p, v
}

// recordReplacement records that v, at revision main, supersedes a chain's newest version.
func (s *Store) recordReplacement(chain uint32, v *Version, main int64) {
	handle := v.handle()
	if handle == nil || len(s.external.replacements) == maxReplacements.Get() {
		return // the common case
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

// Size returns the size in bytes of the complete key-value.
func (v *Version) Size() int {
	if handle := v.handle(); handle != nil {
		return int(handle.size)
	}
	return v.kvSize()
}

// InMemory reports whether a version can be read without disk I/O. Only the writer can rely on
// that: it may evict the value while another goroutine reads.
func (s *Store) InMemory(v *Version) bool { return s.Cached(v) != nil }

// LoadedBytes returns the memory that Whole, or LoadPacked if packed is set, allocates for v. It
// ignores the cache, which may drop the value while a slow client still needs it.
func (s *Store) LoadedBytes(v *Version, packed bool) int {
	handle := v.handle()
	if handle == nil {
		return 0
	}
	switch loc := s.external.slot(handle.slot).loadInto(new(valueLocation)); {
	case loc.kv != nil:
		return 0
	case packed && loc.baseSlot == 0:
		return int(min(loc.extent.Bytes, loc.size))
	}
	return v.Size()
}

// AllInMemory reports whether every version is InMemory, even without the cache.
func (s *Store) AllInMemory() bool { return s.external.fileOnly == 0 }

// HasLarge reports whether any key's newest version has ever been external. Any goroutine may call
// it.
func (s *Store) HasLarge() bool { return s.external.hasLarge.Load() }
