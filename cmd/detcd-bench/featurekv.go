package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"
)

// This file has the scenarios of the KV and Maintenance services.

// In a request for listing, these stand for session.marked and shape.page.
const (
	markedRevision = -1
	drawnPage      = -1
)

func keysScenario() scenario {
	type req = pb.RangeRequest
	const (
		earlyRevision = 2
		descend       = pb.RangeRequest_DESCEND
	)
	return scenario{name: "keys", size: 10_000, steps: []step{
		writing("load by txns", perKey, loadKeys),
		reading("watch catch-up", perEvent, func(s *session) int { return s.catchUp(s.n, false) }),
		setup(func(s *session) {
			s.marked = s.revision()
			s.load(s.n/3, func(i int) *pb.RequestOp { return putOp(s.key(3*i), s.value(3*i, 1)) })
		}),
		reading("get", perCall, getKeys),
		reading("get, 1 caller", perCall, func(s *session) int {
			return s.calls(1, 100, func(i int) { s.get(&req{Key: s.key(i)}) })
		}),
		reading("serializable get", perCall, func(s *session) int {
			return s.calls(s.callers, 500, func(i int) {
				s.get(&req{Key: s.key(i), Serializable: true})
			})
		}),
		listing("list", perKey, &req{}),
		reading("RangeStream", perKey, streamKeys),
		listing("keys_only", perKey, &req{KeysOnly: true}),
		listing("count_only", perCall, &req{CountOnly: true}),
		listing("first page", perCall, &req{Limit: drawnPage}),
		listing("last 10 keys", perCall, &req{SortOrder: descend, Limit: 10}),
		sorting("create revision", pb.RangeRequest_CREATE, &req{}),
		sorting("create revision, limit 1", pb.RangeRequest_CREATE, &req{Limit: 1}),
		sorting("create revision, keys_only, limit 10", pb.RangeRequest_CREATE,
			&req{KeysOnly: true, Limit: 10}),
		sorting("mod revision, limit 10", pb.RangeRequest_MOD, &req{SortOrder: descend, Limit: 10}),
		sorting("version, limit 10", pb.RangeRequest_VERSION, &req{Limit: 10}),
		sorting("value, limit 10", pb.RangeRequest_VALUE, &req{Limit: 10}),
		listing("min_mod_revision", perKey, &req{MinModRevision: markedRevision}),
		listing("min_mod_revision, keys_only", perKey,
			&req{MinModRevision: markedRevision, KeysOnly: true}),
		listing("max_create_revision, limit 10", perKey,
			&req{MaxCreateRevision: earlyRevision, Limit: 10}),
		listing("old revision", perKey, &req{Revision: markedRevision}),
		listing("old revision, keys_only", perKey, &req{Revision: markedRevision, KeysOnly: true}),
		listing("old revision, count_only", perKey,
			&req{Revision: markedRevision, CountOnly: true}),
		listing("early revision, limit 10", perKey, &req{Revision: earlyRevision, Limit: 10}),
		reading("txn that compares all", perKey, func(s *session) int {
			all := exists([]byte(s.prefix))
			all.RangeEnd = prefixEnd(all.Key)
			s.txn(&pb.TxnRequest{Compare: []*pb.Compare{all}})
			return s.n
		}),
		writing("txn that lists and writes", perKey, func(s *session) int {
			ops := []*pb.RequestOp{rangeOp(s.all(&req{})), putOp([]byte("other"), nil)}
			return s.n * s.each(1, 4, func(int) { s.txn(&pb.TxnRequest{Success: ops}) })
		}),
		writing("put", perCall, putKeys),
		writing("put, 1 caller", perCall, func(s *session) int {
			return s.calls(1, 1000, func(i int) { s.put(s.key(i), s.value(i, 3)) })
		}),
		writing("delete", perCall, func(s *session) int {
			return s.each(s.callers, s.n/10, func(i int) {
				deleted := s.must(s.kv.DeleteRange(s.ctx, &pb.DeleteRangeRequest{Key: s.key(i)}))
				s.record(deleted.Deleted)
			})
		}),
		setup(func(s *session) {
			s.marked = s.revision()
			deleteKeys(s)
		}),
		listing("first key, all deleted", perKey, &req{Limit: 1}),
		listing("page before their deletion", perKey,
			&req{Revision: markedRevision, Limit: drawnPage}),
		writing("compact deleted keys", perKey, compact),
	}}
}

