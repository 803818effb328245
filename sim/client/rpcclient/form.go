package rpcclient

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/gzip"
)

// prefixBytes is the size of a message's compression flag and length.
const prefixBytes = 5

// form is one of the legal ways to send a call. None may change the call's result. The zero value
// is what grpc-go sends.
type form struct {
	gzip bool
	// split cuts header blocks and messages anywhere, and often just after the prefix.
	split bool
	// padded pads frames, and empty inserts frames without payload.
	padded, empty bool
	// lateEnd sends END_STREAM by itself. A unary call, which needs none, delays it further.
	lateEnd bool
}

func (c *Client) drawForm() form {
	if c.config.Forms == 0 {
		return form{}
	}
	r := c.rng
	return form{gzip: r.Permille(200), split: r.Permille(500), padded: r.Permille(200),
		empty: r.Permille(200), lateEnd: r.Permille(200)}
}

// drawFrame draws how many of a stream's pending bytes go into a frame of at most limit bytes, and
// the frame's padding, including its length byte.
func (c *Client) drawFrame(s *stream, pending, limit int) (n, padding int) {
	n = min(pending, limit)
	switch {
	case s.form.empty && c.rng.Permille(200):
		n = 0
	case s.form.split && c.rng.Permille(300):
		n = min(n, prefixBytes)
	case s.form.split && n > 0 && c.rng.Permille(400):
		n = 1 + c.rng.Intn(n)
	}
	if s.form.padded {
		padding = min(c.rng.Intn(257), limit-n)
	}
	return n, padding
}

// queueMessage appends a message to a stream's body. A gzip stream may leave one uncompressed.
func (c *Client) queueMessage(s *stream, message []byte) {
	flag := byte(0)
	if s.form.gzip && c.rng.Permille(800) {
		var compressed bytes.Buffer // writes to it cannot fail
		w, _ := encoding.GetCompressor(gzip.Name).Compress(&compressed)
		_, _ = w.Write(message)
		_ = w.Close()
		message = compressed.Bytes()
		flag = 1
	}
	s.body = binary.BigEndian.AppendUint32(append(s.body, flag), uint32(len(message)))
	s.body = append(s.body, message...)
}

// unwrap returns the content of a response message, given with its prefix.
func (s *stream) unwrap(b []byte) ([]byte, error) {
	if b[0] == 0 {
		return b[prefixBytes:], nil
	}
	if b[0] != 1 || !s.form.gzip {
		return nil, fmt.Errorf("a message on stream %d has the compression flag %d", s.id, b[0])
	}
	r, err := encoding.GetCompressor(gzip.Name).Decompress(bytes.NewReader(b[prefixBytes:]))
	if err != nil {
		return nil, fmt.Errorf("stream %d: %w", s.id, err)
	}
	return io.ReadAll(r)
}
