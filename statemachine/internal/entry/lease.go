package entry

import (
	"encoding/binary"

	"github.com/detcd/detcd/statemachine/internal/codec"
)

// Lease is one granted lease. When it ends is not known here: its deadline lives on the leader.
type Lease struct {
	ID  int64
	TTL int64 // granted, in seconds
	// Remaining is the checkpointed rest of the TTL in seconds, from which a new leader goes on; 0 means all of TTL.
	Remaining int64
}

func AppendLease(b []byte, l Lease) []byte {
	return binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, l.ID), l.TTL), l.Remaining)
}

func DecodeLease(d *codec.Decoder) Lease {
	return Lease{ID: d.Varint(), TTL: d.Varint(), Remaining: d.Varint()}
}
