package statemachine_test

import (
	"errors"
	"reflect"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

func genOrigin(t *rapid.T) logentry.Origin {
	return logentry.Origin{Proposer: rapid.Uint64().Draw(t, "proposer"), Incarnation: rapid.Uint64().Draw(t, "incarnation"), Sequence: rapid.Uint64().Draw(t, "sequence")}
}

func genStrings(t *rapid.T, name string) []string {
	if list := rapid.SliceOfN(rapid.String(), 0, 3).Draw(t, name); len(list) > 0 {
		return list
	}
	return nil
}

func genChange(t *rapid.T) *logentry.MemberChange {
	return &logentry.MemberChange{
		Kind: logentry.MemberChangeKind(rapid.IntRange(int(logentry.AddVoter), int(logentry.UpdatePeerURLs)).Draw(t, "kind")),
		Member: logentry.MemberInfo{ID: rapid.Uint64().Draw(t, "id"), Name: rapid.String().Draw(t, "name"), PeerURLs: genStrings(t, "peer urls"),
			ClientURLs: genStrings(t, "client urls"), Learner: rapid.Bool().Draw(t, "learner")},
		LearnersMax: rapid.Uint64().Draw(t, "learners"),
	}
}

// genBatch makes a batch with callers and a trace, now and then.
func genBatch(t *rapid.T, e *logentry.Proposal) {
	e.Requests = []*pb.InternalRaftRequest{}
	for range rapid.IntRange(0, 4).Draw(t, "requests") {
		e.Requests = append(e.Requests, world{rev: 5, compacted: -1}.genRequest(t))
	}
	for left := len(e.Requests); left > 0 && rapid.Bool().Draw(t, "one more caller"); {
		run := logentry.CallerRun{Requests: uint64(rapid.IntRange(1, left).Draw(t, "run")), Caller: logentry.Caller{User: rapid.String().Draw(t, "user"), AuthRevision: rapid.Uint64().Draw(t, "auth revision")}}
		e.Callers, left = append(e.Callers, run), left-int(run.Requests)
	}
}

func sameProposal(t rapid.TB, got, want *logentry.Proposal) {
	t.Helper()
	if len(got.Requests) != len(want.Requests) {
		t.Fatalf("%d requests, want %d", len(got.Requests), len(want.Requests))
	}
	for i := range want.Requests {
		if !proto.Equal(got.Requests[i], want.Requests[i]) {
			t.Fatalf("request %d\n got %v\nwant %v", i, got.Requests[i], want.Requests[i])
		}
	}
	if got.Origin != want.Origin || got.Trace != want.Trace || got.Raise != want.Raise || !reflect.DeepEqual(got.Callers, want.Callers) ||
		!reflect.DeepEqual(got.Change, want.Change) {
		t.Fatalf("\n got %+v\nwant %+v", got, want)
	}
}

func TestProposal_DecodeReadsWhatEncodeWrites(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		e := &logentry.Proposal{Origin: genOrigin(t)}
		if rapid.Bool().Draw(t, "traced") {
			copy(e.Trace[:], rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "trace"))
		}
		switch rapid.IntRange(0, 2).Draw(t, "body") {
		case 0:
			genBatch(t, e)
		case 1:
			e.Change = genChange(t)
		case 2:
			e.Raise = format.ProposalHeaders
		}
		data := e.Encode(format.ProposalHeaders)
		got, err := logentry.Decode(data, format.Newest)
		if err != nil {
			t.Fatal(err)
		}
		sameProposal(t, got, e)
		if again := got.Encode(format.ProposalHeaders); string(again) != string(data) {
			t.Fatalf("encoded again: %x and %x", again, data)
		}
		if cut := rapid.IntRange(0, len(data)-1).Draw(t, "cut"); cut > 0 {
			if _, err := logentry.Decode(data[:cut], format.Newest); err == nil {
				t.Fatalf("the first %d of %d bytes were taken for a proposal", cut, len(data))
			}
		}
	})
}

