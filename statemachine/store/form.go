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

type shortHead struct {
	size   uint16 // of the key-value, and the bit shortPlain
	number uint8  // and the bit shortSigned
	chain  [4]byte
}

type longHead struct {
	// size has the lower bits of the key-value's size and the bit long, highSize the other bits.
	size, highSize uint16
	chain          uint32
	// prev has the place of the version before this one, and the bits sinceLinks.
	prev   atomic.Int64
	number uint32 // and the bits from longPlain on
}

// Where the key-value begins, in bytes: before the padding that Go gives each head.
const shortKVAt, longKVAt = 7, 20

// Bits in the heads. What shares a field with one of them has to stay below it.
const (
	sizeBits = 15
	long     = 1 << sizeBits

	shortPlain  = 1 << 14 // the signature is a plain one
	shortSigned = 1 << 7  // leaves room for as many changes as a transaction has by default

	longPlain    = 1 << 28
	longSigned   = 1 << 29
	longOutlined = 1 << 30
	longLinked   = 1 << 31
)

// SubsMost bounds Version.Sub.
const SubsMost = longPlain

// form says what a version has beside its key-value.
type form struct {
	number    int32
	later     bool // there are older versions of the key
	linked    bool
	outlined  bool
	signature Signature
}

func (f *form) isShort(kvBytes int) bool {
	return !f.later && !f.linked && !f.outlined && kvBytes < shortPlain && f.number < shortSigned
}

// words is the room that a version takes whose key-value has so many bytes.
func (f *form) words(kvBytes int) int {
	if f.isShort(kvBytes) {
		return wordsOf(shortKVAt + kvBytes + len(f.signature.bytes))
	}
	return wordsOf(longKVAt+kvBytes+len(f.signature.bytes)) + extraWords(f.outlined, f.linked)
}

func wordsOf(bytes int) int { return (bytes + 7) / 8 }

func extraWords(outlined, linked bool) (words int) {
	if outlined {
		words += int(unsafe.Sizeof(outline{}) / 8)
	}
	if linked {
		words += int(unsafe.Sizeof(links{}) / 8)
	}
	return words
}

// outlineGrowth is how many words a version may grow by as an outline. A tiny value takes less.
const outlineGrowth = int(unsafe.Sizeof(outline{})/8) + (longKVAt-shortKVAt+7)/8

// versionAt is the version that begins at a word of a block.
func versionAt(block *uint64, word int) *Version {
	return (*Version)(unsafe.Add(unsafe.Pointer(block), word*8))
}

// begin writes the head and the signature of a new version.
func (v *Version) begin(kvBytes int, f *form) {
	signed, plain := f.signature.bytes != nil, f.signature.plain
	if f.isShort(kvBytes) {
		h := v.short()
		h.size = uint16(kvBytes) | bitIf[uint16](plain, shortPlain)
		h.number = uint8(f.number) | bitIf[uint8](signed, shortSigned)
	} else {
		h := v.long()
		h.size, h.highSize = long|uint16(kvBytes%long), uint16(kvBytes>>sizeBits)
		h.number = uint32(f.number) |
			bitIf[uint32](plain, longPlain) | bitIf[uint32](signed, longSigned) |
			bitIf[uint32](f.outlined, longOutlined) | bitIf[uint32](f.linked, longLinked)
		h.prev.Store(oneSinceLinks)
	}
	if signed {
		copy(v.behind(len(f.signature.bytes)), f.signature.bytes)
	}
}

func bitIf[T uint8 | uint16 | uint32](set bool, bit T) T {
	if set {
		return bit
	}
	return 0
}

func (v *Version) isLong() bool      { return v.size >= long }
func (v *Version) short() *shortHead { return (*shortHead)(unsafe.Pointer(v)) }
func (v *Version) long() *longHead   { return (*longHead)(unsafe.Pointer(v)) }

func (v *Version) at(offset int) unsafe.Pointer { return unsafe.Add(unsafe.Pointer(v), offset) }

