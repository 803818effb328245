// Package frame is how messages between members travel on a stream of bytes. Damage on the way is noticed here, as TCP's own
// checksum has 16 bits only. Both the transport and the simulated network carry messages in these frames. Who is on the other side is for the
// transport to know.
//
// # Format
//
//	0      1       2       3      4        8       12    16
//	| kind | class | flags | zero | length | total | crc | payload of length bytes |
//
// Numbers are little-endian. A message is cut into data frames of at most 64 KiB of payload, the first and the last marked in flags, each with the message's
// total length. Frames of messages of different classes may alternate; those of one class come in order. So a heartbeat waits for one frame of a
// snapshot at most, not for the whole snapshot. A ping carries 8 bytes, and its pong repeats them. The crc is a CRC-32C of header and payload. A
// frame that is wrong in any way ends the connection.
//
// Concurrency: a Reader is for one caller at a time.
package frame

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/detcd/detcd/node/port"
)

const (
	// HeaderBytes is the size of a frame's header.
	HeaderBytes = 16
	// FragmentBytes bounds the payload of a frame, and so how long an urgent message waits for one that has begun.
	FragmentBytes = 64 << 10
	// maxInitialBytes is how much memory a message gets at once, on its sender's word. Beyond that its memory grows as the bytes arrive.
	maxInitialBytes = 1 << 20

	numClasses = int(port.Bulk) + 1
)

// Kinds of frames.
const (
	Data byte = 1 + iota
	Ping
	Pong
)

// Flags of data frames: the message begins with this frame, and ends with it.
const (
	First byte = 1 << iota
	Last
)

// PingBytes is the payload of pings and pongs.
const PingBytes = 8

// Frame is a frame's header and payload.
type Frame struct {
	Kind    byte
	Class   port.Class
	Flags   byte
	Total   uint32 // length of the whole message
	Payload []byte
}

// Cut returns the frame that holds the bytes of a message from offset on, and where the next one begins: at the message's end, if the frame is the last.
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

// Append appends the frame to b, as it goes over the wire.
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

// ErrInvalid says that bytes are no frame, or a frame that can't come at this point.
var ErrInvalid = errors.New("invalid frame")

// Reader reads frames and puts messages together again.
type Reader struct {
	r *bufio.Reader
	// partial are the messages that have begun, by class. A nil buffer: none.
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

// Next returns the next ping or pong, or the next whole message: then the payload is the message, and belongs to the caller. The payload of a ping or
// pong is valid until the next call.
func (r *Reader) Next() (Frame, error) {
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

// payloadBuffer checks that f can come at this point, and returns where its payload goes.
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
		p.buffer = make([]byte, 0, min(f.Total, maxInitialBytes))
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
