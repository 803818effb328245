package frontend

import (
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
)

// Message is an encoded response, which may be partly sent. A large one can have hundreds of
// thousands of parts.
type Message struct {
	data, rest mem.BufferSlice
	part       []byte // unsent rest of the current part
	remaining  int    // bytes
	next       func() ([]byte, error)
	framed     bool
}

// Buffered returns a message that is entirely in memory. It is freed once it is sent.
func Buffered(data mem.BufferSlice) Message {
	return Message{data: data, rest: data, remaining: data.Len()}
}

// framedMessages is Buffered for several messages, each with its Prefix. They cannot be compressed.
func framedMessages(data mem.BufferSlice) Message {
	m := Buffered(data)
	m.framed = true
	return m
}

// Chunked returns a message that is encoded lazily, in chunks. A chunk is valid until next is
// called again. An error ends the call mid-message, so no client mistakes it for complete.
func Chunked(size int, next func() ([]byte, error)) Message {
	return Message{remaining: size, next: next}
}

// Data returns the entire message, or nil if it is encoded lazily.
func (m *Message) Data() mem.BufferSlice { return m.data }

// Framed reports whether Data holds several messages, each with its Prefix.
func (m *Message) Framed() bool { return m.framed }

// Remaining returns the number of unsent bytes.
func (m *Message) Remaining() int { return m.remaining }

// Free releases the message's memory.
func (m *Message) Free() {
	m.data.Free()
	*m = Message{}
}

var errChunkSize = status.Error(codes.Internal, "detcd: response chunks do not match the response size")

// fill encodes the next chunk, if one is needed. It may wait for the disk.
func (m *Message) fill() (err error) {
	if m.next == nil || len(m.part) > 0 || m.remaining == 0 {
		return nil
	}
	m.part, err = m.next()
	if err == nil && (len(m.part) == 0 || len(m.part) > m.remaining) {
		err = errChunkSize
	}
	return err
}

// take returns up to limit of the bytes that are already encoded.
func (m *Message) take(limit int) []byte {
	for len(m.part) == 0 && len(m.rest) > 0 {
		m.part = m.rest[0].ReadOnlyData()
		m.rest = m.rest[1:]
	}
	b := m.part[:min(len(m.part), limit)]
	m.part = m.part[len(b):]
	m.remaining = m.remaining - len(b)
	return b
}

// maxWriteBytes limits how much of a large response is copied per write, so that it stays in the
// CPU cache. The kernel splits a write into packets of just under 64 KiB. This size fills two, with
// frame headers; a power of two would need a third.
var maxWriteBytes = mark.NewThreshold("frontend.maxWriteBytes", 256, 126<<10)

// WriteSome writes a bounded part of the remaining bytes.
func (m *Message) WriteSome(w io.Writer) error {
	err := m.fill()
	for available := maxWriteBytes.Get(); err == nil; {
		b := m.take(available)
		if len(b) == 0 {
			break
		}
		available -= len(b)
		_, err = w.Write(b)
	}
	return err
}