// valueScenarios have values just above the sizes at which servers are likely to change their ways.
func valueScenarios() (all []scenario) {
	const updates = 2 // of each key
	steps := []step{
		writing("put", perCall, func(s *session) int {
			s.each(s.callers, s.n, func(i int) { s.put(s.key(i), s.value(i, 0)) })
			s.marked = s.revision()
			return s.n
		}),
		writing("first get", perCall, func(s *session) int {
			return s.each(s.callers, s.n, func(i int) { s.get(&pb.RangeRequest{Key: s.key(i)}) })
		}),
		reading("get", perCall, getKeys),
		reading("get of one key", perCall, func(s *session) int {
			return s.calls(s.callers, 100, func(int) { s.get(&pb.RangeRequest{Key: s.key(0)}) })
		}),
		listing("list", perKey, &pb.RangeRequest{}),
		sorting("value, limit 10", pb.RangeRequest_VALUE, &pb.RangeRequest{Limit: 10}),
		reading("watch catch-up", perEvent, func(s *session) int { return s.catchUp(s.n, false) }),
		writing("compare the value and update", perCall, func(s *session) int {
			for version := range updates {
				s.each(s.callers, s.n, func(i int) { s.swap(i, version) })
			}
			return updates * s.n
		}),
		reading("watch catch-up with prev_kv", perEvent, func(s *session) int {
			return s.catchUp(updates*s.n, true)
		}),
		reading("get at an old revision", perCall, func(s *session) int {
			return s.calls(s.callers, 100, func(i int) {
				s.get(&pb.RangeRequest{Key: s.key(i), Revision: s.marked})
			})
		}),
		reading("snapshot", perKey, saveSnapshot),
	}
	for _, sc := range []scenario{
		{name: "64 KiB values", size: 100, valueBytes: 64<<10 + 1},
		{name: "8 KiB values", size: 400, valueBytes: 8<<10 + 1},
		{name: "1 KiB values", size: 800, valueBytes: 1<<10 + 1},
		{name: "small values", size: 800},
		{name: "1 MiB values", size: 6, valueBytes: 1 << 20, flags: "--max-request-bytes=4194304"},
		{name: "64 KiB random values", size: 100, valueBytes: 64<<10 + 1, random: true},
		{name: "1 KiB random values", size: 800, valueBytes: 1<<10 + 1, random: true},
	} {
		sc.steps = steps
		if !sc.random && sc.valueBytes < 1<<20 {
			three := onThreeMembers(sc)
			three.size /= 2 // each write costs three times as much
			all = append(all, three)
		}
		// The others write over 5,000 entries. A new member of etcd 3.7.5 then never catches up: it
		// logs "too many requests" in a loop. The maintenance scenario has small values instead.
		if sc.valueBytes > 64<<10 {
			sc.steps = slices.Concat(steps, []step{writing("member add", perKey, addMember)})
		}
		all = append(all, sc)
	}
	return all
}

func txnScenario() scenario {
	type txn = pb.TxnRequest
	// sending builds a txn of the scenario's size, with one call of add for each key.
	sending := func(name string, writes bool, add func(s *session, t *txn, i int)) step {
		return step{name: name, unit: perOp, once: writes, run: func(s *session) int {
			t := &txn{}
			for i := range s.n {
				add(s, t, i)
			}
			return s.n * s.calls(1, 12_000/s.n+1, func(int) { s.txn(t) })
		}}
	}
	put := func(s *session, i int) *pb.RequestOp { return putOp(s.key(i), s.value(i, 1)) }
	return scenario{name: "txns", size: 100, flags: "--max-txn-ops=10000", steps: []step{
		setup(func(s *session) { loadKeys(s) }),
		sending("gets", false, func(s *session, t *txn, i int) {
			t.Success = append(t.Success, rangeOp(&pb.RangeRequest{Key: s.key(i)}))
		}),
		sending("compares", false, func(s *session, t *txn, i int) {
			t.Compare = append(t.Compare, exists(s.key(i)))
		}),
		sending("puts", true, func(s *session, t *txn, i int) {
			t.Success = append(t.Success, put(s, i))
		}),
		sending("compares and puts", true, func(s *session, t *txn, i int) {
			t.Compare = append(t.Compare, exists(s.key(i)))
			t.Success = append(t.Success, put(s, i))
		}),
		sending("nested txns", true, func(s *session, t *txn, i int) {
			t.Success = append(t.Success, txnOp(exists(s.key(i)), put(s, i)))
		}),
		sending("deeply nested txns", true, func(s *session, t *txn, i int) {
			if i%4 == 0 {
				t.Success = []*pb.RequestOp{txnOp(exists(s.key(i)), t.Success...)}
			}
			t.Success = append(t.Success, put(s, i))
		}),
		sending("nested txns that delete ranges", true, func(s *session, t *txn, i int) {
			children := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
				RequestDeleteRange: deletePrefix(append(s.key(i), '/'))}}
			t.Success = append(t.Success, txnOp(exists(s.key(i)), children, put(s, i)))
		}),
	}}
}

