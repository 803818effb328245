package store

import (
	"encoding/binary"
	"unsafe"

	"github.com/detcd/detcd/internal/interleave/atomic"
)

// A version has one of two memory layouts, which only this file knows. Sizes are in bytes.
//
//	short: shortHeader 7 | key-value | [signature]
//	long:  longHeader 20 | key-value | [signature] | [handle] | [links]
//
// A key's first version is short, unless it is large. Most keys have no other version. Once a
// version is published, only its chain and prev change.

// Version is one stored version of a key, or a tombstone. A key's versions form a chain, newest
// first. The struct is only the common prefix of both layouts; the rest follows in memory.
type Version struct{ size uint16 }

type shortHeader struct {
	size  uint16 // of the key-value, plus shortPlainBit
	sub   uint8  // plus shortSignedBit
	chain [4]byte
}

type longHeader struct {
	// size holds longBit and the low bits of the key-value's size. highSize holds the others.
	size, highSize uint16
	chain          uint32
	// prev holds the pointer to the previous version, and the bits of sinceLinksMask.
	prev atomic.Int64
	sub  uint32 // plus the flags from longPlainBit up
}

// Byte offsets of the key-value, which overlaps the padding that Go adds to each header.
const shortKVOffset, longKVOffset = 7, 20

// Header flags. A number that shares a field with a flag must stay below it.
const (
	sizeBits = 15
	longBit  = 1 << sizeBits

	shortPlainBit  = 1 << 14 // the signature is plain
	shortSignedBit = 1 << 7  // the lower bits fit the default limit of operations in a transaction

	longPlainBit    = 1 << 28
	longSignedBit   = 1 << 29
	longExternalBit = 1 << 30
	longLinkedBit   = 1 << 31
)

// MaxSubs is the exclusive upper bound of Version.Sub.
const MaxSubs = longPlainBit

// versionLayout describes the parts of a version other than its key-value.
type versionLayout struct {
	sub       int32
	hasPrev   bool // the key has older versions
	linked    bool
	external  bool
	signature Signature
}

func (layout *versionLayout) isShort(kvBytes int) bool {
	return !layout.hasPrev && !layout.linked && !layout.external && kvBytes < shortPlainBit && layout.sub < shortSignedBit
}

// words returns the size in words of a version with a key-value of kvBytes.
func (layout *versionLayout) words(kvBytes int) int {
	if layout.isShort(kvBytes) {
		return wordsFor(shortKVOffset + kvBytes + len(layout.signature.bytes))
	}
	return wordsFor(longKVOffset+kvBytes+len(layout.signature.bytes)) + extraWords(layout.external, layout.linked)
}

func wordsFor(bytes int) int { return (bytes + 7) / 8 }

func extraWords(external, linked bool) (words int) {
	if external {
		words += int(unsafe.Sizeof(valueHandle{}) / 8)
	}
	if linked {
		words += int(unsafe.Sizeof(skipLinks{}) / 8)
	}
	return words
}

// maxExternalGrowth bounds the words that a version gains when a handle replaces a tiny value.
const maxExternalGrowth = int(unsafe.Sizeof(valueHandle{})/8) + (longKVOffset-shortKVOffset+7)/8

// versionAt returns the version at a word offset of a block.
func versionAt(block *uint64, word int) *Version {
	return (*Version)(unsafe.Add(unsafe.Pointer(block), word*8))
}

// init writes the header and the signature of a new version.
func (v *Version) init(kvBytes int, layout *versionLayout) {
	signed, plain := layout.signature.bytes != nil, layout.signature.plain
	if layout.isShort(kvBytes) {
		header := v.short()
		header.size = uint16(kvBytes) | bitIf[uint16](plain, shortPlainBit)
		header.sub = uint8(layout.sub) | bitIf[uint8](signed, shortSignedBit)
	} else {
		header := v.long()
		header.size = longBit | uint16(kvBytes%longBit)
		header.highSize = uint16(kvBytes >> sizeBits)
		header.sub = uint32(layout.sub) |
			bitIf[uint32](plain, longPlainBit) | bitIf[uint32](signed, longSignedBit) |
			bitIf[uint32](layout.external, longExternalBit) | bitIf[uint32](layout.linked, longLinkedBit)
		header.prev.Store(sinceLinksUnit)
	}
	if signed {
		copy(v.afterKV(len(layout.signature.bytes)), layout.signature.bytes)
	}
}

func bitIf[T uint8 | uint16 | uint32](set bool, bit T) T {
	if set {
		return bit
	}
	return 0
}

func (v *Version) isLong() bool        { return v.size >= longBit }
func (v *Version) short() *shortHeader { return (*shortHeader)(unsafe.Pointer(v)) }
func (v *Version) long() *longHeader   { return (*longHeader)(unsafe.Pointer(v)) }

