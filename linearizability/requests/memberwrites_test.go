package requests_test

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	. "github.com/detcd/detcd/linearizability/logtest"
	. "github.com/detcd/detcd/linearizability/observed"
	. "github.com/detcd/detcd/linearizability/requests"
)

// A lease takes two keys with it, which no client asked for.
func TestTheSearchKnowsOfLeasesThatEnd(t *testing.T) {
	requests := []proto.Message{&pb.LeaseGrantRequest{ID: 7, TTL: 5}, LeasedPut("a/1", 7), LeasedPut("b/1", 7), Put("a/2", "stays")}
	_, h := replay(t, requests...)
	for i := range h {
		h[i].Call, h[i].Return = ApplyTime(h[i].Index).Stamp-1, ApplyTime(h[i].Index).Stamp+1
	}
	log := NewLog(append(requests, &pb.LeaseRevokeRequest{ID: 7}, &pb.LeaseRevokeRequest{ID: 7})...)
	committedLog := NewCommittedLog(log, ApplyTime)
	read := func(call uint64, key, end string, kvs ...int) Operation {
		resp := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: 5}, Count: int64(len(kvs))}
		for range kvs {
			resp.Kvs = append(resp.Kvs, KV("a/2", "stays", 4, 4, 1))
		}
		return Operation{Call: call, Return: call + 1, Index: 8, Outcome: Succeeded, Request: &pb.RangeRequest{Key: []byte(key), RangeEnd: []byte(end)}, Response: resp}
	}
	all := append(h, read(1000, "a/", "a0", 1), read(1002, "b/", "b0"))
	if v := CheckWitness(log, all); v != nil {
		t.Fatalf("the witness: %v", v)
	}
	served := WithMemberWrites(committedLog, all)
	if len(served) != len(all)+1 || served[len(all)].Client != MemberClient || served[len(all)].Return != ApplyTime(8).Stamp {
		t.Fatalf("added: %v", served[len(all):])
	}
	report, v := CheckPorcupine(served)
	if v != nil || report.Undecided {
		t.Errorf("%+v, %v", report, v)
	}
	byClients := slices.DeleteFunc(slices.Clone(all), func(o Operation) bool {
		_, isGrant := o.Request.(*pb.LeaseGrantRequest)
		return isGrant
	})
	if report.Responses != len(byClients) {
		t.Errorf("clients got %d responses, and the report is %+v", len(byClients), report)
	}
	late := WithMemberWrites(committedLog, append(all, Operation{Call: 1010, Return: 1011, Index: 8, Outcome: Succeeded,
		Request: &pb.RangeRequest{Key: []byte("b/1")}, Response: &pb.RangeResponse{Header: at(5),
			Count: 1, Kvs: []*mvccpb.KeyValue{leasedKV("b/1", 7)}}}))
	if _, v := CheckPorcupine(late); v == nil {
		t.Error("a key outlives its lease, and the search finds nothing wrong")
	}
}

// A client that ends its own lease, or may have.
func TestTheSearchKnowsOfLeasesThatAreRevoked(t *testing.T) {
	_, h := replay(t, Put("a", ""), &pb.RangeRequest{Key: []byte("a")})
	h[0].Request, h[1].Response.(*pb.RangeResponse).Kvs[0].Lease = LeasedPut("a", 7), 7
	empty := Operation{Call: 20, Return: 21, Outcome: Succeeded, Request: &pb.RangeRequest{Key: []byte("a")}, Response: &pb.RangeResponse{Header: at(3)}}
	full := h[1]
	full.Call, full.Return = 30, 31
	full.Response.(*pb.RangeResponse).Header = at(3)
	h[1].Response = proto.Clone(full.Response)
	h[1].Response.(*pb.RangeResponse).Header = at(2)
	revoke := Operation{Call: 10, Return: 11, Outcome: Succeeded, Request: &pb.LeaseRevokeRequest{ID: 7}, Response: &pb.LeaseRevokeResponse{Header: at(3)}}
	lost := Operation{Call: 10, Return: Never, Request: revoke.Request}
	for _, c := range []struct {
		name string
		h    History
		fine bool
	}{
		{"it holds no key any more", History{h[0], h[1], revoke, empty}, true},
		{"it still holds one", History{h[0], h[1], revoke, full}, false},
		{"it may have happened", History{h[0], h[1], lost, empty}, true},
		{"it may not", History{h[0], h[1], lost, full}, true},
		{"it can't be undone", History{h[0], h[1], lost, empty, full}, false},
	} {
		if _, v := CheckPorcupine(c.h); (v == nil) != c.fine {
			t.Errorf("%s: %v", c.name, v)
		}
	}
}

func at(revision int64) *pb.ResponseHeader { return &pb.ResponseHeader{Revision: revision} }

func leasedKV(key string, lease int64) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte(key), CreateRevision: 3, ModRevision: 3, Version: 1, Lease: lease}
}