func hotKeyScenario() scenario {
	return scenario{name: "hot key", size: 2000, programs: []string{programCtl}, steps: []step{
		writing("put", perCall, func(s *session) int {
			return s.each(s.callers, s.n, func(int) { s.put(s.key(0), s.value(0, 0)) })
		}),
		reading("get at an old revision", perCall, func(s *session) int {
			return s.calls(s.callers, 200, func(i int) {
				s.get(&pb.RangeRequest{Key: s.key(0), Revision: int64(2 + i)})
			})
		}),
		reading("watch catch-up with prev_kv", perEvent, func(s *session) int {
			return s.catchUp(s.n, true)
		}),
		setup(func(s *session) { s.put([]byte("other"), nil) }),
		reading("watch catch-up of another key", "version", func(s *session) int {
			s.watchAll(1, 1, func(int) *pb.WatchCreateRequest {
				return &pb.WatchCreateRequest{Key: []byte("other"), StartRevision: 1}
			})
			return s.n
		}),
		reading("hashkv", "version", hashKV),
		reading("snapshot", "version", saveSnapshot),
		inspecting("blame", "version", func(s *session) string { return string(s.key(0)) }),
		inspecting("history", "version", func(s *session) string { return string(s.key(0)) }),
		writing("restart", "version", restartMember),
		writing("compact", "version", compact),
	}}
}

func longKeysScenario() scenario {
	return scenario{name: "long keys", size: 800, keyPadding: 4000, steps: []step{
		writing("put", perCall, func(s *session) int {
			return s.each(s.callers, s.n, func(i int) { s.put(s.key(i), s.value(i, 0)) })
		}),
		reading("get", perCall, getKeys),
		listing("keys_only", perKey, &pb.RangeRequest{KeysOnly: true}),
		listing("last 10 keys", perCall,
			&pb.RangeRequest{SortOrder: pb.RangeRequest_DESCEND, Limit: 10}),
		writing("restart", perKey, restartMember),
		writing("delete all", perKey, deleteKeys),
	}}
}

func maintenanceScenario() scenario {
	return scenario{name: "maintenance", size: 10_000, steps: []step{
		setup(func(s *session) { loadKeys(s) }),
		reading("idle", "second", func(s *session) int {
			sleep(s.ctx, time.Duration(s.opts.scaled(int(time.Second))))
			return 1
		}),
		reading("status", perCall, func(s *session) int {
			return s.calls(s.callers, 200, func(int) {
				status := s.must(pb.NewMaintenanceClient(s.conn).Status(s.ctx, &pb.StatusRequest{}))
				s.record(status.Header.Revision)
			})
		}),
		reading("member list", perCall, func(s *session) int {
			return s.calls(s.callers, 200, func(int) {
				r := s.must(pb.NewClusterClient(s.conn).MemberList(s.ctx, &pb.MemberListRequest{}))
				s.record(int64(len(r.Members)))
			})
		}),
		reading("hashkv", perKey, hashKV),
		reading("snapshot", perKey, saveSnapshot),
		writing("defragment", perKey, func(s *session) int {
			s.must(pb.NewMaintenanceClient(s.conn).Defragment(s.ctx, &pb.DefragmentRequest{}))
			return s.n
		}),
		writing("restart", perKey, restartMember),
		writing("member add", perKey, addMember),
	}}
}

// listing is a step that sends r for all of the scenario's keys.
func listing(name, unit string, r *pb.RangeRequest) step {
	return reading(name, unit, func(s *session) int {
		s.get(s.all(r))
		if unit == perKey {
			return s.n
		}
		return 1
	})
}

// sorting is listing with a sort, ascending by default. Without an order, etcd would apply the
// limit before it sorts.
func sorting(name string, by pb.RangeRequest_SortTarget, r *pb.RangeRequest) step {
	r.SortTarget = by
	r.SortOrder = cmp.Or(r.SortOrder, pb.RangeRequest_ASCEND)
	return listing("sort by "+name, perKey, r)
}

// all completes a request for listing.
func (s *session) all(template *pb.RangeRequest) *pb.RangeRequest {
	r := proto.CloneOf(template)
	r.Key = []byte(s.prefix)
	r.RangeEnd = prefixEnd(r.Key)
	for _, revision := range []*int64{&r.Revision, &r.MinModRevision} {
		if *revision == markedRevision {
			*revision = s.marked
		}
	}
	if r.Limit == drawnPage {
		r.Limit = int64(s.page)
	}
	return r
}

// loadKeys writes the scenario's keys.
func loadKeys(s *session) int {
	return s.load(s.n, func(i int) *pb.RequestOp { return putOp(s.key(i), s.value(i, 0)) })
}

