package integrity

import (
	"encoding/binary"

	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/store"
)

// The operations of a valueMessage.
const (
	// valueReq requests a value.
	valueReq byte = iota
	// valueResp carries the value. It is empty if the sender cannot read the value either, or has
	// not applied its revision.
	valueResp
	// ValueGone reports that the sender has compacted the value.
	ValueGone
)

// valueMessage is a peer message about the value of a key at a revision. Numbers are little-endian:
//
//	wire.KindValue (1) | operation (1) | main (8) | sub (8) | key length (8) | key | key-value
type valueMessage struct {
	op       byte
	revision store.Revision
	key, kv  []byte
}

func (m valueMessage) encode() []byte {
	b := append(make([]byte, 0, 2+3*8+len(m.key)+len(m.kv)), wire.KindValue, m.op)
	header := [...]uint64{uint64(m.revision.Main), uint64(m.revision.Sub), uint64(len(m.key))}
	for _, n := range header {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return append(append(b, m.key...), m.kv...)
}

func decodeValueMessage(b []byte) (m valueMessage, err error) {
	if len(b) < 2+3*8 {
		return m, wire.ErrShortMessage
	}
	u := func(i int) uint64 { return binary.LittleEndian.Uint64(b[2+8*i:]) }
	rest := b[2+3*8:]
	size := u(2)
	if size > uint64(len(rest)) || b[1] > ValueGone {
		return m, wire.ErrShortMessage
	}
	return valueMessage{
		op:       b[1],
		revision: store.Revision{Main: int64(u(0)), Sub: int64(u(1))},
		key:      rest[:size:size],
		kv:       rest[size:],
	}, nil
}
