package web

import (
	"context"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/netio/apiserver/apijson"
)

// responseText is the JSON of the response that a request is about to write. Only the handler's
// goroutine uses it.
type responseText struct {
	text   []byte
	buffer *[]byte // from getBuffer, or nil
	lines  *lineCache
}

// Transcode converts a response from the wire format to JSON. The handler writes that text instead
// of m, which only gives the type. A stream's response becomes a line.
func (d *Delivery) Transcode(data mem.BufferSlice, m proto.Message, stream bool) (err error) {
	r := &d.response
	if key, ok := lineKeyOf(data, m); ok {
		r.text, err = r.lines.get(key, func() ([]byte, error) {
			return appendResponse(make([]byte, 0, data.Len()*4/3+lineOverhead), data, m, true)
		})
		return err
	}
	r.buffer = getBuffer(2*data.Len() + lineOverhead)
	r.text, err = appendResponse((*r.buffer)[:0], data, m, stream)
	return err
}

// lineOverhead is room for the names and numbers of a header and an event.
const lineOverhead = 512

// ReleaseText frees the result of Transcode, which must have been written.
func (d *Delivery) ReleaseText() {
	r := &d.response
	if r.buffer != nil {
		putBuffer(r.buffer)
	}
	r.text = nil
	r.buffer = nil
}

// transcoded is the gateway's runtime.ForwardResponseRewriter. It returns the text that stands for
// m. There is none if m has come over a real connection.
func transcoded(ctx context.Context, m proto.Message) (any, error) {
	if r := &DeliveryFrom(ctx).response; r.text != nil {
		return r, nil
	}
	return m, nil
}

func appendResponse(b []byte, data mem.BufferSlice, m proto.Message, line bool) ([]byte, error) {
	var wire []byte
	if len(data) == 1 {
		wire = data[0].ReadOnlyData()
	} else {
		joined := getBuffer(data.Len())
		defer putBuffer(joined)
		wire = *joined
		data.CopyTo(wire)
	}
	t := m.ProtoReflect().Type()
	if !line {
		return apijson.Append(b, wire, t)
	}
	b, err := apijson.Append(append(b, `{"result":`...), wire, t)
	return append(b, "}\n"...), err
}

// maxPooledBytes is the size of the largest buffer that is reused. The pool has every power of two
// below it, so that a stalled response holds little more than it needs.
const maxPooledBytes = 1 << 21

var buffers, _ = mem.NewBinaryTieredBufferPool(8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21)

func getBuffer(size int) *[]byte {
	if size > maxPooledBytes {
		return new(make([]byte, size))
	}
	return buffers.Get(size)
}

func putBuffer(b *[]byte) {
	if cap(*b) <= maxPooledBytes {
		mark.Recycle(*b)
		buffers.Put(b)
	}
}