// Outside says that KV lacks the value. Store.Whole has it, and may wait for the disk.
func (v *Version) Outside() bool { return v.isLong() && v.long().number&longOutlined != 0 }

// Alone says at little cost that there is no older version of the key, and that v is not Outside.
// That holds for most first versions. False says nothing.
func (v *Version) Alone() bool { return !v.isLong() }

func (v *Version) isLinked() bool { return v.isLong() && v.long().number&longLinked != 0 }

// Sub is the version's place among the changes of its transaction, from 0.
func (v *Version) Sub() int32 {
	if v.isLong() {
		return int32(v.long().number % SubsMost)
	}
	return int32(v.short().number &^ shortSigned)
}

// kvAt is where the key-value begins, and kvSize its size, in bytes.
func (v *Version) kvAt() int {
	if v.isLong() {
		return longKVAt
	}
	return shortKVAt
}

func (v *Version) kvSize() int {
	if v.isLong() {
		return int(v.size&^long) | int(v.long().highSize)<<sizeBits
	}
	return int(v.size &^ shortPlain)
}

// KV is the encoded mvccpb.KeyValue; of a deletion: the key and the revision of the deletion, as in
// etcd's events. Where the value lies outside, it is missing here.
func (v *Version) KV() []byte {
	if v.isLong() {
		return unsafe.Slice((*byte)(v.at(longKVAt)), v.kvSize())
	}
	return unsafe.Slice((*byte)(v.at(shortKVAt)), v.kvSize())
}

// behind are the first bytes behind the key-value.
func (v *Version) behind(bytes int) []byte {
	return unsafe.Slice((*byte)(v.at(v.kvAt()+v.kvSize())), bytes)
}

// Signature says who has made the version.
func (v *Version) Signature() Signature {
	var signed, plain bool
	if v.isLong() {
		signed, plain = v.long().number&longSigned != 0, v.long().number&longPlain != 0
	} else {
		signed, plain = v.short().number&shortSigned != 0, v.size&shortPlain != 0
	}
	switch {
	case !signed:
		return Signature{}
	case plain:
		return Signature{v.behind(plainBytes), true}
	}
	return Signature{bytes: v.behind(1 + int(v.behind(1)[0]))}
}

// plainWords is the room that the version takes without outline and links.
func (v *Version) plainWords() int {
	return wordsOf(v.kvAt() + v.kvSize() + len(v.Signature().bytes))
}

// words is the room that the version takes.
func (v *Version) words() int { return v.plainWords() + extraWords(v.Outside(), v.isLinked()) }

// memory is all of the version.
func (v *Version) memory() []uint64 { return unsafe.Slice((*uint64)(v.at(0)), v.words()) }

// outline returns nil where the whole key-value is in the block.
func (v *Version) outline() *outline {
	if !v.Outside() {
		return nil
	}
	return (*outline)(v.at(8 * v.plainWords()))
}

// links returns nil where v has none.
func (v *Version) links() *links {
	if !v.isLinked() {
		return nil
	}
	return (*links)(v.at(8 * (v.plainWords() + extraWords(v.Outside(), false))))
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

// sinceLinks are the bits of longHead.prev that count, in steps of oneSinceLinks, the versions
// since the last one with links. A place has no use for them: its word, the lower half, is below
// blockMax, as what has a block of its own begins at its word 0.
const (
	oneSinceLinks = blockMax
	sinceLinks    = (LinkEvery - 1) * oneSinceLinks
)

// before is the place of the version before this one; 0: there is none.
func (v *Version) before() place {
	if v.isLong() {
		return place(v.long().prev.Load() &^ sinceLinks)
	}
	return 0
}

// sinceLinks counts the versions since the last one with links, this one included.
func (v *Version) sinceLinks() int {
	if v.isLong() {
		return int(v.long().prev.Load() & sinceLinks / oneSinceLinks)
	}
	return 1
}

// setBefore is for a version that is not the first of its key, or is an outline.
func (v *Version) setBefore(p place, since int) {
	v.long().prev.Store(int64(p) | int64(since)*oneSinceLinks)
}
