package logentry

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/store"
)

// Changes are the source's changes that a shadow replicates in one request: whole revisions, or one
// piece of a large revision. The state machine stages pieces until the last one arrives. This keeps
// entries small, and a revision still becomes visible atomically.
type Changes struct {
	// After is the revision that the state must have, and Piece the number of pieces that must be
	// staged. Piece 0 discards the pieces that a previous leader staged.
	After, Piece int64
	// More is set if the last revision continues in the next piece.
	More bool
	// Copied is set if the changes are rows of a snapshot that is compacted to Compacted. Most
	// changes before that revision are missing. Head, if not 0, is the snapshot's last revision,
	// and marks its end.
	Copied          bool
	Compacted, Head int64
	List            []Followed
}

func (c *Changes) append(b []byte) []byte {
	b = binary.AppendVarint(b, c.After)
	b = binary.AppendVarint(b, c.Piece)
	b = codec.AppendBool(b, c.More)
	b = codec.AppendBool(b, c.Copied)
	b = binary.AppendVarint(b, c.Compacted)
	b = binary.AppendVarint(b, c.Head)
	return AppendFollowed(b, c.List)
}

func decodeChanges(d *codec.Decoder) Changes {
	return Changes{
		After:     d.Varint(),
		Piece:     d.Varint(),
		More:      d.Bool(),
		Copied:    d.Bool(),
		Compacted: d.Varint(),
		Head:      d.Varint(),
		List:      DecodeFollowed(d, nil),
	}
}

// Followed is a change of one key at the source. A tombstone has Number 0, and only Key and Mod.
type Followed struct {
	store.KeyValue
	// Sub is the sub revision. Only snapshot rows have one; events are numbered in order.
	Sub int64
}

// AppendFollowed appends the encoding of list.
func AppendFollowed(b []byte, list []Followed) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for i := range list {
		b = binary.AppendVarint(b, list[i].Sub)
		b = list[i].appendKeyValue(b)
	}
	return b
}

// DecodeFollowed decodes the output of AppendFollowed, and appends the changes to list.
func DecodeFollowed(d *codec.Decoder, list []Followed) []Followed {
	n := d.Count()
	list = slices.Grow(list, int(n))
	for range n {
		c := Followed{Sub: d.Varint()}
		c.Key = d.Bytes()
		c.Mod = d.Varint()
		c.Number = d.Varint()
		if c.Number != 0 {
			c.Create = d.Varint()
			c.Lease = d.Varint()
			c.Value = d.Bytes()
		}
		list = append(list, c)
	}
	return list
}

// ChangesHash extends the hash of a revision's changes, which starts at 0. A leader uses the hash
// to verify that the source still has the shadow's last revision.
func ChangesHash(hash uint64, list []Followed) uint64 {
	var b []byte
	for i := range list {
		b = binary.LittleEndian.AppendUint64(b[:0], hash)
		b = list[i].appendKeyValue(b)
		hash = xxhash.Sum64(b)
	}
	return hash
}

// appendKeyValue appends all fields except Sub.
func (f *Followed) appendKeyValue(b []byte) []byte {
	b = codec.AppendString(b, f.Key)
	b = binary.AppendVarint(b, f.Mod)
	b = binary.AppendVarint(b, f.Number)
	if f.Number == 0 {
		return b
	}
	b = binary.AppendVarint(b, f.Create)
	b = binary.AppendVarint(b, f.Lease)
	return codec.AppendString(b, f.Value)
}
