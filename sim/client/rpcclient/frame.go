package rpcclient

import (
	"encoding/binary"

	"golang.org/x/net/http2/hpack"
)

const (
	preface       = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	headerBytes   = 9
	maxFrame      = 1 << 14
	defaultWindow = 1<<16 - 1

	settingInitialWindow = 4
	codeRefused          = 7
	codeCancel           = 8
)

// Frame types and flags (RFC 9113, section 6).
const (
	frameData         = 0
	frameHeaders      = 1
	frameRSTStream    = 3
	frameSettings     = 4
	framePing         = 6
	frameGoAway       = 7
	frameWindowUpdate = 8
	frameContinuation = 9

	flagEndStream  = 1
	flagAck        = 1
	flagEndHeaders = 4
	flagPadded     = 8
)

type frameHeader struct {
	length      int
	kind, flags byte
	stream      uint32
}

func readHeader(b []byte) frameHeader {
	return frameHeader{int(b[0])<<16 | int(b[1])<<8 | int(b[2]), b[3], b[4], binary.BigEndian.Uint32(b[5:])}
}

func appendHeader(b []byte, length int, kind, flags byte, stream uint32) []byte {
	b = append(b, byte(length>>16), byte(length>>8), byte(length), kind, flags)
	return binary.BigEndian.AppendUint32(b, stream)
}

// appendPadded appends a frame. padding includes its length byte, and may be 0.
func appendPadded(b []byte, h frameHeader, payload []byte, padding int) []byte {
	if padding == 0 {
		return append(appendHeader(b, len(payload), h.kind, h.flags, h.stream), payload...)
	}
	b = appendHeader(b, len(payload)+padding, h.kind, h.flags|flagPadded, h.stream)
	b = append(append(b, byte(padding-1)), payload...)
	return append(b, make([]byte, padding-1)...)
}

// appendUint32Frame appends a frame whose payload is n.
func appendUint32Frame(b []byte, kind byte, stream, n uint32) []byte {
	return binary.BigEndian.AppendUint32(appendHeader(b, 4, kind, 0, stream), n)
}

// headerEncoder encodes header blocks into a reused buffer.
type headerEncoder struct {
	encoder *hpack.Encoder
	buf     []byte
}

// Write implements io.Writer.
func (e *headerEncoder) Write(p []byte) (int, error) {
	e.buf = append(e.buf, p...)
	return len(p), nil
}

// encode returns a header block, which is valid until the next call.
func (e *headerEncoder) encode(fields []hpack.HeaderField) []byte {
	e.buf = e.buf[:0]
	for _, f := range fields {
		_ = e.encoder.WriteField(f) // Write never fails
	}
	return e.buf
}
