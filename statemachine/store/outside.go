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

// outline is what a version has of a key-value that lies outside.
type outline struct {
	hash uint64 // its share of the state hash
	size uint32 // in bytes
	crc  uint32 // CRC-32C
	slot uint32 // where Store.values says where it is
	_    uint32
}

// outlineOf is the outline of a key-value, without a slot.
func outlineOf(kv []byte) outline {
	crc := crc32.Checksum(kv, castagnoli)
	return outline{hash: xxhash.Sum64(kv), size: uint32(len(kv)), crc: crc}
}

// held is where a key-value lies. It never changes: where that changes, another one takes its place.
type held struct {
	kv    []byte // nil: it is only in the files
	piece Piece  // zero: it is only in memory
	size  uint32 // of the key-value, in bytes
	// chain and main lead to the version that has it: see Store.versionOf.
	chain uint32
	main  int64
	// base is the slot of the next newer version of the key, where the piece is the difference from
	// that one, and baseMain the revision that made it.
	base     uint32
	baseMain int64
	// number tells it from others that had the same slot.
	number uint64
}

// outsiders are the key-values of a store that lie outside.
type outsiders struct {
	Outside
	pages shelf[valuePage]
	large atomic.Bool // a key's newest version has lain outside

	// What follows is the machine's alone.
	filed   bool     // the cluster's format version allows files
	spare   []uint32 // slots that can be given out again
	numbers uint64   // of held, given out so far
	// nextSlot and nextBrief are given out next, unless a page would begin with them.
	nextSlot, nextBrief uint32
	sparePages          []uint32 // numbers that can be given out again
	briefPages          int      // how many pages have briefs
	pointerPages        int      // how many pages have pointers
	recordPages         int      // how many pages have records
	helds               int      // how many slots point to a held
	// fresh are the key-values that are not in the files yet, oldest first, and others that were.
	// There are freshCount of them, with freshBytes.
	fresh      []fresh
	freshCount int
	freshBytes int64
	files      map[uint32]FileUse // those of which something is needed
	inFiles    int64              // bytes that are needed of all files
	bytes      int64              // of all key-values that lie outside
	// absent counts those that are in the files only.
	absent int
	// lastNamed is the highest number of a file that the snapshot names of which the store was built.
	lastNamed uint32
	// replaced are the last key-values that got a newer version: see Replaced.
	replaced []succession
}

// fresh names a key-value. It keeps no memory: the key-value may be gone when its turn comes.
type fresh struct {
	slot   uint32
	number uint64
}

// add takes a new key-value and returns its slot.
func (o *outsiders) add(h held) uint32 {
	if slot := o.addBrief(&h); slot != 0 {
		o.bytes += int64(h.size)
		o.absent++
		o.use(h.piece, 1)
		return slot
	}
	slot := o.newSlot()
	o.enter(slot, new(h))
	return slot
}

// enter says where the key-value of a slot lies from now on.
func (o *outsiders) enter(slot uint32, h *held) {
	o.numbers++
	h.number = o.numbers
	o.bytes += int64(h.size)
	if h.kv == nil {
		o.absent++
	}
	o.store(slot, h)
	if h.piece != (Piece{}) {
		o.use(h.piece, 1)
		return
	}
	if len(o.fresh) > 2*o.freshCount+64 {
		o.fresh = slices.DeleteFunc(o.fresh, func(f fresh) bool { return !o.current(f) })
	}
	o.fresh = append(o.fresh, fresh{slot, h.number})
	o.freshCount++
	o.freshBytes += int64(len(h.kv))
}

// still returns what f names, if that is where its key-value still lies.
func (o *outsiders) still(f fresh) *held {
	if h := o.at(f.slot).Load(); h != nil && h.number == f.number {
		return h
	}
	return nil
}

// current reports whether still would return a held.
func (o *outsiders) current(f fresh) bool {
	h := o.at(f.slot).loadWith(new(held))
	return h != nil && h.number == f.number
}

// leave forgets what a slot has held.
func (o *outsiders) leave(h *held) {
	o.bytes -= int64(h.size)
	if h.kv == nil {
		o.absent--
	}
	if h.piece != (Piece{}) {
		o.use(h.piece, -1)
		return
	}
	o.freshCount--
	o.freshBytes -= int64(len(h.kv))
}

// use counts how much of a file is needed.
func (o *outsiders) use(p Piece, sign int64) {
	if o.files == nil {
		o.files = map[uint32]FileUse{}
	}
	u := o.files[p.File]
	u.Bytes += sign * int64(p.Bytes)
	o.inFiles += sign * int64(p.Bytes)
	u.End = max(u.End, p.Offset+int64(p.Bytes))
	if o.files[p.File] = u; u.Bytes == 0 {
		delete(o.files, p.File)
	}
}

// replace has a slot hold something else.
func (o *outsiders) replace(slot uint32, was, now *held) {
	o.leave(was)
	o.enter(slot, now)
}

// release gives back a slot to which nothing leads any more.
func (o *outsiders) release(slot uint32) {
	o.leave(o.at(slot).loadWith(new(held)))
	o.free(slot)
}

var (
	markReadBack  = mark.New("a value is read back from the files of values")
	markReadMoved = mark.Staged("a value has moved while it was being read back")
)

// Whole returns a version's key-value, from wherever it lies. It may wait for the disk.
func (s *Store) Whole(v *Version) ([]byte, error) {
	if o := v.outline(); o != nil {
		return s.wholeOf(o, v.Key(), v.Revision())
	}
	return v.KV(), nil
}

