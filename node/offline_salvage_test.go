package node_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// A member that is alone has one damaged byte in its log, anywhere. All that it was told before
// that byte is saved, also the last node.Put, of which the log does not say yet that it is committed;
// and a member goes on from it.
func TestReadIntact_HasAllBeforeTheDamage(t *testing.T) {
	c := node.NewCluster(t, 1, func(c *core.Config) { c.SegmentBytes = 16 << 10 })
	l := c.Elect(1)
	for i := range 9 {
		l.Apply(node.Put(fmt.Sprint("k", i), 0))
	}
	l.Kill()
	type place struct {
		file     string
		at       int64
		revision int64 // what there is before it
	}
	var places []place
	revision, within := int64(1), int64(0) // within the batch, which counts as a whole or not at all
	if err := wal.Dump(l.Disk(), func(r wal.Record) error {
		places = append(places, place{r.File, r.Offset + r.Bytes/2, revision})
		if r.Entry != nil {
			e, err := node.DecodeEntry(r.Entry, format.Newest)
			if err != nil {
				return err
			}
			for i := 0; e != nil && i < len(e.Requests); i++ {
				if e.Requests[i].GetPut() != nil {
					within++
				}
			}
		}
		if r.Last {
			revision, within = revision+within, 0
		}
		return nil
	}); err != nil || revision != 10 {
		t.Fatalf("the log has puts up to revision %d, error %v", revision, err)
	}
	whole := l.Disk()
	saved := 0
	for _, p := range places[1:] { // the first one is the header of the log: without it nothing can be read
		l.SetDisk(whole.Clone())
		node.FlipByte(t, l.Disk(), p.file, p.at)
		s, err := offline.ReadIntact(core.Config{SegmentBytes: 16 << 10}, l.Ports())
		if err != nil {
			if p.revision > 1 {
				t.Fatalf("%+v: %v", p, err)
			}
			continue
		}
		if s.Revision != p.revision {
			t.Errorf("%+v: what is intact ends at revision %d, with %v", p, s.Revision, s.Damage)
		}
		if s.Revision == 1 {
			continue
		}
		saved++
		to := world.NewDisk()
		if left, err := s.RecoverAsNew(offline.NewClusterOptions{Cluster: 77}, node.Ports{WALDisk: to, SnapshotDisk: to}); err != nil || left.Revision != p.revision {
			t.Fatalf("%+v: %+v, error %v", p, left, err)
		}
		ports := l.Ports()
		ports.WALDisk, ports.SnapshotDisk = to, to
		config := l.Config()
		config.ClusterID = 77
		if h, err := offline.Read(config, ports, true); err != nil || h.Revision != p.revision || h.State.Keys() != int(p.revision)-1 {
			t.Errorf("%+v: the new cluster begins with %+v, error %v", p, h, err)
		}
	}
	if saved < 9 {
		t.Errorf("only %d places were tried", saved)
	}
}

// Where the newest snapshot is damaged, an older one and the log after it lead as far. Where the
// log is lost, the snapshot is what is left.
func TestReadIntact_BeginsWithASnapshot(t *testing.T) {
	c := node.NewCluster(t, 1, func(c *core.Config) {
		c.SnapshotEntries, c.CatchUpEntries, c.RetainLog = 10, 5, core.Retained{Bytes: 1 << 30}
	})
	l := c.Elect(1)
	for i := range 45 {
		l.Apply(node.Put(fmt.Sprint("k", i), 0))
	}
	c.Run(1e9)
	l.Kill()
	snapshots, err := snapshot.List(l.Disk())
	if err != nil || len(snapshots) < 2 {
		t.Fatalf("the snapshots are %v, error %v", snapshots, err)
	}
	newest := snapshots[len(snapshots)-1]
	whole := l.Disk()
	l.SetDisk(whole.Clone())
	node.FlipByte(t, l.Disk(), newest.Name, newest.Bytes/2)
	if s, err := offline.ReadIntact(core.Config{}, l.Ports()); err != nil || s.Revision != 46 || s.Damage == nil {
		t.Errorf("without the newest snapshot: %+v, error %v", s, err)
	}
	l.SetDisk(whole)
	ports := l.Ports()
	ports.WALDisk = world.NewDisk()
	if s, err := offline.ReadIntact(core.Config{}, ports); err != nil || s.Index != newest.Index || s.Member != 1 {
		t.Errorf("without a log: %+v, error %v", s, err)
	}
	ports.SnapshotDisk = ports.WALDisk
	if _, err := offline.ReadIntact(core.Config{}, ports); !errors.Is(err, offline.ErrNothingLeft) {
		t.Errorf("of empty disks: error %v", err)
	}
}

// The log of one member is not applied to the snapshot of another one.
func TestReadIntact_RefusesTheLogOfAnotherMember(t *testing.T) {
	c := node.NewCluster(t, 3, node.PastConfig(core.Retained{Bytes: 1 << 30}))
	l := c.Elect(1)
	var revision int64
	for i := range 30 {
		revision = l.PutK(fmt.Sprint(i))
	}
	c.Run(1e9)
	mixed := node.Ports{WALDisk: l.Disk(), SnapshotDisk: c.TestMember(2).Disk()}
	if s, err := offline.ReadIntact(core.Config{}, mixed); !errors.Is(err, wal.ErrIdentity) {
		t.Errorf("what is intact: %+v, error %v", s, err)
	}
	to := world.NewDisk()
	left, err := offline.RecoverAsNewAt(core.Config{}, mixed, offline.RecoveryTarget{Revision: revision}, offline.NewClusterOptions{Cluster: 7}, node.Ports{WALDisk: to, SnapshotDisk: to})
	if !errors.Is(err, wal.ErrIdentity) {
		t.Errorf("recovered: %+v, error %v", left, err)
	}
}

// An entry without a read set needs a value that is lost. Nothing from it on is saved.
func TestReadIntact_EndsBeforeWhatIsUndecided(t *testing.T) {
	mark.Named("a salvage stops before an entry that depends on a lost value").Expect(t)
	_, l := node.WithColdValue(t, 1, format.Authors)
	l.Apply(node.Put(strings.Repeat("k", 300<<10), 0)) // it begins a segment
	l.Apply(node.PutIf(pb.Compare_EQUAL))
	l.Apply(node.Put("later", 0))
	node.SpoilCold(l)
	_ = l.Disk().Remove(l.Names("wal-")[0]) // it has the value, too
	s, err := offline.ReadIntact(l.Config(), l.Ports())
	if err != nil || s.Revision != 3 || !errors.As(s.Damage, new(*store.ValueError)) {
		t.Errorf("what is intact: %+v, error %v", s, err)
	}
}
