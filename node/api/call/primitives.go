package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/statemachine"
)

// This file has request builders for the lock and election services.

// revisionEquals compares a key's create or mod revision, which is 0 for a missing key.
func revisionEquals(target pb.Compare_CompareTarget, key []byte, rev int64) *pb.Compare {
	c := &pb.Compare{Key: key, Target: target, Result: pb.Compare_EQUAL}
	if target == pb.Compare_CREATE {
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: rev}
	} else {
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: rev}
	}
	return c
}

func putOp(key, value []byte, lease int64) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value, Lease: lease}}}
}

func rangeOp(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

func deleteOp(key []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key}}}
}

// firstCreatedRequest returns a request for the oldest key under a prefix. That may belong to
// another queue, with a longer name.
func firstCreatedRequest(prefix []byte) *pb.RangeRequest {
	return &pb.RangeRequest{Key: prefix, RangeEnd: prefixEnd(prefix), Limit: 1,
		SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND}
}

// queuePrefix returns the key prefix of a lock or an election.
func queuePrefix(name []byte) []byte {
	return append(append(make([]byte, 0, len(name)+1), name...), '/')
}

// prefixEnd returns the range end for a prefix that ends in a slash.
func prefixEnd(prefix []byte) []byte {
	last := len(prefix) - 1
	return append(prefix[:last:last], prefix[last]+1)
}

// currentKey returns a key at the view's revision, without its value, or nil.
func currentKey(v *statemachine.View, key []byte) *mvccpb.KeyValue {
	res, err := v.Range(&pb.RangeRequest{Key: key, KeysOnly: true})
	if err != nil {
		panic("call: cannot read the view's current revision: " + err.Error())
	}
	if res.Len() == 0 {
		return nil
	}
	return res.KeyValue(0)
}