// wholeOf returns the key-value that an outline is of.
func (s *Store) wholeOf(o *outline, key []byte, at Revision) ([]byte, error) {
	if kv := s.values.at(o.slot).resident(); kv != nil {
		return kv, nil
	}
	markReadBack.Hit()
	kv, err := s.values.read(o.slot)
	if err == nil && crc32.Checksum(kv, castagnoli) != o.crc {
		err = errOtherValue
	}
	if err != nil {
		return nil, s.unreadable(key, at, err)
	}
	return kv, nil
}

// read returns what a slot holds.
func (o *outsiders) read(slot uint32) ([]byte, error) {
	if kv := o.at(slot).resident(); kv != nil {
		return kv, nil
	}
	return o.readBy(o.Files.ReadPiece, slot)
}

// pieceReader is ValueFiles.ReadPiece, or PackedFiles.ReadPacked.
type pieceReader func(p Piece, size int, base func() ([]byte, error)) ([]byte, error)

// readBy is read by another way to the files.
func (o *outsiders) readBy(readPiece pieceReader, slot uint32) ([]byte, error) {
	for {
		h := o.at(slot).Load()
		if h.kv != nil {
			return h.kv, nil
		}
		base := func() ([]byte, error) {
			if h.base == 0 {
				return nil, errOtherValue
			}
			return o.read(h.base)
		}
		kv, err := readPiece(h.piece, int(h.size), base)
		if err == nil || o.holds(slot, h) {
			return kv, err
		}
		markReadMoved.Hit()
	}
}

// enter stores a key-value. Nothing leads there yet. kv is its encoded form where that is at hand.
// A base lies outside, however small it is.
func (s *Store) enter(chain uint32, number int32, by Signature, f *KeyValue, kv []byte, base bool) (place, *Version) {
	form := s.formOf(chain, number, by)
	if base || s.leaves(len(f.Value)) {
		return s.enterOutside(chain, form, f, kv)
	}
	return s.enterInside(form, f, kv)
}

func (s *Store) enterInside(form form, f *KeyValue, kv []byte) (place, *Version) {
	p, v := s.room(f.Size(), form)
	if kv != nil {
		copy(v.KV(), kv)
	} else {
		f.Append(v.KV()[:0])
	}
	if o := &s.values; o.Budget > 0 && len(f.Value) >= o.SmallFrom {
		s.kept[p.block()].small = true
	}
	return p, v
}

func (s *Store) enterOutside(chain uint32, form form, f *KeyValue, kv []byte) (place, *Version) {
	whole := append(make([]byte, 0, f.Size()), kv...)
	if kv == nil {
		whole = f.Append(whole)
	}
	o := outlineOf(whole)
	return s.enterOutline(form, f, o, held{kv: whole, size: o.size, chain: chain, main: f.Mod})
}

var markCrowded = mark.New("a small value leaves the blocks, as these take more memory than they may")

// leaves says whether a value of so many bytes is to lie outside.
func (s *Store) leaves(bytes int) bool {
	o := &s.values
	if o.From == 0 || bytes < o.From && (bytes < o.SmallFrom || !s.crowded()) {
		return false
	}
	markCrowded.HitIf(bytes < o.From)
	return true
}

// crowded says whether the blocks take more memory than they may.
func (s *Store) crowded() bool {
	o := &s.values
	return o.mayFile() && o.From > 0 && o.Budget > 0 && int64(s.words)*8 > o.Budget
}

// enterOutline stores the outline of a key-value, and where that lies.
func (s *Store) enterOutline(form form, f *KeyValue, o outline, h held) (place, *Version) {
	short := *f
	short.Value = nil
	form.outlined = true
	p, v := s.room(short.Size(), form)
	short.Append(v.KV()[:0])
	o.slot = s.values.add(h)
	if !s.values.large.Load() {
		s.values.large.Store(true)
	}
	*v.outline() = o
	return p, v
}

// replacedBy notes that v, made at revision main, takes the place of the newest version of a chain.
func (s *Store) replacedBy(chain uint32, v *Version, main int64) {
	now := v.outline()
	if now == nil || len(s.values.replaced) == replacedMost {
		return // as of most puts
	}
	before := s.Newest(chain)
	if before == nil || before.outline() == nil || before.Fields().Number%wholeEvery == 0 {
		return
	}
	was := before.outline().slot
	s.values.replaced = append(s.values.replaced, succession{
		old: fresh{was, s.values.at(was).Load().number}, now: fresh{now.slot, s.values.at(now.slot).Load().number}, main: main,
	})
}

// Size is the size of a version's key-value in bytes, wherever it lies.
func (v *Version) Size() int {
	if o := v.outline(); o != nil {
		return int(o.size)
	}
	return v.kvSize()
}

// InMemory says whether a version can be read without waiting.
func (s *Store) InMemory(v *Version) bool {
	o := v.outline()
	return o == nil || s.values.at(o.slot).resident() != nil
}

// LoadedBytes returns the memory that Whole, or LoadPacked if packed is set, allocates for v.
func (s *Store) LoadedBytes(v *Version, packed bool) int {
	o := v.outline()
	if o == nil {
		return 0
	}
	switch h := s.values.at(o.slot).Load(); {
	case h.kv != nil:
		return 0
	case packed && h.base == 0:
		return int(min(h.piece.Bytes, h.size))
	}
	return v.Size()
}

// AllInMemory says whether every version is InMemory.
func (s *Store) AllInMemory() bool { return s.values.absent == 0 }

// HasLarge says whether the newest version of some key has ever been Outside. Any goroutine may
// call it.
func (s *Store) HasLarge() bool { return s.values.large.Load() }
