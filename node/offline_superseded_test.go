package node_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// superseded is a torn copy of a former leader's disks. Its WAL ends with puts of k that were never
// committed. Its snapshot is of a later term, and has the acknowledged puts that replaced them.
type superseded struct {
	ports     node.Ports
	config    core.Config
	snapshots *world.Disk
	newest    snapshot.Info
	revision  int64       // of the snapshot
	times     []time.Time // between the uncommitted puts, when k was "old"
}

func newSuperseded(t *testing.T) *superseded {
	c, l := timed(t, 3, func(*core.Config) {})
	c.TestMember(2).Kill()
	c.TestMember(3).Kill()
	s := &superseded{config: l.Config()}
	for i := range 8 {
		put := &pb.PutRequest{Key: []byte("k"), Value: fmt.Append(nil, "uncommitted ", i)}
		l.Propose(&pb.InternalRaftRequest{Put: put})
		c.Run(25 * time.Millisecond)
		s.times = append(s.times, l.Date())
		c.Run(25 * time.Millisecond)
	}
	l.Kill()
	log := l.Disk().Clone()
	c.TestMember(2).Open()
	c.TestMember(3).Open()
	next := c.Leader()
	next.PutK("acknowledged 0")
	s.revision = next.PutK("acknowledged 1")
	catchUp(l, next)
	l.RenewSnapshot()
	c.Run(time.Second)
	l.Kill()
	s.snapshots = l.Disk()
	s.ports = l.Ports()
	s.ports.WALDisk, s.ports.SnapshotDisk = log, s.snapshots
	all, err := snapshot.List(s.snapshots)
	if err != nil || len(all) == 0 {
		t.Fatalf("the snapshots are %v, error %v", all, err)
	}
	s.newest = all[len(all)-1]
	about, err := wal.Verify(log)
	if err != nil {
		t.Fatal(err)
	}
	if end := about.End(); end.Index <= s.newest.Index || end.Term >= s.newest.Term {
		t.Fatalf("the WAL ends at %+v, and the snapshot is %+v", end, s.newest)
	}
	return s
}

func valueOfK(t *testing.T, m *statemachine.Machine) string {
	t.Helper()
	got, err := m.Publish().Range(&pb.RangeRequest{Key: []byte("k")})
	if err != nil || len(got.Response().Kvs) != 1 {
		t.Fatalf("%v, error %v", got, err)
	}
	return string(got.Response().Kvs[0].Value)
}

func TestSuperseded_TheTailIsNotAppliedToTheSnapshot(t *testing.T) {
	s := newSuperseded(t)
	left, err := offline.ReadIntact(s.config, s.ports)
	if err != nil || left.Index != s.newest.Index || left.Revision != s.revision {
		t.Errorf("what is intact: %+v, error %v", left, err)
	}
	after := offline.RecoveryTarget{Revision: s.revision + 1}
	if m, err := offline.StateAt(s.config, s.ports, after); err == nil {
		t.Errorf("after the last revision, k is %q", valueOfK(t, m))
	}
}

// The replay begins before the snapshot that contradicts the tail. A refusal would be right.
func TestSuperseded_ARevisionBeforeTheSnapshot(t *testing.T) {
	s := newSuperseded(t)
	m, err := offline.StateAt(s.config, s.ports, offline.RecoveryTarget{Revision: s.revision - 1})
	if err == nil && valueOfK(t, m) != "acknowledged 0" {
		t.Errorf("at revision %d, k is %q", m.Revision(), valueOfK(t, m))
	}
}

// The tail's timestamps say nothing about the committed entries with the same indexes.
func TestSuperseded_ATimeWithinTheTail(t *testing.T) {
	s := newSuperseded(t)
	for i, at := range s.times {
		m, err := offline.StateAt(s.config, s.ports, offline.RecoveryTarget{Time: at})
		if err == nil && valueOfK(t, m) != "old" {
			t.Errorf("at time %d, k is %q", i, valueOfK(t, m))
		}
	}
}

// The name of a damaged snapshot still tells that the tail was replaced.
func TestSuperseded_SalvageWithADamagedSnapshot(t *testing.T) {
	s := newSuperseded(t)
	node.FlipByte(t, s.snapshots, s.newest.Name, s.newest.Bytes/2)
	left, err := offline.ReadIntact(s.config, s.ports)
	if err == nil && left.Index >= s.newest.Index && left.Term < s.newest.Term {
		t.Errorf("revision %d (entry %d, term %d) is called intact; the cluster had %d",
			left.Revision, left.Index, left.Term, s.revision)
	}
}

// The snapshot of this torn copy has the writes that replaced the tail.
func TestSuperseded_RecoverFromATornCopy(t *testing.T) {
	s := newSuperseded(t)
	data := &offline.Data{Log: s.ports.WALDisk, Snapshots: s.snapshots, Logger: s.ports.Logger,
		Corrupt: func(port.MemberID) error { return nil },
		Damaged: func(err error) bool { return errors.Is(err, wal.ErrCorrupt) }}
	to := world.NewDisk()
	fresh := func() (node.Ports, error) { return node.Ports{WALDisk: to, SnapshotDisk: to}, nil }
	left, err := data.Recover(offline.NewClusterOptions{Cluster: 77}, offline.Others{}, fresh)
	if err == nil && left.Term < s.newest.Term {
		t.Errorf("it recovers revision %d of term %d, but the snapshot has %d of term %d (%v)",
			left.Revision, left.Term, s.revision, s.newest.Term, left.ShortWAL)
	}
}