func TestDecode_WhatIsNewerIsSaidToBe(t *testing.T) {
	e := &logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: 1}, Raise: format.ProposalHeaders}
	data := e.Encode(format.Batches) // a raise has its own version
	var newer *format.NewerError
	if _, err := logentry.Decode(data, format.Batches); !errors.As(err, &newer) || newer.Version != format.ProposalHeaders || newer.Known != format.Batches {
		t.Errorf("an entry: %v", err)
	}
	change := &logentry.Proposal{Origin: e.Origin, Change: &logentry.MemberChange{Kind: logentry.Remove, Member: logentry.MemberInfo{ID: 1}}}
	if _, err := logentry.DecodeChange(logentry.Remove, 1, change.Encode(format.ProposalHeaders), format.Batches); !errors.As(err, &newer) {
		t.Errorf("a change: %v", err)
	}
	m := newMember()
	m.change(addVoter(1))
	if _, fresh := m.propose(*e); !fresh {
		t.Fatal("the raise had no effect")
	}
	r := m.Publish().Snapshot()
	defer r.Close()
	_, err := statemachine.RestoreWith(r, format.Batches, store.External{})
	if !errors.As(err, &newer) || errors.Is(err, statemachine.ErrSnapshot) {
		t.Errorf("a snapshot: %v", err)
	}
}

func TestApply_TheFormatVersionOnlyGrows(t *testing.T) {
	m := newMember()
	m.change(addVoter(1, "http://1"))
	if m.Format() != format.Oldest {
		t.Fatalf("a cluster begins at version %d", m.Format())
	}
	sequence := uint64(0)
	decoded := func(e *logentry.Proposal, in format.Version) logentry.Proposal {
		sequence++
		e.Origin = logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: sequence}
		d, err := logentry.Decode(e.Encode(in), format.Newest)
		if err != nil {
			t.Fatal(err)
		}
		return *d
	}
	early := decoded(&logentry.Proposal{Requests: []*pb.InternalRaftRequest{put("a", "early")}}, format.ProposalHeaders)
	before := m.StateHash()
	if _, fresh := m.propose(early); fresh || m.StateHash() != before {
		t.Error("a proposal of version 2 had an effect before the raise")
	}
	raise := decoded(&logentry.Proposal{Raise: format.ProposalHeaders}, format.Batches)
	if _, fresh := m.propose(raise); !fresh || m.Format() != format.ProposalHeaders || m.StateHash() == before {
		t.Errorf("the raise: version %d, fresh %v", m.Format(), fresh)
	}
	if _, fresh := m.propose(decoded(&logentry.Proposal{Raise: format.ProposalHeaders}, format.Batches)); fresh {
		t.Error("a raise to the version that is there had an effect")
	}
	if _, fresh := m.propose(early); !fresh {
		t.Error("after the raise, a proposal of version 2 has no effect")
	}
	if _, fresh := m.propose(decoded(&logentry.Proposal{Requests: []*pb.InternalRaftRequest{put("a", "late")}}, format.Batches)); !fresh {
		t.Error("a batch of version 1 that was under way has no effect after the raise")
	}
	// The version is in views, in hashes and in snapshots.
	v := m.Publish()
	r := v.Snapshot()
	defer r.Close()
	restored, err := statemachine.Restore(r)
	if err != nil || restored.Format() != format.ProposalHeaders || v.Format() != format.ProposalHeaders || v.ScanStateHash() != restored.StateHash() {
		t.Errorf("restored: %v", err)
	}
}

// From format version 2 on, only what founds a cluster has no origin.
func TestApply_WithoutOriginNothingButFounding(t *testing.T) {
	m := newMember()
	m.change(addVoter(1, "http://1"))
	if _, fresh := m.propose(logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: 1}, Raise: format.ProposalHeaders}); !fresh {
		t.Fatal("the raise had no effect")
	}
	later := logentry.Proposal{Change: &logentry.MemberChange{Kind: logentry.UpdatePeerURLs, Member: logentry.MemberInfo{ID: 1, PeerURLs: []string{"http://2"}}}}
	before := m.StateHash()
	for what, e := range map[string]*logentry.Proposal{"a change": &later, "a batch": {Requests: []*pb.InternalRaftRequest{put("a", "1")}}} {
		if _, fresh := m.Apply(m.next(), 2, e, true); fresh || m.StateHash() != before {
			t.Errorf("%s without an origin had an effect", what)
		}
	}
}

func TestFormat_EachVersionHasItsRow(t *testing.T) {
	for v := format.Oldest; v <= format.Newest; v++ {
		if p := v.Parts(); p.Proposal == 0 || p.Proposal > v || p.State == 0 || p.State > v {
			t.Errorf("version %d: %+v", v, p)
		}
	}
}
