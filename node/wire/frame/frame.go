// Package frame encodes peer messages on a byte stream, for both the transport and the simulated
// network. It detects corruption, as TCP's checksum has only 16 bits. Identifying the peer is the
// transport's job.
//
// # Format
//
//	0      1       2       3      4        8       12    16
//	| kind | class | flags | zero | length | total | crc | payload of length bytes |
//
// Numbers are little-endian. A message is split into data frames of at most 64 KiB of payload. Each
// has the message's total length, and flags mark the first and the last. Frames of different
// classes may interleave, but those of one class are in order. So a heartbeat waits for at most one
// frame of a snapshot. A ping carries 8 bytes, and its pong repeats them. The crc is a CRC-32C of
// header and payload. Any invalid frame closes the connection.
//
// Concurrency: a Reader is not safe for concurrent use.
package frame

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

const (
	// HeaderBytes is the size of a frame's header.
	HeaderBytes = 16
	// FragmentBytes bounds a frame's payload, and thus the delay of an urgent message.
	FragmentBytes = 64 << 10

	numClasses = int(port.Bulk) + 1
)

// maxInitialBytes bounds the allocation for a message's declared length. Beyond it, the buffer
// grows as bytes arrive.
var maxInitialBytes = mark.NewThreshold("frame.maxInitialBytes", 1, 1<<20)

// Kinds of frames.
const (
	Data byte = 1 + iota
	Ping
	Pong
)

// Flags that mark the first and the last data frame of a message.
const (
	First byte = 1 << iota
	Last
)

// PingBytes is the payload size of pings and pongs.
const PingBytes = 8

// Frame is a frame's header and payload.
type Frame struct {
	Kind    byte
	Class   port.Class
	Flags   byte
	Total   uint32 // length of the whole message
	Payload []byte
}

// Cut returns the frame of a message that starts at offset, and the next offset, which is
// len(message) after the last frame.
func Cut(class port.Class, message []byte, offset int) (f Frame, next int) {
	next = min(offset+FragmentBytes, len(message))
	f = Frame{Kind: Data, Class: class, Total: uint32(len(message)), Payload: message[offset:next]}
	if offset == 0 {
		f.Flags |= First
	}
	if next == len(message) {
		f.Flags |= Last
	}
	return f, next
}

// Append appends the encoded frame to b.
func (f *Frame) Append(b []byte) []byte {
	start := len(b)
	b = append(b, f.Kind, byte(f.Class), f.Flags, 0)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(f.Payload)))
	b = binary.LittleEndian.AppendUint32(b, f.Total)
	crc := crc32.Update(crc32.Checksum(b[start:], castagnoli), castagnoli, f.Payload)
	b = binary.LittleEndian.AppendUint32(b, crc)
	return append(b, f.Payload...)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrInvalid means that a frame is malformed or out of order.
var ErrInvalid = errors.New("invalid frame")

// Reader reads frames and reassembles messages.
type Reader struct {
	r *bufio.Reader
	// partial holds the incomplete message of each class. Its buffer is nil if there is none.
	partial [numClasses]partialMessage
	ping    [PingBytes]byte
	// limit bounds a message in bytes.
	limit uint32
}

type partialMessage struct {
	buffer []byte
	total  uint32
}

// NewReader returns a reader of the frames that come from r.
func NewReader(r io.Reader) *Reader {
	return &Reader{r: bufio.NewReaderSize(r, FragmentBytes), limit: port.MaxMessageBytes}
}

// Next returns the next ping, pong or complete message. The caller owns a message's payload. The
// payload of a ping or pong is valid until the next call.
func (r *Reader) Next() (Frame, error) {
	mark.Recycle(r.ping[:])
	for {
		header, err := r.r.Peek(HeaderBytes)
		if err != nil {
			if len(header) > 0 && errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return Frame{}, err
		}
		f := Frame{Kind: header[0], Class: port.Class(header[1]), Flags: header[2]}
		length := binary.LittleEndian.Uint32(header[4:])
		f.Total = binary.LittleEndian.Uint32(header[8:])
		crc := binary.LittleEndian.Uint32(header[12:])
		if header[3] != 0 || length > FragmentBytes {
			return Frame{}, fmt.Errorf("%w: header % x", ErrInvalid, header)
		}
		sum := crc32.Checksum(header[:12], castagnoli)
		if _, err := r.r.Discard(HeaderBytes); err != nil {
			return Frame{}, err
		}
		dst, err := r.payloadBuffer(&f, length)
		if err != nil {
			return Frame{}, err
		}
		if _, err := io.ReadFull(r.r, dst); err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return Frame{}, err
		}
		if crc32.Update(sum, castagnoli, dst) != crc {
			return Frame{}, fmt.Errorf("%w: checksum mismatch", ErrInvalid)
		}
		if f.Kind != Data {
			f.Payload = dst
			return f, nil
		}
		if f.Flags&Last != 0 {
			p := &r.partial[f.Class]
			f.Payload = p.buffer
			*p = partialMessage{}
			return f, nil
		}
	}
}

// payloadBuffer validates f's header, and returns the buffer for its payload.
func (r *Reader) payloadBuffer(f *Frame, length uint32) ([]byte, error) {
	switch f.Kind {
	case Ping, Pong:
		if length != PingBytes || f.Class != 0 || f.Flags != 0 || f.Total != PingBytes {
			return nil, fmt.Errorf("%w: a ping of %d bytes, class %d, flags %d", ErrInvalid, length, f.Class, f.Flags)
		}
		return r.ping[:], nil
	case Data:
	default:
		return nil, fmt.Errorf("%w: kind %d", ErrInvalid, f.Kind)
	}
	if int(f.Class) >= numClasses || f.Flags&^(First|Last) != 0 {
		return nil, fmt.Errorf("%w: class %d, flags %d", ErrInvalid, f.Class, f.Flags)
	}
	p := &r.partial[f.Class]
	if first := f.Flags&First != 0; first != (p.buffer == nil) {
		return nil, fmt.Errorf("%w: first or continuation frame out of order", ErrInvalid)
	} else if first {
		if f.Total > r.limit {
			return nil, fmt.Errorf("%w: a message of %d bytes", ErrInvalid, f.Total)
		}
		p.total = f.Total
		p.buffer = make([]byte, 0, min(int64(f.Total), int64(maxInitialBytes.Get())))
	}
	received := uint32(len(p.buffer))
	last := f.Flags&Last != 0
	if f.Total != p.total || length > p.total-received || last != (received+length == p.total) {
		return nil, fmt.Errorf("%w: %d bytes at %d of a message of %d, last %v", ErrInvalid, length, received, p.total, last)
	}
	if capacity := cap(p.buffer); int(received+length) > capacity {
		grown := make([]byte, received, min(int(p.total), max(2*capacity, int(received+length))))
		copy(grown, p.buffer)
		p.buffer = grown
	}
	p.buffer = p.buffer[:received+length]
	return p.buffer[received:], nil
}
