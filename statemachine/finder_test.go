package statemachine

import (
	"fmt"
	"math"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// unlessFlag keeps some keys if the key "flag" does not exist, and else the key "other".
func unlessFlag(keys ...string) *pb.InternalRaftRequest {
	r := keeping(keys...)
	r.Txn.Compare = []*pb.Compare{{Key: []byte("flag"), Target: pb.Compare_VERSION}}
	r.Txn.Failure = keeping("other").Txn.Success
	return r
}

func TestFinder_CarriesOnlyTheTakenBranch(t *testing.T) {
	nested := &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestTxn{RequestTxn: unlessFlag("k").Txn}},
	}}}
	for _, request := range []*pb.InternalRaftRequest{unlessFlag("k"), nested} {
		g := newFiledMachine(t, 5)
		g.put("k", "a long value")
		g.put("other", strings.Repeat("v", 10_000))
		r := g.found(request)
		result, reads := g.answer(r)
		if result.Err != nil || reads > 0 || g.m.Revision() != 4 || RequestSize(r) > 200 {
			t.Errorf("%d bytes: error %v, %d reads, revision %d",
				RequestSize(r), result.Err, reads, g.m.Revision())
		}

		// A wrong prediction has no effect.
		r = g.found(request)
		g.put("flag", "1")
		result, reads = g.answer(r)
		if result.Err != ErrPutOff || reads > 0 || g.m.Revision() != 5 {
			t.Errorf("error %v, %d reads, revision %d", result.Err, reads, g.m.Revision())
		}
	}
}

// Members read on the spot for oversized findings, in whichever branch they take.
func TestFinder_OversizedFindingsCheckAllBranches(t *testing.T) {
	g := newFiledMachine(t, 5)
	g.put("other", "a long value")
	g.files.writeOut(g.m)
	var keys []string
	for i := range findingsBytesMost>>20 + 1 {
		keys = append(keys, fmt.Sprint("k", i))
		g.put(keys[i], strings.Repeat("v", 1<<20))
	}
	g.files.lost = true
	f := g.m.Publish().NewFinder(unlessFlag(keys...), 0)
	for f.Step(math.MaxInt) {
	}
	_, err := f.Request()
	if lost, _ := err.(*ValueError); lost == nil || string(lost.Key) != "other" {
		t.Errorf("error %v, want one about the key of the untaken branch", err)
	}
}
