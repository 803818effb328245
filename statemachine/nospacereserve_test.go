package statemachine_test

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// raiseTo makes a format version the machine's.
func (m *member) raiseTo(tb testing.TB, to format.Version) {
	tb.Helper()
	if _, fresh := m.propose(logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: m.index + 1}, Raise: to}); !fresh {
		tb.Fatalf("the format version is not raised to %d", to)
	}
}

// fullMember has an object of 2,000 bytes, a lease, and the alarm for space with a reserve.
func fullMember(tb testing.TB, reserve int64) *member {
	m := newMember()
	m.raiseTo(tb, format.Newest)
	m.do(tb, put("pod", strings.Repeat("p", 2000)))
	m.do(tb, put("other", ""))
	m.do(tb, &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 1, TTL: 60}})
	m.do(tb, statemachine.RaiseNoSpace(1, format.Newest, reserve))
	return m
}

func TestReserve_WhatIsStoredWhileSpaceIsOut(t *testing.T) {
	pod := func(size int) *pb.PutRequest {
		return &pb.PutRequest{Key: []byte("pod"), Value: bytes.Repeat([]byte{'u'}, size)}
	}
	op := func(r *pb.PutRequest) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	}
	txn := func(success, failure ops) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: success, Failure: failure}}
	}
	for _, s := range []struct {
		what string
		r    *pb.InternalRaftRequest
		want error
	}{
		{"an update", &pb.InternalRaftRequest{Put: pod(2000)}, nil},
		{"one that makes the object larger by little", &pb.InternalRaftRequest{Put: pod(2900)}, nil},
		{"one that makes it larger by much", &pb.InternalRaftRequest{Put: pod(3100)}, rpctypes.ErrGRPCNoSpace},
		{"a new object", put("new", ""), rpctypes.ErrGRPCNoSpace},
		{"a lease", &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 2, TTL: 60}}, nil},
		{"an object that comes to a lease", &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("pod"), IgnoreValue: true, Lease: 1}}, nil},
		{"an update within a transaction", txn(ops{op(pod(2000)), rangeOp("new")}, nil), nil},
		{"a transaction that does not take the branch with a new object", txn(ops{op(pod(2000))}, ops{putOp("new")}), nil},
		{"one that updates, and takes a branch with a new object", txn(ops{op(pod(2000)), putOp("new")}, nil), rpctypes.ErrGRPCNoSpace},
		{"one with a new object in a transaction within it", txn(ops{op(pod(2000)), txnOp(ops{putOp("new")}, nil)}, nil), rpctypes.ErrGRPCNoSpace},
		{"a deletion", &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("pod")}}, nil},
		{"a deletion within a transaction", txn(ops{deleteOp("pod", "")}, nil), nil},
	} {
		m := fullMember(t, 100_000)
		before, view := m.Revision(), m.Publish()
		if stores := s.r.GetDeleteRange() == nil && !strings.Contains(s.what, "deletion"); stores && view.ReserveAllows(s.r) != (s.want == nil) {
			t.Errorf("%s: the view says %v", s.what, view.ReserveAllows(s.r))
		}
		if got := m.do(t, s.r); got.Err != s.want {
			t.Errorf("%s: %v, want %v", s.what, got.Err, s.want)
		}
		if s.want != nil && m.Revision() != before {
			t.Errorf("%s is refused, and has changed something", s.what)
		}
	}
}

// Updates use the reserve up. A compaction gives it back that frees what they have replaced.
func TestReserve_HasAnEnd(t *testing.T) {
	const reserve = 20_000
	m := fullMember(t, reserve)
	stored := func() int64 {
		m.Publish()
		for m.CompactStep(100) {
		}
		total, _ := m.Publish().Sizes()
		return total
	}
	began := stored()
	updates := func() (n int) {
		for ; m.do(t, put("pod", strings.Repeat("u", 2000))).Err == nil; n++ {
			if n > reserve/2000 {
				t.Fatal("the reserve has no end")
			}
		}
		return n
	}
	compact := func(to int64) {
		if r := m.do(t, &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: to}}); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	if n := updates(); n != 9 {
		t.Errorf("%d updates within the reserve", n)
	}
	if now := stored(); now > began+reserve {
		t.Errorf("%d bytes are stored, and there were %d as the alarm came up", now, began)
	}
	compact(m.Revision() - 8)
	if n := updates(); n != 0 {
		t.Errorf("%d updates, and hardly anything was freed", n)
	}
	m.do(t, &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("other")}})
	compact(m.Revision() - 1)
	if n := updates(); n != 9 {
		t.Errorf("%d updates after what was replaced has gone", n)
	}
	compact(m.Revision())
	if n := updates(); n != 9 {
		t.Errorf("%d updates after a compaction to the newest revision", n)
	}
	if now := stored(); now > began+reserve {
		t.Errorf("%d bytes are stored after compactions, and there were %d as the alarm came up", now, began)
	}
	if r := m.do(t, &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("pod")}}); r.Err != nil {
		t.Errorf("a deletion with the reserve used up: %v", r.Err)
	}
}

