package transfer

import (
	"encoding/binary"
	"errors"
)

// This package's peer message kinds. node/wire/kind.go lists all kinds.
const (
	KindChunk byte = 3
	KindAck   byte = 4
)

// chunk is one part of a snapshot.
type chunk struct {
	// stream identifies a transfer among all of the sender's, across incarnations. Later transfers
	// have higher numbers.
	stream   uint64
	sequence uint32 // of the chunk, from 0
	last     bool
	// compressed is set in the first chunk if all chunks are compressed.
	compressed bool
	// stored is set in the first chunk if values may be in their stored form.
	stored  bool
	message []byte // the snapshot's Raft message, in the first chunk only
	data    []byte
}

const chunkHeaderBytes = 1 + 8 + 4 + 1 + 4

// Flags of a chunk.
const (
	flagLast byte = 1 << iota
	flagCompressed
	flagStored
	flagsUnknown
)

func (c *chunk) size() int { return chunkHeaderBytes + len(c.message) + len(c.data) }

func (c *chunk) append(b []byte) []byte {
	b = append(b, KindChunk)
	b = binary.LittleEndian.AppendUint64(b, c.stream)
	b = binary.LittleEndian.AppendUint32(b, c.sequence)
	flags := byte(0)
	if c.last {
		flags |= flagLast
	}
	if c.compressed {
		flags |= flagCompressed
	}
	if c.stored {
		flags |= flagStored
	}
	b = append(b, flags)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(c.message)))
	b = append(b, c.message...)
	return append(b, c.data...)
}

var (
	errShort = errors.New("truncated snapshot transfer message")
	errFlags = errors.New("snapshot chunk has flags that this build does not support")
)

func decodeChunk(b []byte) (chunk, error) {
	if len(b) < chunkHeaderBytes {
		return chunk{}, errShort
	}
	c := chunk{
		stream:   binary.LittleEndian.Uint64(b[1:]),
		sequence: binary.LittleEndian.Uint32(b[9:]),
	}
	flags := b[13]
	if flags >= flagsUnknown {
		return chunk{}, errFlags
	}
	c.last = flags&flagLast != 0
	c.compressed = flags&flagCompressed != 0
	c.stored = flags&flagStored != 0
	n := binary.LittleEndian.Uint32(b[14:])
	b = b[chunkHeaderBytes:]
	if uint64(n) > uint64(len(b)) {
		return chunk{}, errShort
	}
	c.message = b[:n]
	c.data = b[n:]
	return c, nil
}

// Stream returns the number of the stream that a chunk belongs to, for tests and traces.
func Stream(payload []byte) (uint64, error) {
	c, err := decodeChunk(payload)
	return c.stream, err
}

// ackState is the status of a stream at its receiver.
type ackState uint8

const (
	ackContinue   ackState = iota // continue from next
	ackComplete                   // the snapshot is durable, or no longer needed
	ackRejected                   // the receiver cannot accept the stream
	ackWantsWhole                 // likewise, but it can accept one without stored forms
)

type ack struct {
	stream uint64
	next   uint32
	state  ackState
}

const ackBytes = 1 + 8 + 4 + 1

func (a ack) encode() []byte {
	b := make([]byte, 0, ackBytes)
	b = append(b, KindAck)
	b = binary.LittleEndian.AppendUint64(b, a.stream)
	b = binary.LittleEndian.AppendUint32(b, a.next)
	return append(b, byte(a.state))
}

func decodeAck(b []byte) (ack, error) {
	if len(b) < ackBytes {
		return ack{}, errShort
	}
	return ack{
		stream: binary.LittleEndian.Uint64(b[1:]),
		next:   binary.LittleEndian.Uint32(b[9:]),
		state:  ackState(b[13]),
	}, nil
}
