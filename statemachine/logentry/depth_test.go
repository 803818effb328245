package logentry

import (
	"math"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/format"
)

// nested puts a transaction within others, so that there are depth of them.
func nested(depth int, innermost *pb.TxnRequest) *pb.TxnRequest {
	r := innermost
	for range depth - 1 {
		r = &pb.TxnRequest{Success: ops{{Request: &pb.RequestOp_RequestTxn{RequestTxn: r}}}}
	}
	return r
}

// decodesByDefault says whether protobuf reads a message with its default limits.
func decodesByDefault(t *testing.T, m proto.Message) bool {
	t.Helper()
	b, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return proto.Unmarshal(b, m.ProtoReflect().New().Interface()) == nil
}

func TestCheckTxn_RefusesWhatOlderBuildsCantReadInTheLog(t *testing.T) {
	deepest := nested(MaxTxnDepth, &pb.TxnRequest{Success: ops{putOp("a")}})
	if err := CheckTxn(deepest, math.MaxInt); err != nil {
		t.Errorf("the deepest transaction is refused: %v", err)
	}
	if !decodesByDefault(t, &pb.InternalRaftRequest{Txn: deepest}) {
		t.Error("older builds can't read the deepest transaction in the log")
	}
	deeper := nested(MaxTxnDepth+1, &pb.TxnRequest{})
	if err := CheckTxn(deeper, math.MaxInt); err != ErrTxnTooDeep {
		t.Errorf("one level more: error %v", err)
	}
}

// Older builds propose any transaction that protobuf reads as a client's request.
func TestProposal_TheDeepestTxnOfAnOlderBuildIsRead(t *testing.T) {
	innermost := &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("a")}}}
	txn := nested(MaxTxnDepth+1, innermost)
	request := &pb.InternalRaftRequest{Txn: txn}
	if !decodesByDefault(t, txn) || decodesByDefault(t, request) {
		t.Fatal("the transaction is not the deepest that a client can send")
	}
	for version := format.Oldest; version <= format.Newest; version++ {
		entry := NewBatch(Origin{}, []*pb.InternalRaftRequest{request})
		read, err := Decode(entry.Encode(version), format.Newest)
		if err != nil {
			t.Fatalf("format version %d: %v", version, err)
		}
		if !proto.Equal(read.Requests[0], request) {
			t.Errorf("format version %d: another request is read", version)
		}
	}
}