func TestServedWritesAreAddedOnce(t *testing.T) {
	lock := &pb.TxnRequest{Success: []*pb.RequestOp{OpPut(LeasedPut("l/7", 7))}}
	log := NewLog(&pb.LeaseGrantRequest{ID: 7, TTL: 5}, lock, Put("a", "mine"), Put("a", "maybe"), Delete("l/7"), &pb.LeaseRevokeRequest{ID: 9})
	mine := Operation{Call: 450, Return: 700, Index: 6, Outcome: Succeeded, Request: Put("a", "mine")}
	maybe := Operation{Call: 451, Return: Never, Request: Put("a", "maybe")}
	h := History{mine, maybe}
	got := WithMemberWrites(NewCommittedLog(log, ApplyTime), h)
	if len(h) != 2 || len(got) != 4 || !proto.Equal(got[2].Request, lock) || got[2].Call != 0 || got[2].Return != 500 || got[2].Index != 5 ||
		!proto.Equal(got[3].Request, Delete("l/7")) || got[3].Call != 450 || got[3].Return != 800 || got[3].Outcome != Succeeded ||
		got[3].Response.(*pb.DeleteRangeResponse).GetDeleted() != 1 {
		t.Errorf("%+v", got)
	}
}

// A transaction that is fenced by a lock's key goes through although no client ever wrote the key.
func TestTheSearchKnowsOfLocks(t *testing.T) {
	log := NewLog(Put("lock/a", ""), FencedPut("lock/a", 2, "a's"), Delete("lock/a"), FencedPut("lock/a", 2, "too late"))
	write := func(time uint64, i int, succeeded bool) Operation {
		resp := &pb.TxnResponse{Header: at(int64(2 + i)), Succeeded: succeeded}
		if !succeeded {
			resp.Header.Revision--
		} else {
			resp.Responses = []*pb.ResponseOp{{Response: &pb.ResponseOp_ResponsePut{ResponsePut: &pb.PutResponse{}}}}
		}
		return Operation{Call: time - 1, Return: time + 1, Index: uint64(4 + i), Outcome: Succeeded, Request: log[i].Request.Txn, Response: resp}
	}
	h := History{write(500, 1, true), write(700, 3, false)}
	if _, v := CheckPorcupine(h); v == nil {
		t.Error("the search takes a key for there that nobody made")
	}
	committedLog := NewCommittedLog(log, ApplyTime)
	if _, v := CheckPorcupine(WithMemberWrites(committedLog, h)); v != nil {
		t.Error(v)
	}
	h[1] = write(700, 3, true)
	if _, v := CheckPorcupine(WithMemberWrites(committedLog, h)); v == nil {
		t.Error("a write goes through when its lock is gone, and the search finds nothing wrong")
	}
}

// What ends a lease may have been its time, though a client wanted it to end, too.
func TestEndsOfLeasesAreAlwaysAdded(t *testing.T) {
	revoke := &pb.LeaseRevokeRequest{ID: 7}
	log := NewLog(&pb.LeaseGrantRequest{ID: 7, TTL: 5}, revoke)
	got := WithMemberWrites(NewCommittedLog(log, ApplyTime),
		History{{Call: 10, Return: Never, Request: revoke}})
	if len(got) != 2 || got[1].Index != 5 {
		t.Errorf("%+v", got)
	}
}

func TestTheWitnessKnowsWhatMembersAdd(t *testing.T) {
	grant := func(id, ttl int64) *pb.LeaseGrantRequest { return &pb.LeaseGrantRequest{ID: id, TTL: ttl} }
	answered := func(index uint64, r *pb.LeaseGrantRequest, id, ttl int64) Operation {
		return Operation{Call: index, Return: index + 1, Index: index, Outcome: Succeeded, Request: r,
			Response: &pb.LeaseGrantResponse{Header: &pb.ResponseHeader{Revision: 1}, ID: id, TTL: ttl}}
	}
	lost := func(r proto.Message) Operation { return Operation{Call: 1, Return: Never, Request: r} }
	none := func(*pb.InternalRaftRequest) bool { return false }
	locks := func(r *pb.InternalRaftRequest) bool { return r.GetTxn() != nil }
	lock := &pb.TxnRequest{Success: []*pb.RequestOp{OpPut(Put("l/7", ""))}}
	for _, c := range []struct {
		name   string
		log    []Applied
		h      History
		served func(*pb.InternalRaftRequest) bool
		want   string
	}{
		{"an id is given", NewLog(grant(7, 5)), History{answered(4, grant(0, 5), 7, 5)}, none, ""},
		{"a TTL is raised", NewLog(grant(7, 2)), History{answered(4, grant(7, 1), 7, 2)}, none, ""},
		{"a TTL is cut", NewLog(grant(7, 4)), History{answered(4, grant(7, 5), 7, 4)}, none, "linearizability"},
		{"another id than was asked for", NewLog(grant(8, 5)), History{answered(4, grant(7, 5), 8, 5)}, none, "linearizability"},
		{"an id is given, and nobody knows", NewLog(grant(9, 5)), History{lost(grant(0, 5))}, none, ""},
		{"an id is given twice for one request", NewLog(grant(9, 5), grant(8, 5)), History{lost(grant(0, 5))}, none, "unasked"},
		{"an id was asked for, and nobody knows", NewLog(grant(9, 5)), History{lost(grant(9, 4))}, none, ""},
		{"a lease that nobody asked for", NewLog(grant(9, 5)), History{lost(grant(8, 5))}, none, "unasked"},
		{"a lock's key", NewLog(lock), nil, locks, ""},
		{"a lock's key that nobody asked for", NewLog(lock), nil, none, "unasked"},
		{"a put beside the locks", NewLog(Put("a", "1")), nil, locks, "unasked"},
	} {
		t.Run(c.name, func(t *testing.T) { WantViolation(t, CheckWitnessWithMemberWrites(c.log, c.h, c.served), c.want) })
	}
}
