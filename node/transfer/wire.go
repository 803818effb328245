package transfer

import (
	"encoding/binary"
	"errors"
)

// Kinds of the messages of this package, among all kinds of messages between members (node/internal/wire/kind.go).
const (
	KindChunk byte = 3
	KindAck   byte = 4
)

// chunk is one piece of a snapshot.
type chunk struct {
	// stream names one sending of one snapshot, among all that a member does in all its runs. A later one has a higher number.
	stream   uint64
	sequence uint32 // of the chunk, from 0
	last     bool
	// compressed, with the first chunk: the data of all chunks is compressed.
	compressed bool
	message    []byte // with the first chunk: the raft message that the snapshot belongs to
	data       []byte
}

const chunkHeaderBytes = 1 + 8 + 4 + 1 + 4

// Flags of a chunk. Builds that do not know format.ValueFiles know flagLast alone.
const (
	flagLast byte = 1 << iota
	flagCompressed
	flagsUnknown
)

func (c *chunk) encode() []byte {
	b := make([]byte, 0, chunkHeaderBytes+len(c.message)+len(c.data))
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
	c.last, c.compressed = flags&flagLast != 0, flags&flagCompressed != 0
	n := binary.LittleEndian.Uint32(b[14:])
	b = b[chunkHeaderBytes:]
	if uint64(n) > uint64(len(b)) {
		return chunk{}, errShort
	}
	c.message, c.data = b[:n], b[n:]
	return c, nil
}

// Stream returns the number of the stream that a chunk belongs to, for tests and traces.
func Stream(payload []byte) (uint64, error) {
	c, err := decodeChunk(payload)
	return c.stream, err
}

// Compressed says whether a chunk is the first of a compressed stream, for tests and traces.
func Compressed(payload []byte) (bool, error) {
	c, err := decodeChunk(payload)
	return c.compressed, err
}

// ackState is what the receiver says of a stream of chunks.
type ackState uint8

const (
	ackContinue ackState = iota // go on from next
	ackComplete                 // all is here and durable, or no longer needed
	ackRejected                 // give up: the receiver can't take it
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
