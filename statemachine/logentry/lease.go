package logentry

import (
	"encoding/binary"

	"github.com/detcd/detcd/statemachine/codec"
)

// Lease is a granted lease. Its deadline is not replicated: only the leader knows it.
type Lease struct {
	ID  int64
	TTL int64 // as granted, in seconds
	// Remaining is the checkpointed remaining TTL in seconds, from which a new leader continues.
	// Zero means the full TTL.
	Remaining int64
}

// AppendLease appends the encoding of l.
func AppendLease(b []byte, l Lease) []byte {
	b = binary.AppendVarint(b, l.ID)
	b = binary.AppendVarint(b, l.TTL)
	return binary.AppendVarint(b, l.Remaining)
}

// DecodeLease decodes the output of AppendLease.
func DecodeLease(d *codec.Decoder) Lease {
	return Lease{ID: d.Varint(), TTL: d.Varint(), Remaining: d.Varint()}
}
