package frontend

import (
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

// Message is an encoded response, of which a part may have left. Large ones have hundreds of
// thousands of parts.
type Message struct {
	data, rest mem.BufferSlice
	part       []byte // the rest of the part that is under way
	remaining  int    // bytes
	next       func() ([]byte, error)
	framed     bool
}

// Whole is a message that is in memory. It is freed once it is sent.
func Whole(data mem.BufferSlice) Message {
	return Message{data: data, rest: data, remaining: data.Len()}
}

// Framed is Whole for several messages, each behind its rpc.Prefix. They can't be compressed.
func Framed(data mem.BufferSlice) Message {
	m := Whole(data)
	m.framed = true
	return m
}

// InPieces is a message that is made while it is sent. A piece is valid until next is called again.
// An error ends the call within the message, so no client takes it for whole.
func InPieces(size int, next func() ([]byte, error)) Message {
	return Message{remaining: size, next: next}
}

// Data is all of a message that is in memory; nil: it is made in pieces.
func (m *Message) Data() mem.BufferSlice { return m.data }

// Left is how many bytes of it have not been taken.
func (m *Message) Left() int { return m.remaining }

// Free gives back its memory.
func (m *Message) Free() {
	m.data.Free()
	*m = Message{}
}

var errChunkSize = status.Error(codes.Internal, "detcd: response chunks do not match the response size")

// fill makes the next piece, if one is due. It may wait for the disk.
func (m *Message) fill() (err error) {
	if m.next == nil || len(m.part) > 0 || m.remaining == 0 {
		return nil
	}
	if m.part, err = m.next(); err == nil && (len(m.part) == 0 || len(m.part) > m.remaining) {
		err = errChunkSize
	}
	return err
}

// take returns the next bytes that are at hand, at most so many.
func (m *Message) take(limit int) []byte {
	for len(m.part) == 0 && len(m.rest) > 0 {
		m.part, m.rest = m.rest[0].ReadOnlyData(), m.rest[1:]
	}
	b := m.part[:min(len(m.part), limit)]
	m.part, m.remaining = m.part[len(b):], m.remaining-len(b)
	return b
}

// maxWriteBytes is how much of a large response is copied for one write: it is to stay in the
// processor's cache. The kernel cuts a write into packets of just under 64 KiB. This fills two,
// with the frames' headers; a power of two would add a packet for the last few bytes.
const maxWriteBytes = 126 << 10

// WriteSome writes a bounded part of what is left.
func (m *Message) WriteSome(w io.Writer) error {
	err := m.fill()
	for available := maxWriteBytes; err == nil; {
		b := m.take(available)
		if len(b) == 0 {
			break
		}
		available -= len(b)
		_, err = w.Write(b)
	}
	return err
}
