package wire

import "encoding/binary"

// A member whose history has an id seals each message except probes and their responses: it sets
// sealedFlag in the kind, and appends
//
//	sealTag (1) | history (8)
//
// The id travels with each message, not in the handshake, because a message can outlive its
// sender's disk. The trailer is also a valid protobuf field, so tools can still parse Raft
// messages.
const (
	sealedFlag = 0x80
	sealTag    = 15<<3 | 1
	// SealBytes is the size of the trailer. Encoders of large messages reserve space for it.
	SealBytes = 1 + 8
)

// Kind returns the kind of a message that is not empty.
func Kind(payload []byte) byte { return payload[0] &^ sealedFlag }

// Seal marks a message as belonging to a history. It modifies payload.
func Seal(payload []byte, history uint64) []byte {
	payload[0] |= sealedFlag
	return binary.LittleEndian.AppendUint64(append(payload, sealTag), history)
}

// Unseal returns a message without its trailer, and its history, which is 0 if it is not sealed. It
// does not modify payload, so read the result's kind with Kind.
func Unseal(payload []byte) (message []byte, history uint64, err error) {
	if len(payload) == 0 || payload[0]&sealedFlag == 0 {
		return payload, 0, nil
	}
	end := len(payload) - SealBytes
	if end < 1 {
		return payload, 0, ErrShortMessage
	}
	return payload[:end:end], binary.LittleEndian.Uint64(payload[end+1:]), nil
}
