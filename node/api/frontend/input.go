package frontend

import (
	"container/list"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/serve"
)

const (
	// freeHeaderBytes is the part of a header that is not charged. It fits the usual fields and a
	// token, which the requests of a connection mostly share through HPACK.
	freeHeaderBytes = 2 << 10
	// maxMetadataBytes exceeds every field that the API reads, except for a token.
	maxMetadataBytes = 1 << 10
	// freeMessageBytes is the largest message that the admission of its stream covers.
	freeMessageBytes = 16 << 10
)

// heldInput is the memory of a request's large header, and of the large messages of a stream that
// its call has not taken yet, oldest first.
type heldInput struct {
	request  *Request
	header   serve.Reservation
	messages []serve.Reservation
}

func (in *heldInput) bytes() int64 {
	bytes := in.header.Bytes()
	for i := range in.messages {
		bytes += in.messages[i].Bytes()
	}
	return bytes
}

// admitHeader is frontend.Config.Header. It drops large metadata that no call reads, and charges the
// rest.
func (c *Conn) admitHeader(r *Request) (held bool, refusal *status.Status) {
	if headerBytes(r) <= freeHeaderBytes {
		return false, nil
	}
	if r.RPCMethod != nil && Lookup(r.RPCMethod.Path) != nil {
		r.Head.Fields = slices.DeleteFunc(r.Head.Fields, isUnusedMetadata)
	}
	bytes := headerBytes(r) - freeHeaderBytes
	if bytes <= 0 {
		return false, nil
	}
	if !c.budget.ReserveInput(&c.inputOf(r).header, int64(bytes), c.client) {
		return true, statusNoMemory
	}
	return true, nil
}

// admitMessage is frontend.Config.StreamMessage. Flow control does not bound a single message.
func (c *Conn) admitMessage(r *Request, size int) (held bool, refusal *status.Status) {
	if size <= freeMessageBytes {
		return false, nil
	}
	var memory serve.Reservation
	if !c.budget.ReserveInput(&memory, int64(size), c.client) {
		return false, statusNoMemory
	}
	in := c.inputOf(r)
	in.messages = append(in.messages, memory)
	return true, nil
}

// releaseMessage is called when a stream's call takes its next message.
func (c *Conn) releaseMessage(r *Request, size int) {
	if size > freeMessageBytes && c.inputIndex[r] != nil {
		in := c.inputOf(r)
		in.messages[0].Release()
		in.messages = in.messages[1:]
	}
}

// inputOf returns a request's heldInput, which it creates if necessary.
func (c *Conn) inputOf(r *Request) *heldInput {
	if c.inputIndex == nil {
		c.inputIndex = map[*Request]*list.Element{}
	}
	if c.inputIndex[r] == nil {
		c.inputIndex[r] = c.inputs.PushBack(&heldInput{request: r})
	}
	return c.inputIndex[r].Value.(*heldInput)
}

func (c *Conn) releaseInput(r *Request) {
	e := c.inputIndex[r]
	if e == nil {
		return
	}
	delete(c.inputIndex, r)
	in := c.inputs.Remove(e).(*heldInput)
	in.header.Release()
	for i := range in.messages {
		in.messages[i].Release()
	}
}

func headerBytes(r *Request) int {
	h := &r.Head
	bytes := len(h.Method) + len(h.Scheme) + len(h.Authority) + len(h.Path)
	for i := range h.Fields {
		bytes += int(h.Fields[i].Size())
	}
	return bytes
}

func isUnusedMetadata(f hpack.HeaderField) bool {
	switch f.Name {
	case rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger,
		"content-type", "grpc-encoding": // frontend.Request refers to these two
		return false
	}
	return f.Size() > maxMetadataBytes
}
