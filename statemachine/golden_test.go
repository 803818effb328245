package statemachine_test

import (
	"bytes"
	"flag"
	"os"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
)

var rewrite = flag.Bool("rewrite", false, "write the snapshot in testdata anew: only for a new format, whose file gets a name of its own")

// goldenHash is the state hash of the state in testdata/snapshot-1.bin.
const goldenHash = 0x6abba890fb083ef5

// A snapshot of format 1, as detcd 0.1.0 wrote it, is read, gives the state hash that it had then, and is written again byte for byte.
func TestSnapshot_FormatOneStays(t *testing.T) {
	const file = "testdata/snapshot-1.bin"
	if *rewrite {
		if err := os.WriteFile(file, snapshotBytes(t, fullMachine()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	m, err := statemachine.Restore(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	if m.StateHash() != goldenHash || fullMachine().StateHash() != goldenHash {
		t.Errorf("state hash %#x, of the same entries applied now %#x; it was %#x", m.StateHash(), fullMachine().StateHash(), uint64(goldenHash))
	}
	if !bytes.Equal(snapshotBytes(t, m), data) || !bytes.Equal(snapshotBytes(t, fullMachine()), data) {
		t.Error("the same state is written otherwise now")
	}
}

// formatFifteenMachine has a gap, another one that is due, and the signing keys of two members.
func formatFifteenMachine(t *testing.T) *statemachine.Machine {
	m := fullMachine()
	apply := func(p logentry.Proposal) {
		index, _ := m.Applied()
		p.Origin = logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index + 1}
		m.Apply(index+1, 2, &p, false)
	}
	apply(logentry.Proposal{Raise: format.Census})
	for i, member := range []logentry.MemberID{1, 2, 1} {
		key := logentry.NewSigningKeyRequest(member, logentry.SigningKey{byte(1 + i), 31: 0xff})
		apply(logentry.Proposal{Requests: []*pb.InternalRaftRequest{key}})
	}
	applyWithGap(t, m, logentry.Gap{Last: m.Revision(), Next: 3_153_600_000_000})
	m.ScheduleGap(70)
	return m
}

func TestSnapshot_FormatFifteenStays(t *testing.T) {
	const file, hash = "testdata/snapshot-15.bin", 0x6a4a694f3e2963c9
	made := formatFifteenMachine(t)
	if *rewrite {
		if err := os.WriteFile(file, snapshotBytes(t, made), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	read, err := statemachine.Restore(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	for name, m := range map[string]*statemachine.Machine{"read": read, "applied": made} {
		if m.StateHash() != hash || !bytes.Equal(snapshotBytes(t, m), data) {
			t.Errorf("the %s state has the hash %#x, or is written otherwise", name, m.StateHash())
		}
	}
	if !slices.Equal(read.Gaps(), mvcc.Gaps{{Last: 8, Next: 3_153_600_000_000}}) ||
		read.DueGap() != (statemachine.DueGap{Due: true, Known: 70}) {
		t.Errorf("it has the gaps %v, and %+v", read.Gaps(), read.DueGap())
	}
	for first := range byte(3) {
		if _, found := read.Publish().SigningKey([]byte{1 + first}); !found {
			t.Errorf("it lacks signing key %d", 1+first)
		}
	}
}
