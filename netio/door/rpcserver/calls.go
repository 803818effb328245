package rpcserver

import (
	"bytes"
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/rpc"
)

// admit makes a call of a request; nil: it is refused. The connection is locked.
func (c *conn) admit(e *rpc.Event) *Call {
	r := e.Request
	call := &Call{conn: c, request: r, method: r.Method.Owner.(*method), deadline: r.Deadline}
	if r.Encoding != "" {
		call.compressor = encoding.GetCompressor(r.Encoding)
	}
	switch {
	case !c.rpc.Answerable(r.Stream): // it was reset at once
		c.rpc.Drop(r, http2.NoError)
		return nil
	case r.Encoding != "" && call.compressor == nil:
		const unknown = "grpc: Decompressor is not installed for grpc-encoding %q"
		c.rpc.Finish(r, status.Newf(codes.Unimplemented, unknown, r.Encoding), nil)
		return nil
	}
	if e.Kind == rpc.Call {
		call.only, call.hasOnly, call.closed = received{data: e.Data, compressed: e.Compressed}, true, io.EOF
		call.memory = c.arrived(r)
		if call.compressor != nil || call.method.diverted == nil { // it is read by another goroutine
			call.only.data = bytes.Clone(e.Data)
		}
	}
	if !call.method.Unary {
		c.streams++
	}
	r.Owner, call.slot = call, len(c.calls)
	c.calls = append(c.calls, call)
	return call
}

// forget takes a call out that is over. The connection is locked.
func (c *conn) forget(call *Call) {
	last := len(c.calls) - 1
	c.calls[call.slot], c.calls[last].slot = c.calls[last], call.slot
	c.calls[last], c.calls = nil, c.calls[:last]
	if !call.method.Unary {
		c.streams--
	}
	if last == 0 && c.broken {
		c.drained.Broadcast()
	}
}
