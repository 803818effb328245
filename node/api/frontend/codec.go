package frontend

import (
	"errors"
	"fmt"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/gzip"  // clients may compress; limits apply once inflated
	_ "google.golang.org/grpc/encoding/proto" // registers the codec for all other messages
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// encoded is a response that is already in wire format.
type encoded struct {
	data mem.BufferSlice
	// lazy replaces data if the response is encoded while it is sent.
	lazy *lazyMessage
}

// Codec is the server's "proto" codec. It has fast paths for frequent messages, and handles the
// others as gRPC does.
type Codec struct {
	proto encoding.CodecV2
	// Received and Sent count bytes of messages.
	Received, Sent atomic.Uint64
}

// newCodec returns a new Codec.
func newCodec() *Codec { return &Codec{proto: encoding.GetCodecV2("proto")} }

var _ encoding.CodecV2 = (*Codec)(nil)

// Name implements encoding.CodecV2.
func (c *Codec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (c *Codec) Marshal(v any) (mem.BufferSlice, error) {
	var data mem.BufferSlice
	var err error
	switch m := v.(type) {
	case *encoded:
		if data = m.data; m.lazy != nil {
			err = errors.New("encode: cannot marshal a chunked message as a whole")
		}
	case *pb.PutResponse:
		data = encodePut(m)
	case *pb.TxnResponse:
		if data = encodePuts(m); data == nil {
			data, err = marshalGeneric(m)
		}
	case *pb.LeaseKeepAliveResponse:
		data = mem.BufferSlice{mem.SliceBuffer(appendKeepAlive(nil, m))}
	case *pb.SnapshotResponse:
		data = encodeSnapshot(m)
	case proto.Message:
		data, err = marshalGeneric(m)
	default:
		err = fmt.Errorf("encode: %T is not a protobuf message", v)
	}
	c.Sent.Add(uint64(data.Len()))
	return data, err
}

// marshalGeneric is gRPC's marshaler, except for its buffer sizes. See chunkSize.
func marshalGeneric(m proto.Message) (_ mem.BufferSlice, err error) {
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
func (c *Codec) Unmarshal(data mem.BufferSlice, v any) error { return c.Decode(data.Materialize(), v) }

// Decode is Unmarshal without a copy. The message may refer to data, which must never change.
func (c *Codec) Decode(data []byte, v any) error {
	c.Received.Add(uint64(len(data)))
	var err error
	switch m := v.(type) {
	case *pb.PutRequest:
		err = decodePut(data, m)
	case *pb.TxnRequest:
		if !decodeTxn(data, m) {
			m.Reset()
			return c.proto.Unmarshal(mem.BufferSlice{mem.SliceBuffer(data)}, v)
		}
	case *pb.WatchRequest:
		if !decodeWatch(data, m) {
			return c.proto.Unmarshal(mem.BufferSlice{mem.SliceBuffer(data)}, v)
		}
	case *pb.RangeRequest:
		err = decodeRange(data, m)
	case *pb.LeaseKeepAliveRequest:
		err = decodeKeepAlive(data, m)
	default:
		return c.proto.Unmarshal(mem.BufferSlice{mem.SliceBuffer(data)}, v)
	}
	if err != nil {
		return fmt.Errorf("failed to unmarshal, message is %T: %w", v, err)
	}
	return nil
}

// flatten returns data as one slice. It copies only if there are several buffers.
func flatten(data mem.BufferSlice) []byte {
	if len(data) == 1 {
		return data[0].ReadOnlyData()
	}
	return data.Materialize()
}
