package integrity

import (
	"encoding/binary"

	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/statemachine"
)

// The operations of a valueMessage.
const (
	// valueAsked requests a value.
	valueAsked byte = iota
	// valueIs carries the value. It is empty if the sender cannot read the value either, or has
	// not applied its revision.
	valueIs
	// ValueGone reports that the sender has compacted the value.
	ValueGone
)

// valueMessage is a peer message about the value of a key at a revision. Numbers are little-endian:
//
//	wire.KindValue (1) | operation (1) | main (8) | sub (8) | key length (8) | key | key-value
type valueMessage struct {
	what    byte
	at      statemachine.Revision
	key, kv []byte
}

func (v valueMessage) encode() []byte {
	b := append(make([]byte, 0, 2+3*8+len(v.key)+len(v.kv)), wire.KindValue, v.what)
	for _, n := range [...]uint64{uint64(v.at.Main), uint64(v.at.Sub), uint64(len(v.key))} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return append(append(b, v.key...), v.kv...)
}

func decodeValueMessage(b []byte) (v valueMessage, err error) {
	if len(b) < 2+3*8 {
		return v, wire.ErrShortMessage
	}
	u := func(i int) uint64 { return binary.LittleEndian.Uint64(b[2+8*i:]) }
	rest := b[2+3*8:]
	size := u(2)
	if size > uint64(len(rest)) || b[1] > ValueGone {
		return v, wire.ErrShortMessage
	}
	return valueMessage{
		what: b[1],
		at:   statemachine.Revision{Main: int64(u(0)), Sub: int64(u(1))},
		key:  rest[:size:size],
		kv:   rest[size:],
	}, nil
}
