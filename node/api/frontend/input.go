package frontend

import (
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

// admitHeader drops large metadata that no call reads, and charges the rest. It returns false if it
// has refused the request.
func (c *Conn) admitHeader(r *Request, httpStatus string) bool {
	if c.config.Budget == nil || headerBytes(r) <= freeHeaderBytes {
		return true
	}
	if r.Method != nil && r.Method.IsAPI() {
		r.fields = slices.DeleteFunc(r.fields, isUnusedMetadata)
		r.Head.Fields = r.fields
	}
	bytes := headerBytes(r) - freeHeaderBytes
	if bytes <= 0 ||
		c.config.Budget.ReserveInput(&c.inputOf(r).header, int64(bytes), c.config.Client) {
		return true
	}
	c.refuse(r, httpStatus, statusNoMemory.Code(), statusNoMemory.Message())
	return false
}

// admitMessage charges a message of a client stream, at its length prefix. Flow control does not
// bound a single message.
func (c *Conn) admitMessage(r *Request, size int) (refusal *status.Status) {
	if c.config.Budget == nil || size <= freeMessageBytes {
		return nil
	}
	var memory serve.Reservation
	if !c.config.Budget.ReserveInput(&memory, int64(size), c.config.Client) {
		return statusNoMemory
	}
	in := c.inputOf(r)
	in.messages = append(in.messages, memory)
	return nil
}

// releaseMessage is called when a stream's call takes its next message.
func (c *Conn) releaseMessage(r *Request, size int) {
	if size > freeMessageBytes && r.input != nil {
		in := c.inputOf(r)
		in.messages[0].Release()
		in.messages = in.messages[1:]
	}
}

// inputOf returns a request's heldInput, which it creates if necessary.
func (c *Conn) inputOf(r *Request) *heldInput {
	if r.input == nil {
		r.input = c.inputs.PushBack(&heldInput{request: r})
	}
	return r.input.Value.(*heldInput)
}

func (c *Conn) releaseInput(r *Request) {
	if r.input == nil {
		return
	}
	in := c.inputs.Remove(r.input).(*heldInput)
	r.input = nil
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
		"content-type", "grpc-encoding": // Request refers to these two
		return false
	}
	return f.Size() > maxMetadataBytes
}