// Members of an older build know no reserve, and must do the same with each entry.
func TestReserve_NoneInAnOlderFormat(t *testing.T) {
	m := newMember()
	m.raiseTo(t, format.Reserve-1)
	m.do(t, put("pod", ""))
	m.do(t, statemachine.RaiseNoSpace(1, format.Reserve, 1<<20)) // of a member that is ahead of its cluster
	if r := m.do(t, put("pod", "")); r.Err != rpctypes.ErrGRPCNoSpace || m.Publish().LacksAlarm(1, 1<<20) {
		t.Errorf("an update: %v", r.Err)
	}
	m.raiseTo(t, format.Reserve)
	if r := m.do(t, put("pod", "")); r.Err != rpctypes.ErrGRPCNoSpace || !m.Publish().LacksAlarm(1, 1<<20) {
		t.Errorf("an update under an alarm from before: %v", r.Err)
	}
	m.do(t, statemachine.RaiseNoSpace(1, format.Reserve, 1<<20))
	if r := m.do(t, put("pod", "")); r.Err != nil || m.Publish().LacksAlarm(1, 1<<20) {
		t.Errorf("an update once the alarm was raised again: %v", r.Err)
	}
	m.do(t, statemachine.RaiseNoSpace(2, format.Reserve, 10))
	if r := m.do(t, put("pod", "")); r.Err != rpctypes.ErrGRPCNoSpace {
		t.Errorf("an update with a second alarm, whose reserve has no room: %v", r.Err)
	}
}

// A member that has less room now says so, and lends no more again.
func TestReserve_IsLentOnce(t *testing.T) {
	m := fullMember(t, 10_000)
	m.do(t, statemachine.RaiseNoSpace(1, format.Newest, 1<<30))
	if m.Publish().LacksAlarm(1, 10_000) || !m.Publish().LacksAlarm(1, 9_999) {
		t.Error("a second alarm lends more")
	}
	m.do(t, statemachine.RaiseNoSpace(1, format.Newest, 1000))
	if r := m.do(t, put("pod", strings.Repeat("u", 2000))); r.Err != rpctypes.ErrGRPCNoSpace {
		t.Errorf("an update of 2,000 bytes with 1,000 left: %v", r.Err)
	}
}

// What goes on while alarms are up is what the naive model says, and what a view says before.
func TestReserve_IsAsTheModelSays(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		machine, naive := statemachine.New(), model.New()
		index := uint64(0)
		apply := func(e *logentry.Proposal) statemachine.Result {
			index++
			e.Origin = logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index}
			results, _ := machine.Apply(index, 1, e, true)
			return results[0]
		}
		apply(&logentry.Proposal{Raise: format.Newest})
		for range rapid.IntRange(1, 80).Draw(t, "requests") {
			r := world{rev: naive.Revision(), compacted: naive.CompactRevision()}.genRequest(t)
			switch rapid.IntRange(0, 11).Draw(t, "alarm") {
			case 0:
				r = statemachine.RaiseNoSpace(rapid.Uint64Range(1, 2).Draw(t, "whose"), format.Newest, rapid.Int64Range(1, 1500).Draw(t, "reserve"))
			case 1:
				action := pb.AlarmRequest_AlarmAction(rapid.IntRange(1, 2).Draw(t, "action"))
				r = &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_NOSPACE, MemberID: rapid.Uint64Range(1, 2).Draw(t, "whose")}}
			}
			if r.Txn != nil && logentry.CheckTxn(r.Txn, 128) != nil || r.Put != nil && logentry.CheckPut(r.Put) != nil {
				continue // such a request is never proposed
			}
			view := machine.Publish()
			up, spares := len(view.Alarms()) > 0, view.ReserveAllows(r)
			want, wantErr := naive.Apply(r)
			got := apply(&logentry.Proposal{Requests: []*pb.InternalRaftRequest{proto.CloneOf(r)}})
			if got.Err != wantErr || wantErr == nil && !proto.Equal(got.Response, want) {
				t.Fatalf("%v\n got %v, %v\nwant %v, %v", r, got.Response, got.Err, want, wantErr)
			}
			stores := r.Put != nil || r.LeaseGrant != nil
			if full := errors.Is(got.Err, rpctypes.ErrGRPCNoSpace); up && stores && (full && spares || got.Err == nil && !spares) {
				t.Fatalf("%v is answered %v, and the view before says %v", r, got.Err, spares)
			}
		}
		restored, err := statemachine.Restore(bytes.NewReader(snapshotOf(t, machine)))
		if err != nil || restored.StateHash() != machine.StateHash() {
			t.Fatalf("restored: %v", err)
		}
	})
}

// reserveHash is the state hash of the state in testdata/snapshot-7.bin.
const reserveHash = 0x1dc66bedc9cf12c6

// A snapshot of format 7, the first one with reserves, is read, and is written again byte for byte.
func TestSnapshot_FormatSevenStays(t *testing.T) {
	const file = "testdata/snapshot-7.bin"
	m := newMember()
	m.raiseTo(t, format.Reserve)
	m.do(t, put("pod", "1"))
	m.do(t, statemachine.RaiseNoSpace(1, format.Reserve, 1000))
	m.do(t, put("pod", "2"))
	m.do(t, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE}})
	if *rewrite {
		if err := os.WriteFile(file, snapshotBytes(t, m.Machine), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	got, err := statemachine.Restore(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	if got.StateHash() != reserveHash || m.StateHash() != reserveHash {
		t.Errorf("state hash %#x, of the same entries applied now %#x; it was %#x", got.StateHash(), m.StateHash(), uint64(reserveHash))
	}
	if !bytes.Equal(snapshotBytes(t, got), data) || !bytes.Equal(snapshotBytes(t, m.Machine), data) {
		t.Error("the same state is written otherwise now")
	}
}
