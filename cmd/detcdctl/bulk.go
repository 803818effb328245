package main

import (
	"bytes"
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/pbfield"
	"github.com/detcd/detcd/statemachine/store"
)

// bulkDialOptions make a large result cheaper to receive. They do not suit a command with many
// connections, or one that keeps a few keys of many responses: a key keeps its neighbors in memory.
func bulkDialOptions() []grpc.DialOption {
	// This is the window that gRPC's default reaches at most, after many pings and updates.
	const windowBytes = 16 << 20
	return []grpc.DialOption{
		grpc.WithStaticStreamWindowSize(windowBytes),
		grpc.WithStaticConnWindowSize(windowBytes),
		grpc.WithReadBufferSize(256 << 10),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(rangeCodec{encoding.GetCodecV2("proto")})),
	}
}

// rangeCodec is gRPC's protobuf codec, except that it does not copy the keys and values of a range.
// The page faults for those copies would be most of what `get` costs.
type rangeCodec struct{ encoding.CodecV2 }

// Name is empty, as gRPC would add any other to the content type.
func (rangeCodec) Name() string { return "" }

func (c rangeCodec) Unmarshal(data mem.BufferSlice, v any) error {
	if m, ok := v.(*pb.RangeResponse); ok && decodeRange(data, m) {
		return nil
	}
	return c.CodecV2.Unmarshal(data, v)
}

// Fields of etcdserverpb.RangeResponse.
const (
	rangeHeader, rangeKVs = pbfield.Bytes | 1, pbfield.Bytes | 2
	rangeMore, rangeCount = pbfield.Int | 3, pbfield.Int | 4
)

// slabKeyValues is the most key-values that share an allocation.
const slabKeyValues = 512

// decodeRange decodes a response whose keys and values then refer to data. It returns false for
// anything unusual, such as an unknown field, which is left to the library.
func decodeRange(data mem.BufferSlice, m *pb.RangeResponse) bool {
	data.Ref() // never freed, so that gRPC does not reuse the buffers
	in := fieldScanner{reader: data.Reader()}
	defer in.reader.Close()
	m.Reset()
	var slab []mvccpb.KeyValue
	for in.reader.Remaining() > 0 {
		r := pbfield.Read(in.next())
		switch {
		case !r.Next():
			return false
		case r.Field == rangeKVs:
			f, err := store.CheckKeyValue(r.Bytes)
			if err != nil {
				return false
			}
			if len(slab) == 0 {
				slab = make([]mvccpb.KeyValue, min(len(m.Kvs)+1, slabKeyValues))
			}
			slab[0] = mvccpb.KeyValue{
				Key: f.Key, CreateRevision: f.Create, ModRevision: f.Mod, Version: f.Number,
				Value: f.Value, Lease: f.Lease,
			}
			m.Kvs = append(m.Kvs, &slab[0])
			slab = slab[1:]
		case r.Field == rangeHeader && m.Header == nil:
			m.Header = new(pb.ResponseHeader)
			if proto.Unmarshal(r.Bytes, m.Header) != nil {
				return false
			}
		case r.Field == rangeMore:
			m.More = r.Int != 0
		case r.Field == rangeCount:
			m.Count = r.Int
		default:
			return false
		}
	}
	return true
}

// fieldScanner splits a message into its fields. It copies only those that span gRPC's buffers.
type fieldScanner struct {
	reader *mem.Reader
	parts  [][]byte
}

// next returns the next field with its tag, or nil unless it has a one-byte tag and a varint.
func (s *fieldScanner) next() []byte {
	head := s.peek(min(s.reader.Remaining(), 1+binary.MaxVarintLen64))
	number, n := protowire.ConsumeVarint(head[1:])
	if n < 0 || head[0] >= 0x80 {
		return nil
	}
	size := 1 + n
	if protowire.Type(head[0]&7) == protowire.BytesType {
		if number > uint64(s.reader.Remaining()-size) {
			return nil
		}
		size += int(number)
	}
	field := s.peek(size)
	_, _ = s.reader.Discard(size) // they remain
	return field
}

// peek returns the next n bytes, which must remain.
func (s *fieldScanner) peek(n int) []byte {
	s.parts, _ = s.reader.Peek(n, s.parts[:0])
	if len(s.parts) == 1 {
		return s.parts[0]
	}
	return bytes.Join(s.parts, nil)
}
