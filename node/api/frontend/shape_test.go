package frontend

import (
	"runtime"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // the first one keeps the contents of pools
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestShape_BoundsTheDecodedSize(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	const n = 20_000
	key := []byte("k")
	ops := func(op *pb.RequestOp) *pb.TxnRequest {
		return &pb.TxnRequest{Failure: slices.Repeat([]*pb.RequestOp{op}, n)}
	}
	compare := &pb.Compare{Key: key, TargetUnion: &pb.Compare_Version{}}
	compares := &pb.TxnRequest{Compare: slices.Repeat([]*pb.Compare{compare}, 20)}
	get := &pb.RangeRequest{Key: key}
	filters := &pb.WatchCreateRequest{Filters: make([]pb.WatchCreateRequest_FilterType, 10*n)}
	for i, m := range []proto.Message{
		ops(&pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: compares}}),
		ops(&pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: get}}),
		&pb.MemberAddRequest{PeerURLs: make([]string, 10*n)},
		&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: filters}},
	} {
		data, _ := proto.Marshal(m)
		decoded, before := m.ProtoReflect().New().Interface(), liveHeap()
		if err := newCodec().Decode(data, decoded); err != nil {
			t.Fatal(err)
		}
		actual := liveHeap() - before
		s := shapeOf(decoded.ProtoReflect().Descriptor(), map[protoreflect.FullName]*shape{})
		estimate := int64(len(data)) + s.growth(data, 0)
		if estimate < actual || estimate > 5*actual {
			t.Errorf("request %d takes %d bytes, and is estimated at %d", i, actual, estimate)
		}
		runtime.KeepAlive(m)
	}
}
