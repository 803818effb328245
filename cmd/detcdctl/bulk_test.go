package main

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"
)

// inFrames splits a message as gRPC receives it.
func inFrames(b []byte, size int) (data mem.BufferSlice) {
	for frame := range slices.Chunk(b, size) {
		data = append(data, mem.SliceBuffer(frame))
	}
	return data
}

func TestRangeCodec_ReadsAsTheLibraryDoes(t *testing.T) {
	codec := rangeCodec{encoding.GetCodecV2("proto")}
	keyValue := rapid.Custom(func(t *rapid.T) *mvccpb.KeyValue {
		number := func() int64 { return rapid.Int64().Draw(t, "number") }
		return &mvccpb.KeyValue{
			Key:         rapid.SliceOfN(rapid.Byte(), 1, 20).Draw(t, "key"),
			Value:       rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(t, "value"),
			ModRevision: rapid.Int64Min(1).Draw(t, "mod"),
			Version:     number(), CreateRevision: number(), Lease: number(),
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		b, _ := proto.Marshal(&pb.RangeResponse{
			Header: &pb.ResponseHeader{Revision: 7}, Kvs: rapid.SliceOf(keyValue).Draw(t, "kvs"),
			More: rapid.Bool().Draw(t, "more"), Count: rapid.Int64().Draw(t, "count"),
		})
		size := rapid.IntRange(1, 300).Draw(t, "frame")
		if !decodeRange(inFrames(b, size), new(pb.RangeResponse)) {
			t.Fatal("a usual response is left to the library")
		}
		for range 4 { // intact at first
			got, want := new(pb.RangeResponse), new(pb.RangeResponse)
			err, wantErr := codec.Unmarshal(inFrames(b, size), got), proto.Unmarshal(b, want)
			if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(got, want) {
				t.Fatalf("%x: %v, %v; want %v, %v", b, got, err, want, wantErr)
			}
			b[rapid.IntRange(0, len(b)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "byte")
		}
	})
}

// freeCounter is a buffer pool that counts the buffers that it gets back.
type freeCounter struct {
	mem.BufferPool
	freed int
}

func (p *freeCounter) Put(*[]byte) { p.freed++ }

func TestRangeCodec_KeepsTheBuffersInsteadOfCopying(t *testing.T) {
	const keys = 10_000
	kv := &mvccpb.KeyValue{Key: []byte("key"), Value: make([]byte, 100), ModRevision: 2}
	b, _ := proto.Marshal(&pb.RangeResponse{Kvs: slices.Repeat([]*mvccpb.KeyValue{kv}, keys)})
	pool := new(freeCounter)
	allocations := testing.AllocsPerRun(1, func() {
		data := mem.BufferSlice{mem.NewBuffer(&b, pool)}
		defer data.Free() // as gRPC does
		if !decodeRange(data, new(pb.RangeResponse)) {
			t.Error("the response is left to the library")
		}
	})
	if allocations > keys/100 || pool.freed > 0 {
		t.Errorf("%v allocations, and %d buffers are reused", allocations, pool.freed)
	}
}