// load sends n puts in txns. They are sequential, so that all servers assign the same revisions.
func (s *session) load(n int, put func(i int) *pb.RequestOp) int {
	for first := 0; first < n; first += opsPerTxn {
		t := &pb.TxnRequest{}
		for i := first; i < min(first+opsPerTxn, n); i++ {
			t.Success = append(t.Success, put(i))
		}
		s.txn(t)
	}
	return n
}

func getKeys(s *session) int {
	return s.calls(s.callers, 200, func(i int) { s.get(&pb.RangeRequest{Key: s.key(i)}) })
}

func putKeys(s *session) int {
	return s.calls(s.callers, 3000, func(i int) { s.put(s.key(i), s.value(i, 2)) })
}

func streamKeys(s *session) int {
	stream := s.must(s.kv.RangeStream(s.ctx, s.all(&pb.RangeRequest{})))
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return s.n
		}
		s.check(err)
		for _, kv := range chunk.RangeResponse.GetKvs() {
			s.record(0, kv.Key, kv.Value)
		}
	}
}

func deleteKeys(s *session) int {
	s.record(s.must(s.kv.DeleteRange(s.ctx, deletePrefix([]byte(s.prefix)))).Deleted)
	return s.n
}

func compact(s *session) int {
	s.must(s.kv.Compact(s.ctx, &pb.CompactionRequest{Revision: s.revision(), Physical: true}))
	return s.n
}

func hashKV(s *session) int {
	s.record(int64(s.must(pb.NewMaintenanceClient(s.conn).HashKV(s.ctx, &pb.HashKVRequest{})).Hash))
	return s.n
}

func saveSnapshot(s *session) int {
	s.must(s.cluster.timeSnapshot(s.ctx))
	return s.n
}

func (s *session) revision() int64 {
	return s.must(s.kv.Range(s.ctx, &pb.RangeRequest{Key: []byte("absent")})).Header.Revision
}

func (s *session) put(key, value []byte) {
	s.must(s.kv.Put(s.ctx, &pb.PutRequest{Key: key, Value: value}))
}

// swap replaces a version of value i with the next.
func (s *session) swap(i, version int) {
	s.txn(&pb.TxnRequest{
		Compare: []*pb.Compare{{Key: s.key(i), Target: pb.Compare_VALUE,
			TargetUnion: &pb.Compare_Value{Value: s.value(i, version)}}},
		Success: []*pb.RequestOp{putOp(s.key(i), s.value(i, version+1))},
	})
}

func (s *session) get(r *pb.RangeRequest) {
	s.recordRange(r.SortTarget, s.must(s.kv.Range(s.ctx, r)))
}

// recordRange leaves out revisions, which differ after concurrent writes. If keys can tie in the
// sort, it records only the sorted field, as the API leaves their order open.
func (s *session) recordRange(sortedBy pb.RangeRequest_SortTarget, r *pb.RangeResponse) {
	s.record(r.Count)
	for i, kv := range r.Kvs {
		position := int64(i) << 32
		switch sortedBy {
		case pb.RangeRequest_CREATE:
			s.record(position + kv.CreateRevision)
		case pb.RangeRequest_MOD:
			s.record(position + kv.ModRevision)
		case pb.RangeRequest_VERSION:
			s.record(position + kv.Version)
		default:
			s.record(position, kv.Key, kv.Value)
		}
	}
}

// txn sends a txn whose comparisons must hold.
func (s *session) txn(t *pb.TxnRequest) {
	response := s.must(s.kv.Txn(s.ctx, t))
	if !response.Succeeded {
		s.check(fmt.Errorf("a comparison failed at revision %d", response.Header.Revision))
	}
	s.record(int64(len(response.Responses)))
	for _, r := range response.Responses {
		if listed := r.GetResponseRange(); listed != nil {
			s.recordRange(pb.RangeRequest_KEY, listed)
		}
	}
}

func prefixEnd(prefix []byte) []byte { return []byte(clientv3.GetPrefixRangeEnd(string(prefix))) }

func deletePrefix(prefix []byte) *pb.DeleteRangeRequest {
	return &pb.DeleteRangeRequest{Key: prefix, RangeEnd: prefixEnd(prefix)}
}

func exists(key []byte) *pb.Compare {
	return &pb.Compare{Key: key, Target: pb.Compare_VERSION, Result: pb.Compare_GREATER,
		TargetUnion: &pb.Compare_Version{}}
}

func rangeOp(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

func txnOp(condition *pb.Compare, ops ...*pb.RequestOp) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{
		RequestTxn: &pb.TxnRequest{Compare: []*pb.Compare{condition}, Success: ops}}}
}
