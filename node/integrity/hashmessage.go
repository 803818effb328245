package integrity

import (
	"encoding/binary"

	"github.com/detcd/detcd/node/wire"
)

// The operations of a hashMessage.
const (
	hashReq      byte = iota // requests the hash at index
	hashResp                 // reports the hash
	hashUnknown              // reports that the sender no longer has the hash
	hashMismatch             // carries the majority's hash, which differs from the receiver's

	// historyFlag is set in an operation if index is a compaction revision. Builds that do not know
	// the flag do not respond.
	historyFlag = 1 << 7
)

// hashMessage is a peer message of the hash check. Numbers are little-endian:
//
//	wire.KindHash (1) | operation (1) | index (8) | hash (8)
type hashMessage struct {
	op          byte
	index, hash uint64
}

const hashMessageBytes = 1 + 1 + 2*8

func (m hashMessage) encode() []byte {
	b := append(make([]byte, 0, hashMessageBytes), wire.KindHash, m.op)
	b = binary.LittleEndian.AppendUint64(b, m.index)
	return binary.LittleEndian.AppendUint64(b, m.hash)
}

func decodeHashMessage(b []byte) (hashMessage, error) {
	if len(b) < hashMessageBytes {
		return hashMessage{}, wire.ErrShortMessage
	}
	return hashMessage{
		op:    b[1],
		index: binary.LittleEndian.Uint64(b[2:]),
		hash:  binary.LittleEndian.Uint64(b[10:]),
	}, nil
}
