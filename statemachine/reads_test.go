package statemachine_test

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestPublish_WhatIsNotNewIsTheSameView(t *testing.T) {
	m := newMember()
	m.do(t, put("a", "1"))
	v := m.Publish()
	if m.Publish() != v {
		t.Error("nothing has changed, and there is another view")
	}
	m.do(t, put("a", "1"))
	if m.Publish() == v {
		t.Error("there is something new, and it is the same view")
	}
}

func TestRange_FiltersTakeTheirBounds(t *testing.T) {
	m := newMember()
	for _, key := range []string{"a", "b", "c", "a"} { // at the revisions 2 to 5
		m.do(t, put(key, ""))
	}
	for _, s := range []struct {
		r    *pb.RangeRequest
		keys string
	}{
		{&pb.RangeRequest{MinModRevision: 4}, "ac"}, {&pb.RangeRequest{MinModRevision: 5}, "a"}, {&pb.RangeRequest{MaxModRevision: 3}, "b"},
		{&pb.RangeRequest{MinCreateRevision: 3}, "bc"}, {&pb.RangeRequest{MaxCreateRevision: 3}, "ab"}, {&pb.RangeRequest{MinModRevision: 4, MaxModRevision: 4}, "c"},
	} {
		s.r.Key, s.r.RangeEnd = []byte("a"), []byte("z")
		res, err := m.Publish().Range(s.r)
		if err != nil {
			t.Fatal(err)
		}
		keys := ""
		for _, kv := range res.Response().GetKvs() {
			keys += string(kv.GetKey())
		}
		if keys != s.keys {
			t.Errorf("%v: %q, want %q", s.r, keys, s.keys)
		}
	}
}

// The limit counts what the filters let through, not what was looked at.
func TestRange_ALimitWithFilters(t *testing.T) {
	m := newMember()
	for _, key := range []string{"y", "a", "b", "c", "z"} { // at the revisions 2 to 6
		m.do(t, put(key, ""))
	}
	for _, r := range []*pb.RangeRequest{{MinModRevision: 6}, {MaxModRevision: 2}, {MinCreateRevision: 6}, {MaxCreateRevision: 2}} {
		r.Key, r.RangeEnd, r.Limit = []byte("a"), []byte("zz"), 1
		if res, err := m.Publish().Range(r); err != nil || len(res.Response().GetKvs()) != 1 {
			t.Errorf("%v: %v, %v", r, res.Response(), err)
		}
	}
}

func TestTxn_ACompareHoldsForEveryKeyOfItsRange(t *testing.T) {
	m := newMember()
	for _, key := range []string{"a", "b", "c", "b"} {
		m.do(t, put(key, ""))
	}
	for end, holds := range map[string]bool{"b": true, "c": false, "d": false} { // only b has a second version
		once := &pb.Compare{Key: []byte("a"), RangeEnd: []byte(end), Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{Version: 1}}
		r, err := m.Publish().Txn(&pb.TxnRequest{Compare: []*pb.Compare{once}})
		if err != nil || r.GetSucceeded() != holds {
			t.Errorf("from a up to %s: %v, %v", end, r.GetSucceeded(), err)
		}
	}
}

// A transaction is one step to a watcher: what was there before a change is what was there before the transaction.
func TestEvents_ThePreviousIsOfBeforeTheTransaction(t *testing.T) {
	m := newMember()
	m.do(t, put("a", "before"))
	m.do(t, &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: ops{txnOp(ops{putOp("a")}, nil), txnOp(ops{deleteOp("a", "")}, nil)}}})
	events, err := m.Publish().Events(m.Revision())
	if err != nil || events.Remaining() != 2 {
		t.Fatalf("%d events, %v", events.Remaining(), err)
	}
	for e, ok := events.Next(); ok; e, ok = events.Next() {
		if was := string(e.PrevKV().GetValue()); was != "before" {
			t.Errorf("change %v: it was %q", e.Revision(), was)
		}
	}
}

func TestRange_AtRevisions(t *testing.T) {
	m := newMember()
	for _, value := range []string{"2", "3", "4", "5"} { // each at the revision that it names
		m.do(t, put("a", value))
	}
	m.do(t, &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: 4}})
	for revision, want := range map[int64]any{-1: "5", 0: "5", 1: rpctypes.ErrGRPCCompacted, 3: rpctypes.ErrGRPCCompacted, 4: "4", 5: "5", 6: rpctypes.ErrGRPCFutureRev} {
		r, err := m.Publish().Range(&pb.RangeRequest{Key: []byte("a"), Revision: revision})
		if err != nil {
			if err != want {
				t.Errorf("revision %d: %v, want %v", revision, err, want)
			}
			continue
		}
		if got := string(r.Response().GetKvs()[0].GetValue()); got != want {
			t.Errorf("revision %d: %q, want %v", revision, got, want)
		}
	}
}

func TestRange_TellsNoMoreThanIsAskedFor(t *testing.T) {
	m := newMember()
	m.do(t, &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 7, TTL: 60}})
	leased := put("a", "1")
	leased.Put.Lease = 7
	m.do(t, leased)
	m.do(t, put("b", "2"))
	for _, end := range []string{"", "b", "c"} {
		keys := int64(max(1, len(end)+strings.Count(end, "c")))
		r := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte(end), KeysOnly: true}
		only, err := m.Publish().Range(r)
		if err != nil || only.Count != keys || int64(only.Len()) != keys || only.Response().GetKvs()[0].GetValue() != nil || only.Response().GetKvs()[0].GetLease() != 7 {
			t.Errorf("keys up to %q: %v, %v", end, only.Response(), err)
		}
		r.KeysOnly, r.CountOnly = false, true
		if count, err := m.Publish().Range(r); err != nil || count.Count != keys || count.Len() != 0 {
			t.Errorf("count up to %q: %v, %v", end, count.Response(), err)
		}
	}
}

// etcd sorts only the first keys if a limit comes without a sort order.
func TestRange_SortsAllKeysBeforeTheLimit(t *testing.T) {
	m := newMember()
	for i, key := range []string{"z", "y", "c", "b", "a"} {
		m.do(t, put(key, strings.Repeat("v", i)))
	}
	for _, target := range []pb.RangeRequest_SortTarget{
		pb.RangeRequest_CREATE, pb.RangeRequest_MOD, pb.RangeRequest_VALUE,
	} {
		r := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte{0}, SortTarget: target, Limit: 1}
		got, err := m.Publish().Range(r)
		if err != nil || got.Len() != 1 || !got.More || string(got.KeyValue(0).GetKey()) != "z" {
			t.Errorf("by %v: %v, %v", target, got.Response(), err)
		}
	}
}
