package requests_test

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	. "github.com/detcd/detcd/linearizability/observed"
	. "github.com/detcd/detcd/linearizability/requests"
)

func TestWhatIsWrongWithARequestHasItRefused(t *testing.T) {
	put := func(key string) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key)}}}
	}
	del := func(key, end string) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)}}}
	}
	nested := func(then, or []*pb.RequestOp) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: then, Failure: or}}}
	}
	ops := func(ops ...*pb.RequestOp) []*pb.RequestOp { return ops }
	txn := func(all ...*pb.RequestOp) proto.Message { return &pb.TxnRequest{Success: all} }
	for _, c := range []struct {
		name    string
		request proto.Message
		fault   error
	}{
		{"a put", &pb.PutRequest{Key: []byte("k")}, nil},
		{"no key", &pb.PutRequest{}, rpctypes.ErrGRPCEmptyKey},
		{"a value to be ignored", &pb.PutRequest{Key: []byte("k"), Value: []byte("v"), IgnoreValue: true}, rpctypes.ErrGRPCValueProvided},
		{"an unknown order", &pb.RangeRequest{Key: []byte("k"), SortOrder: 7}, rpctypes.ErrGRPCInvalidSortOption},
		{"a key put twice", txn(put("a"), put("a")), rpctypes.ErrGRPCDuplicateKey},
		{"a key put and deleted", txn(put("b"), del("a", "c")), rpctypes.ErrGRPCDuplicateKey},
		{"all keys from one on are deleted, and one is put", txn(put("b"), del("a", "\x00")), nil},
		{"a key put in either branch", txn(nested(ops(put("a")), ops(put("a")))), nil},
		{"a key put in a branch and beside it", txn(nested(nil, ops(put("a"))), put("a")), rpctypes.ErrGRPCDuplicateKey},
		{"put in one, deleted in the next", txn(nested(ops(put("a")), nil), nested(ops(del("a", "")), nil)), nil},
		{"deleted in one, put in the next", txn(nested(ops(del("a", "")), nil), nested(ops(put("a")), nil)), rpctypes.ErrGRPCDuplicateKey},
		{"four operations", txn(put("a"), put("b"), put("c"), put("d")), rpctypes.ErrGRPCTooManyOps},
		{"one and three within", txn(nested(ops(put("a"), put("b"), put("c")), nil)), rpctypes.ErrGRPCTooManyOps},
		{"large", &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 100)}, rpctypes.ErrGRPCRequestTooLarge},
	} {
		limits := Limits{TxnOps: 3, RequestBytes: 90}
		for _, answer := range []error{nil, rpctypes.ErrGRPCEmptyKey, rpctypes.ErrGRPCDuplicateKey, rpctypes.ErrGRPCTooManyOps, c.fault} {
			o := Operation{Request: c.request, Outcome: Succeeded, Err: answer}
			if answer != nil {
				o.Outcome = Rejected
			}
			if v := CheckValidation(nil, History{o}, limits); (v == nil) != (answer == c.fault) {
				t.Errorf("%s, answered with %v: %v", c.name, answer, v)
			}
		}
	}
	log := []Applied{{Index: 4, Request: &pb.InternalRaftRequest{Put: &pb.PutRequest{}}}}
	if CheckValidation(log, nil, Limits{TxnOps: 2, RequestBytes: 90}) == nil {
		t.Error("a put without a key is in the log, and nobody noticed")
	}
}
