package entry

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/store"
)

// Followed is a change of one key at the source. Number 0 is a deletion, which has Key and Mod.
type Followed struct {
	store.KeyValue
	// Sub is its place in its revision. Only what is copied has one: events are counted.
	Sub int64
}

// Changes are what a shadow takes over in one request: whole revisions, or a piece of a large one.
// Pieces wait in the state until the last has come. So entries are small, and a revision is seen
// whole or not at all.
type Changes struct {
	// After is the revision that the state must have, and Piece how many pieces must wait there.
	// The first piece takes the place of those that a former leader has left.
	After, Piece int64
	// More says that the last revision goes on in the next piece.
	More bool
	// Copied says that these are rows of a snapshot, which is compacted up to Compacted. Before that
	// revision most changes are missing. Head, unless 0, says that the snapshot ends there.
	Copied          bool
	Compacted, Head int64
	List            []Followed
}

func (c *Changes) append(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, c.After), c.Piece)
	b = binary.AppendVarint(codec.AppendBool(codec.AppendBool(b, c.More), c.Copied), c.Compacted)
	return AppendFollowed(binary.AppendVarint(b, c.Head), c.List)
}

func decodeChanges(d *codec.Decoder) Changes {
	return Changes{After: d.Varint(), Piece: d.Varint(), More: d.Bool(), Copied: d.Bool(),
		Compacted: d.Varint(), Head: d.Varint(), List: DecodeFollowed(d, nil)}
}

func AppendFollowed(b []byte, list []Followed) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for i := range list {
		b = list[i].append(binary.AppendVarint(b, list[i].Sub))
	}
	return b
}

// append leaves out Sub.
func (c *Followed) append(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(codec.AppendString(b, c.Key), c.Mod), c.Number)
	if c.Number == 0 {
		return b
	}
	return codec.AppendString(binary.AppendVarint(binary.AppendVarint(b, c.Create), c.Lease), c.Value)
}

func DecodeFollowed(d *codec.Decoder, list []Followed) []Followed {
	n := d.Count()
	list = slices.Grow(list, int(n))
	for range n {
		c := Followed{Sub: d.Varint()}
		if c.Key, c.Mod, c.Number = d.Bytes(), d.Varint(), d.Varint(); c.Number != 0 {
			c.Create, c.Lease, c.Value = d.Varint(), d.Varint(), d.Bytes()
		}
		list = append(list, c)
	}
	return list
}

// ChangesHash goes on with the hash of a revision's changes, from 0. By it a leader sees that the
// source still has the revision with which the shadow ends.
func ChangesHash(hash uint64, list []Followed) uint64 {
	var b []byte
	for i := range list {
		b = list[i].append(binary.LittleEndian.AppendUint64(b[:0], hash))
		hash = xxhash.Sum64(b)
	}
	return hash
}
