package statemachine_test

import (
	"fmt"
	"io"
	"runtime"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestView_RangeWeightIsAboutWhatIsRead(t *testing.T) {
	m := newMember()
	value := make([]byte, 1000)
	for i := range 100 {
		m.do(t, put(string([]byte{'k', byte(i)}), string(value)))
	}
	v := m.Publish()
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	for _, c := range []struct {
		name        string
		r           *pb.RangeRequest
		least, most int64
	}{
		{"all", all, 100_000, 200_000},
		{"a tenth", &pb.RangeRequest{Key: []byte{'k', 0}, RangeEnd: []byte{'k', 10}}, 10_000, 20_000},
		{"few of all", &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 9}, 10_000, 20_000},
		{"few, by value", &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 9,
			SortOrder: pb.RangeRequest_ASCEND, SortTarget: pb.RangeRequest_VALUE}, 100_000, 200_000},
		{"the number of all", &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true}, 0, 0},
		{"one key", &pb.RangeRequest{Key: []byte{'k', 1}}, 0, 0},
		{"none", &pb.RangeRequest{Key: []byte{'x'}, RangeEnd: []byte{'y'}}, 0, 0},
	} {
		if got := v.RangeWeight(c.r); got < c.least || got > c.most {
			t.Errorf("%s: %d bytes, want %d to %d", c.name, got, c.least, c.most)
		}
	}
}

func txnOf(ops ...*pb.RequestOp) *pb.TxnRequest { return &pb.TxnRequest{Success: ops} }

func reads(times int, r *pb.RangeRequest) *pb.RequestOp {
	ops := slices.Repeat([]*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: r}}}, times)
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: txnOf(ops...)}}
}

func TestView_WeighCountsWhatATransactionPutsItself(t *testing.T) {
	const size, times = 100_000, 50
	var puts []*pb.RequestOp
	for _, key := range []string{"k2", "k1", "z"} {
		one := put(key, string(make([]byte, size))).Put
		puts = append(puts, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: one}})
	}
	k, l := []byte("k"), []byte("l")
	for _, c := range []struct {
		r      *pb.RangeRequest
		values int64
	}{
		{&pb.RangeRequest{Key: []byte("k1")}, 1},
		{&pb.RangeRequest{Key: k}, 0},
		{&pb.RangeRequest{Key: k, RangeEnd: l}, 2},
		{&pb.RangeRequest{Key: l, RangeEnd: k}, 0},
		{&pb.RangeRequest{Key: k, RangeEnd: []byte{0}}, 3},
		{&pb.RangeRequest{Key: k, RangeEnd: l, Limit: 1}, 1},
		{&pb.RangeRequest{Key: k, RangeEnd: l, KeysOnly: true}, 0},
		{&pb.RangeRequest{Key: k, RangeEnd: l, Revision: 1}, 0},
	} {
		r := &pb.InternalRaftRequest{Txn: txnOf(append(puts, reads(times, c.r))...)}
		if got := newMember().Publish().EstimateMemory(r) / (size * times); got != c.values {
			t.Errorf("%v: each weighs as %d values, want %d", c.r, got, c.values)
		}
	}
}

// The lists of versions that a transaction has gathered take memory, too.
func TestView_TxnKeepsNoLongListsBeforeItHasRoom(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	const keys, times = 20_000, 100
	m := newMember()
	for i := range keys {
		m.do(t, put(fmt.Sprint("k", i), ""))
	}
	inUse := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	all := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	last := &pb.RangeRequest{Key: all.Key, RangeEnd: all.RangeEnd, Limit: 1, SortOrder: pb.RangeRequest_DESCEND}
	least := &pb.RangeRequest{Key: all.Key, RangeEnd: all.RangeEnd, Limit: 1,
		SortOrder: pb.RangeRequest_ASCEND, SortTarget: pb.RangeRequest_VALUE}
	const lists = 8 * keys * times
	for r, heavy := range map[*pb.RangeRequest]bool{all: true, last: false, least: true} {
		v, before := m.Publish(), inUse()
		_, err := v.TxnWithReserve(txnOf(reads(times, r)), func(bytes int64) error {
			if kept := inUse() - before; kept > lists/3 || heavy != (bytes >= lists) {
				t.Errorf("%v: keeps %d bytes, and asks for %d", r, kept, bytes)
			}
			return io.EOF
		})
		if err != io.EOF {
			t.Error(err)
		}
	}
	resp, err := m.Publish().Txn(txnOf(reads(3, all)))
	for _, op := range resp.GetResponses()[0].GetResponseTxn().GetResponses() {
		if n := len(op.GetResponseRange().GetKvs()); err != nil || n != keys {
			t.Errorf("%d keys, error %v", n, err)
		}
	}
}
