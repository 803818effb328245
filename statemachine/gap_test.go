package statemachine_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// applyWithGap applies a put, in an encoded batch that proposes a gap.
func applyWithGap(t *testing.T, m *statemachine.Machine, gap logentry.Gap) {
	t.Helper()
	index, _ := m.Applied()
	batch := logentry.NewBatch(logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index + 1},
		[]*pb.InternalRaftRequest{{Put: &pb.PutRequest{Key: []byte("k")}}})
	batch.Gap = gap
	decoded, err := logentry.Decode(batch.Encode(format.Gaps), format.Gaps)
	if err != nil {
		t.Fatal(err)
	}
	m.Apply(index+1, 2, decoded, false)
}

func throughSnapshot(t *testing.T, m *statemachine.Machine) *statemachine.Machine {
	t.Helper()
	restored, err := statemachine.Restore(bytes.NewReader(snapshotBytes(t, m)))
	if err != nil {
		t.Fatal(err)
	}
	return restored
}

func TestGap_OnlyTheFirstProposalCounts(t *testing.T) {
	m := statemachine.New()
	m.ScheduleGap(70)
	m = throughSnapshot(t, m)
	if got := m.DueGap(); got != (statemachine.DueGap{Due: true, Known: 70}) {
		t.Errorf("a snapshot restores %+v", got)
	}
	applyWithGap(t, m, logentry.Gap{Last: 1, Next: 100})
	applyWithGap(t, m, logentry.Gap{Last: 1, Next: 200})
	m = throughSnapshot(t, m)
	if m.DueGap().Due || m.Revision() != 102 ||
		!slices.Equal(m.Gaps(), mvcc.Gaps{{Last: 1, Next: 100}}) {
		t.Errorf("it has revision %d, the gaps %v, and %+v", m.Revision(), m.Gaps(), m.DueGap())
	}
	compacted := rpctypes.ErrGRPCCompacted
	for revision, want := range map[int64]error{1: nil, 2: compacted, 99: compacted, 100: nil} {
		_, err := m.Published().Range(&pb.RangeRequest{Key: []byte("k"), Revision: revision})
		_, _, hashErr := m.Published().HashKV(revision)
		if !errors.Is(err, want) || !errors.Is(hashErr, want) {
			t.Errorf("at revision %d, a read returns %v, and HashKV %v", revision, err, hashErr)
		}
	}
}

// Members form a cluster if their data hashes are equal.
func TestGap_MembersMustAgreeOnlyOnWhetherItIsDue(t *testing.T) {
	kept, a, b := statemachine.New(), statemachine.New(), statemachine.New()
	a.ScheduleGap(0)
	b.ScheduleGap(70)
	if a.Publish().DataHash() != b.Publish().DataHash() || a.StateHash() != b.StateHash() {
		t.Error("the hashes depend on the revisions that a machine's tool has seen")
	}
	if kept.Publish().DataHash() == a.Published().DataHash() {
		t.Error("a member that keeps the revisions has the hash of one that skips them")
	}
}