func (v *Version) addr(offset int) unsafe.Pointer { return unsafe.Add(unsafe.Pointer(v), offset) }

// External reports whether the value is external, so that KV lacks it. Store.Whole reads it, and
// may wait for the disk.
func (v *Version) External() bool { return v.isLong() && v.long().sub&longExternalBit != 0 }

// IsOnlyInline is a cheap test that v is inline and has no older version, as for most first
// versions. False is inconclusive.
func (v *Version) IsOnlyInline() bool { return !v.isLong() }

func (v *Version) isLinked() bool { return v.isLong() && v.long().sub&longLinkedBit != 0 }

// Sub returns the sub revision: the version's index among the changes of its transaction.
func (v *Version) Sub() int32 {
	if v.isLong() {
		return int32(v.long().sub % MaxSubs)
	}
	return int32(v.short().sub &^ shortSignedBit)
}

// kvOffset returns the byte offset of the key-value.
func (v *Version) kvOffset() int {
	if v.isLong() {
		return longKVOffset
	}
	return shortKVOffset
}

func (v *Version) kvSize() int {
	if v.isLong() {
		return int(v.size&^longBit) | int(v.long().highSize)<<sizeBits
	}
	return int(v.size &^ shortPlainBit)
}

// KV returns the encoded mvccpb.KeyValue, without the value if that is external. A tombstone has
// only the key and the revision of the deletion, as in etcd's events.
func (v *Version) KV() []byte {
	if v.isLong() {
		return unsafe.Slice((*byte)(v.addr(longKVOffset)), v.kvSize())
	}
	return unsafe.Slice((*byte)(v.addr(shortKVOffset)), v.kvSize())
}

// afterKV returns the bytes that follow the key-value.
func (v *Version) afterKV(bytes int) []byte {
	return unsafe.Slice((*byte)(v.addr(v.kvOffset()+v.kvSize())), bytes)
}

// Signature returns the version's encoded author.
func (v *Version) Signature() Signature {
	var signed, plain bool
	if v.isLong() {
		signed, plain = v.long().sub&longSignedBit != 0, v.long().sub&longPlainBit != 0
	} else {
		signed, plain = v.short().sub&shortSignedBit != 0, v.size&shortPlainBit != 0
	}
	switch {
	case !signed:
		return Signature{}
	case plain:
		return Signature{v.afterKV(plainBytes), true}
	}
	return Signature{bytes: v.afterKV(1 + int(v.afterKV(1)[0]))}
}

// baseWords returns the version's size without its handle and links.
func (v *Version) baseWords() int {
	return wordsFor(v.kvOffset() + v.kvSize() + len(v.Signature().bytes))
}

// words returns the version's size in words.
func (v *Version) words() int { return v.baseWords() + extraWords(v.External(), v.isLinked()) }

// rawWords returns the version's memory.
func (v *Version) rawWords() []uint64 { return unsafe.Slice((*uint64)(v.addr(0)), v.words()) }

// handle returns nil if the value is inline.
func (v *Version) handle() *valueHandle {
	if !v.External() {
		return nil
	}
	return (*valueHandle)(v.addr(8 * v.baseWords()))
}

// links returns nil if v has none.
func (v *Version) links() *skipLinks {
	if !v.isLinked() {
		return nil
	}
	return (*skipLinks)(v.addr(8 * (v.baseWords() + extraWords(v.External(), false))))
}

// chain returns the id of the version's chain, or 0 if the version is hidden. Only the writer may
// call it.
func (v *Version) chain() uint32 {
	if v.isLong() {
		return v.long().chain
	}
	return binary.NativeEndian.Uint32(v.short().chain[:])
}

func (v *Version) setChain(chain uint32) {
	if v.isLong() {
		v.long().chain = chain
	} else {
		binary.NativeEndian.PutUint32(v.short().chain[:], chain)
	}
}

// sinceLinksMask selects the bits of longHeader.prev that count the versions since the last one
// with links, in units of sinceLinksUnit. A versionPtr does not use them: its offset is below
// maxBlockWords, as a version with its own block is at offset 0.
const (
	sinceLinksUnit = maxBlockWords
	sinceLinksMask = (LinkEvery - 1) * sinceLinksUnit
)

// prevPtr returns the pointer to the previous version, or 0.
func (v *Version) prevPtr() versionPtr {
	if v.isLong() {
		return versionPtr(v.long().prev.Load() &^ sinceLinksMask)
	}
	return 0
}

// sinceLinks counts the versions since the last one with links, this one included.
func (v *Version) sinceLinks() int {
	if v.isLong() {
		return int(v.long().prev.Load() & sinceLinksMask / sinceLinksUnit)
	}
	return 1
}

// setPrev requires the long layout: v must be external, or not its key's first version.
func (v *Version) setPrev(p versionPtr, since int) {
	v.long().prev.Store(int64(p) | int64(since)*sinceLinksUnit)
}
