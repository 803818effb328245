// Package encode writes and reads by hand, for speed, the messages of the hot path: puts, ranges, renewals of leases, and what watchers are sent. What comes out is
// what every protobuf library reads and writes; all other messages go through gRPC's own codec.
//
// It knows bytes, and decides nothing. Services use a Codec for all messages, and give it answers that are encoded already (Encoded).
//
// Concurrency: a Codec and the functions may be used by any goroutine; a WatchEncoder belongs to one stream.
package encode

import (
	"errors"
	"fmt"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/gzip"  // clients may compress; the limit of a request holds for what comes out
	_ "google.golang.org/grpc/encoding/proto" // registers the codec for all other messages
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// Encoded is an answer that is on the wire's form already: it is sent as it is.
type Encoded struct {
	data mem.BufferSlice
	// lazy takes the place of data where the answer is made while it is sent.
	lazy *lazyMessage
}

// Codec is the server's side of "proto": the messages of the hot path go by hand, all others as gRPC does it. What it reads and
// writes is what every protobuf implementation reads and writes.
type Codec struct {
	proto encoding.CodecV2
	// Received and Sent count bytes of messages.
	Received, Sent atomic.Uint64
}

// NewCodec returns a codec that has counted nothing.
func NewCodec() *Codec { return &Codec{proto: encoding.GetCodecV2("proto")} }

var _ encoding.CodecV2 = (*Codec)(nil)

// Name implements encoding.CodecV2.
func (c *Codec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (c *Codec) Marshal(v any) (mem.BufferSlice, error) {
	var data mem.BufferSlice
	var err error
	switch m := v.(type) {
	case *Encoded:
		if data = m.data; m.lazy != nil {
			err = errors.New("encode: cannot marshal a chunked message as a whole")
		}
	case *pb.PutResponse:
		data = encodePut(m)
	case *pb.TxnResponse:
		if data = encodePuts(m); data == nil {
			data, err = marshalAny(m)
		}
	case *pb.LeaseKeepAliveResponse:
		data = mem.BufferSlice{mem.SliceBuffer(appendKeepAlive(nil, m))}
	case *pb.SnapshotResponse:
		data = encodeSnapshot(m)
	case proto.Message:
		data, err = marshalAny(m)
	default:
		err = fmt.Errorf("encode: %T is not a protobuf message", v)
	}
	c.Sent.Add(uint64(data.Len()))
	return data, err
}

// marshalAny is gRPC's own codec, but for the size of its memory: see chunkSize.
func marshalAny(m proto.Message) (_ mem.BufferSlice, err error) {
	data := encodePooled(proto.Size(m), func(b []byte) []byte {
		b, err = proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(b, m)
		return b
	}).data
	if err != nil {
		data.Free()
		return nil, err
	}
	return data, nil
}

// Unmarshal implements encoding.CodecV2. The message shares nothing with data.
func (c *Codec) Unmarshal(data mem.BufferSlice, v any) error {
	c.Received.Add(uint64(data.Len()))
	var err error
	switch m := v.(type) {
	case *pb.PutRequest:
		err = decodePut(flatten(data), m)
	case *pb.TxnRequest:
		if !decodeTxn(flatten(data), m) {
			m.Reset()
			return c.proto.Unmarshal(data, v)
		}
	case *pb.RangeRequest:
		err = decodeRange(flatten(data), m)
	case *pb.LeaseKeepAliveRequest:
		err = decodeKeepAlive(flatten(data), m)
	default:
		return c.proto.Unmarshal(data, v)
	}
	if err != nil {
		return fmt.Errorf("failed to unmarshal, message is %T: %w", v, err)
	}
	return nil
}

// flatten is data as one slice. It copies only what came in several pieces.
func flatten(data mem.BufferSlice) []byte {
	if len(data) == 1 {
		return data[0].ReadOnlyData()
	}
	return data.Materialize()
}
