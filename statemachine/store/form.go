package store

import (
	"encoding/binary"
	"unsafe"

	"github.com/detcd/detcd/interleave/atomic"
)

// A version has one of two forms in memory, which only this file knows. The numbers are bytes.
//
//	short: shortHead 7 | key-value | [signature]
//	long:  longHead 20 | key-value | [signature] | [outline] | [links]
//
// The first version of a key is short, unless it is large. Most keys have no other one. Once a
// version is published, only its chain and prev change.

// Version is one stored version of a key, or the mark of its deletion. All versions of a key are a
// chain, newest first. The struct is only what both forms begin with: the rest follows in memory.
type Version struct{ size uint16 }

type shortHeader struct {
	size  uint16 // of the key-value, and the bit shortPlainBit
	sub   uint8  // and the bit shortSignedBit
	chain [4]byte
}

type longHeader struct {
	// size has the lower bits of the key-value's size and the bit long, highSize the other bits.
	size, highSize uint16
	chain          uint32
	// prev has the place of the version before this one, and the bits sinceLinks.
	prev atomic.Int64
	sub  uint32 // and the bits from longPlainBit on
}

// Where the key-value begins, in bytes: before the padding that Go gives each head.
const shortKVOffset, longKVOffset = 7, 20

// Bits in the heads. What shares a field with one of them has to stay below it.
const (
	sizeBits = 15
	longBit  = 1 << sizeBits

	shortPlainBit  = 1 << 14 // the signature is a plain one
	shortSignedBit = 1 << 7  // leaves room for as many changes as a transaction has by default

	longPlainBit    = 1 << 28
	longSignedBit   = 1 << 29
	longExternalBit = 1 << 30
	longLinkedBit   = 1 << 31
)

// SubsMost bounds Version.Sub.
const SubsMost = longPlainBit

// versionLayout says what a version has beside its key-value.
type versionLayout struct {
	sub       int32
	hasPrev   bool // there are older versions of the key
	linked    bool
	external  bool
	signature Signature
}

func (layout *versionLayout) isShort(kvBytes int) bool {
	return !layout.hasPrev && !layout.linked && !layout.external && kvBytes < shortPlainBit && layout.sub < shortSignedBit
}

// words is the room that a version takes whose key-value has so many bytes.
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

// maxExternalGrowth is how many words a version may grow by as an outline. A tiny value takes less.
const maxExternalGrowth = int(unsafe.Sizeof(valueHandle{})/8) + (longKVOffset-shortKVOffset+7)/8

// versionAt is the version that begins at a word of a block.
func versionAt(block *uint64, word int) *Version {
	return (*Version)(unsafe.Add(unsafe.Pointer(block), word*8))
}

// init writes the head and the signature of a new version.
func (v *Version) init(kvBytes int, layout *versionLayout) {
	signed, plain := layout.signature.bytes != nil, layout.signature.plain
	if layout.isShort(kvBytes) {
		header := v.short()
		header.size = uint16(kvBytes) | bitIf[uint16](plain, shortPlainBit)
		header.sub = uint8(layout.sub) | bitIf[uint8](signed, shortSignedBit)
	} else {
		header := v.long()
		header.size, header.highSize = longBit|uint16(kvBytes%longBit), uint16(kvBytes>>sizeBits)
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

// Outside says that KV lacks the value. Store.Whole has it, and may wait for the disk.
func (v *Version) Outside() bool { return v.isLong() && v.long().sub&longExternalBit != 0 }

// Alone says at little cost that there is no older version of the key, and that v is not Outside.
// That holds for most first versions. False says nothing.
func (v *Version) Alone() bool { return !v.isLong() }

func (v *Version) isLinked() bool { return v.isLong() && v.long().sub&longLinkedBit != 0 }

// Sub is the version's place among the changes of its transaction, from 0.
func (v *Version) Sub() int32 {
	if v.isLong() {
		return int32(v.long().sub % SubsMost)
	}
	return int32(v.short().sub &^ shortSignedBit)
}

// kvOffset is where the key-value begins, and kvSize its size, in bytes.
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

// KV is the encoded mvccpb.KeyValue; of a deletion: the key and the revision of the deletion, as in
// etcd's events. Where the value lies outside, it is missing here.
func (v *Version) KV() []byte {
	if v.isLong() {
		return unsafe.Slice((*byte)(v.addr(longKVOffset)), v.kvSize())
	}
	return unsafe.Slice((*byte)(v.addr(shortKVOffset)), v.kvSize())
}

// afterKV are the first bytes behind the key-value.
func (v *Version) afterKV(bytes int) []byte {
	return unsafe.Slice((*byte)(v.addr(v.kvOffset()+v.kvSize())), bytes)
}

// Signature says who has made the version.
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

// baseWords is the room that the version takes without outline and links.
func (v *Version) baseWords() int {
	return wordsFor(v.kvOffset() + v.kvSize() + len(v.Signature().bytes))
}

// words is the room that the version takes.
func (v *Version) words() int { return v.baseWords() + extraWords(v.Outside(), v.isLinked()) }

// rawWords is all of the version.
func (v *Version) rawWords() []uint64 { return unsafe.Slice((*uint64)(v.addr(0)), v.words()) }

// handle returns nil where the whole key-value is in the block.
func (v *Version) handle() *valueHandle {
	if !v.Outside() {
		return nil
	}
	return (*valueHandle)(v.addr(8 * v.baseWords()))
}

// links returns nil where v has none.
func (v *Version) links() *skipLinks {
	if !v.isLinked() {
		return nil
	}
	return (*skipLinks)(v.addr(8 * (v.baseWords() + extraWords(v.Outside(), false))))
}

// chain is the number of the version's chain; 0: none leads here any more. It is the machine's
// alone: readers never look at it.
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

// sinceLinks are the bits of longHeader.prev that count, in steps of sinceLinksUnit, the versions
// since the last one with links. A place has no use for them: its word, the lower half, is below
// maxBlockWords, as what has a block of its own begins at its word 0.
const (
	sinceLinksUnit = maxBlockWords
	sinceLinksMask = (LinkEvery - 1) * sinceLinksUnit
)

// prevPtr is the place of the version before this one; 0: there is none.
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

// setPrev is for a version that is not the first of its key, or is an outline.
func (v *Version) setPrev(p versionPtr, since int) {
	v.long().prev.Store(int64(p) | int64(since)*sinceLinksUnit)
}
