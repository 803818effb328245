// Package wire encodes the messages of the hot path.
//
// Deprecated: Use node/frontend/encode.
//
// This package is not meant for use outside detcd.
package wire

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/frontend/encode"
	"github.com/detcd/detcd/statemachine"
)

// These types have moved to package encode.
type (
	Codec        = encode.Codec
	Encoded      = encode.Encoded
	Header       = encode.Header
	WatchEncoder = encode.WatchEncoder
)

// NewCodec calls encode.NewCodec.
func NewCodec() *Codec { return encode.NewCodec() }

// HeaderOf calls encode.HeaderOf.
func HeaderOf(h *pb.ResponseHeader) Header { return encode.HeaderOf(h) }

// EncodeRange calls encode.Range.
func EncodeRange(h Header, r *statemachine.RangeResult) *Encoded { return encode.Range(h, r) }

// EncodeChunk calls encode.Chunk.
func EncodeChunk(c *call.Chunk, s node.Status) *Encoded { return encode.Chunk(c, s) }

// DecodeAnswer calls encode.DecodeAnswer.
func DecodeAnswer(b mem.BufferSlice, m proto.Message) error { return encode.DecodeAnswer(b, m) }

// AppendSmallRange appends a range response if it fits into b's capacity, and else returns nil.
func AppendSmallRange(b []byte, h Header, r *statemachine.RangeResult) []byte {
	data, err := NewCodec().Marshal(encode.Range(h, r))
	defer data.Free()
	if err != nil || data.Len() > cap(b)-len(b) {
		return nil
	}
	return append(b, data.Materialize()...)
}
