package node_test

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// timed is a cluster that keeps its past, and whose entries say when they were proposed. The key k
// is "old", and each member has noted that. Member 1 leads.
func timed(t *testing.T, members int, change func(*core.Config)) (*node.Cluster, *node.TestMember) {
	t.Helper()
	c := node.NewCluster(t, members, func(c *core.Config) {
		c.RetainLog = core.Retained{Bytes: 1 << 30}
		change(c)
	})
	l := c.Elect(1)
	c.Until("the format is the newest", func() bool { return l.View().Format() == format.Newest })
	l.PutK("old")
	c.Run(2 * node.WriteNotesEvery)
	return c, l
}

// aroundATime gives k a value before a time, and another one after it.
func aroundATime(s *node.TestMember) offline.RecoveryTarget {
	s.PutK("as of then")
	s.Cluster().Run(3 * time.Second)
	then := offline.RecoveryTarget{Time: s.Date()}
	s.Cluster().Run(3 * time.Second)
	s.PutK("later")
	return then
}

// catchUp starts a member again, and waits until it has noted that it has all of the leader's.
func catchUp(s *node.TestMember, leader *node.TestMember) {
	s.Open()
	s.Cluster().Until("it has caught up", func() bool { return s.View().Revision() == leader.View().Revision() })
	s.Cluster().Run(2 * node.WriteNotesEvery)
}

// A member's notes say when it applied an entry. That may be long after the entry was acknowledged.
func TestStateAt_ATimeAtWhichTheMemberWasStopped(t *testing.T) {
	c, l := timed(t, 3, func(*core.Config) {})
	away := c.TestMember(3)
	away.Kill()
	then := aroundATime(l)
	catchUp(away, l)
	for _, s := range c.Seats() {
		if value, _ := wound(s, then); value != "as of then" {
			t.Errorf("from member %v, k is %q", s.Config().ID, value)
		}
	}
}

// The member made notes, and then went on without Config.RetainLog.
func TestStateAt_ATimeAfterTheLastNote(t *testing.T) {
	c, l := timed(t, 1, func(*core.Config) {})
	l.Kill()
	c.Config().RetainLog = core.Retained{}
	l.Open()
	then := aroundATime(c.Elect(1))
	if value, _ := wound(l, then); value != "as of then" {
		t.Errorf("k is %q", value)
	}
}

// Where neither a note nor an entry tells what was there at a time, no other state is given for it.
func TestStateAt_RefusesATimeThatNothingTellsOf(t *testing.T) {
	refused := func(t *testing.T, s *node.TestMember, at offline.RecoveryTarget) {
		t.Helper()
		if m, err := offline.StateAt(s.Config(), s.Ports(), at); err == nil {
			t.Errorf("it gives revision %d", m.Revision())
		} else if !errors.Is(err, offline.ErrTargetNotCovered) {
			t.Errorf("error %v", err)
		}
	}
	t.Run("a snapshot has taken the place of the entries", func(t *testing.T) {
		c, l := timed(t, 3, node.PastConfig(core.Retained{Bytes: 1 << 30}))
		away := c.TestMember(3)
		away.Kill()
		then := aroundATime(l)
		for i := range 200 {
			l.PutK(fmt.Sprintf("%100d", i))
		}
		c.Run(3 * time.Second)
		catchUp(away, l)
		refused(t, away, then)
		l.PutK("after the snapshot")
		c.Run(time.Second)
		refused(t, away, then)
	})
	t.Run("the log is an earlier copy", func(t *testing.T) {
		c, l := timed(t, 3, func(*core.Config) {})
		away := c.TestMember(3)
		away.Kill()
		ports := away.Ports()
		ports.WALDisk = away.Disk().Clone()
		then := aroundATime(l)
		catchUp(away, l)
		if _, err := offline.StateAt(away.Config(), ports, then); !errors.Is(err, offline.ErrTargetNotCovered) {
			t.Errorf("error %v", err)
		}
	})
}

// Entries without a time may have been acknowledged while this member was away, whatever follows them.
func TestStateAt_RefusesATimeBeforeEntriesWithoutOne(t *testing.T) {
	c := node.NewSeats(t, 3, func(c *core.Config) { c.RetainLog = core.Retained{Bytes: 1 << 30} })
	for _, s := range c.Seats() {
		s.SetKnown(format.Authors - 1)
		s.Open()
	}
	l, away := c.Elect(1), c.TestMember(3)
	l.PutK("old")
	c.Run(2 * node.WriteNotesEvery)
	away.Kill()
	then := aroundATime(l)
	catchUp(away, l)
	_, err := offline.StateAt(away.Config(), away.Ports(), then)
	if !errors.Is(err, offline.ErrTargetNotCovered) || !strings.Contains(err.Error(), "it had revision 2 then") {
		t.Errorf("error %v", err)
	}
}

// wound is the value of the key k in the state of an earlier point in time.
func wound(s *node.TestMember, at offline.RecoveryTarget) (string, int64) {
	s.T().Helper()
	machine, err := offline.StateAt(s.Config(), s.Ports(), at)
	if err != nil {
		s.T().Fatalf("%v: %v", at, err)
	}
	got, err := machine.Publish().Range(&pb.RangeRequest{Key: []byte("k")})
	if err != nil || len(got.Response().Kvs) != 1 {
		s.T().Fatalf("%v: %v, error %v", at, got, err)
	}
	return string(got.Response().Kvs[0].Value), machine.Revision()
}

// A state can be recovered to each revision, also to one in the midst of an entry, and to each
// time; through compactions, and after further starts.
func TestStateAt_EveryRevisionAndTime(t *testing.T) {
	c := node.NewCluster(t, 1, node.PastConfig(core.Retained{Bytes: 1 << 30}))
	l := c.Elect(1)
	first := l.PutK("0")
	when := map[int64]time.Time{}
	const rounds, each = 40, 3
	for i := range rounds {
		l.Turn(func() { // one entry
			for j := range each {
				l.Member().Propose(core.Priority{}, node.PutValue("k", fmt.Sprint(i*each+j+1)), func(core.Applied, error) {})
			}
		})
		c.Until("they are applied", func() bool { return l.View().Revision() == first+int64(i+1)*each })
		if i%10 == 9 {
			l.Apply(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: first + int64(i*each)}})
		}
		c.Run(node.NoteEvery + c.Config().TickInterval + 100*time.Millisecond)
		when[first+int64(i+1)*each] = l.Date()
		if i == rounds/2 {
			c.Run(2 * node.WriteNotesEvery)
			l.Kill()
			l.Open()
			c.Elect(1)
		}
	}
	c.Run(2 * node.WriteNotesEvery)
	if n := len(l.Names("snap-")); n < 4 {
		t.Errorf("there are %d snapshots, want more: nothing is to go yet", n)
	}
	for i := range int64(rounds*each + 1) {
		if value, revision := wound(l, offline.RecoveryTarget{Revision: first + i}); value != fmt.Sprint(i) || revision != first+i {
			t.Errorf("revision %d: value %s at revision %d", first+i, value, revision)
		}
	}
	for want, at := range when {
		if _, revision := wound(l, offline.RecoveryTarget{Time: at}); revision != want {
			t.Errorf("%v: revision %d, want %d", at, revision, want)
		}
	}
	for _, at := range []offline.RecoveryTarget{{Revision: first + rounds*each + 1}, {Index: 100_000}, {Time: time.Unix(1, 0)}} {
		if _, err := offline.StateAt(l.Config(), l.Ports(), at); !errors.Is(err, offline.ErrTargetNotCovered) {
			t.Errorf("%v, which never was: error %v", at, err)
		}
	}
	// A damaged snapshot is passed over: an older one does.
	snapshots, err := snapshot.List(l.Disk())
	if err != nil {
		t.Fatal(err)
	}
	node.FlipByte(t, l.Disk(), snapshots[len(snapshots)-1].Name, 100)
	if value, _ := wound(l, offline.RecoveryTarget{Revision: first + rounds*each}); value != fmt.Sprint(rounds*each) {
		t.Errorf("past a damaged snapshot: value %s", value)
	}
}

// What is kept is as old, or as large, as was asked for, and little more. All of it leads to a state.
func TestPast_GoesForItsAgeOrItsSize(t *testing.T) {
	for _, keep := range []core.Retained{{For: 20 * time.Second}, {Bytes: 40_000}, {For: time.Hour, Bytes: 40_000}, {For: 20 * time.Second, Bytes: 1 << 30}} {
		c := node.NewCluster(t, 1, node.PastConfig(keep))
		l := c.Elect(1)
		var revision int64
		at := map[int64]time.Time{}
		for i := range 300 {
			revision = l.PutK(strings.Repeat("v", 100) + fmt.Sprint(i))
			at[revision] = l.Date()
			if i%10 == 9 { // else the snapshots would grow
				l.Apply(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: revision}})
			}
			c.Run(300 * time.Millisecond)
		}
		c.Run(3 * time.Second)
		oldest := revision
		for ; oldest > 0; oldest-- {
			if _, err := offline.StateAt(l.Config(), l.Ports(), offline.RecoveryTarget{Revision: oldest - 1}); err != nil {
				break
			}
		}
		span := l.Date().Sub(at[oldest])
		var size int64
		for _, name := range append(l.Names("snap-"), l.Names("wal-")...) {
			f, err := l.Disk().Open(name)
			if err != nil {
				t.Fatal(err)
			}
			n, _ := f.Size()
			size += n
		}
		if keep.Bytes == 40_000 && (size > 60_000 || span < 10*time.Second) || keep.Bytes != 40_000 && (span < 20*time.Second || span > 35*time.Second) {
			t.Errorf("%+v: %v are kept, in %d bytes", keep, span, size)
		}
		if times := l.Names("times-"); len(times) > len(l.Names("snap-"))+1 {
			t.Errorf("%+v: old notes are left: %v", keep, times)
		}
	}
}

func TestRecoverAsNewAt(t *testing.T) {
	c := node.NewCluster(t, 1, node.PastConfig(core.Retained{Bytes: 1 << 30}))
	l := c.Elect(1)
	var revisions []int64
	for i := range 50 {
		revisions = append(revisions, l.PutK(fmt.Sprint(i)))
	}
	old := l.Ports()
	l.Kill()
	for bump, cluster := range map[int64]uint64{0: 7, 1000: 8} {
		fresh := world.NewDisk()
		left, err := offline.RecoverAsNewAt(core.Config{}, old, offline.RecoveryTarget{Revision: revisions[30]}, offline.NewClusterOptions{Cluster: cluster, RevisionBump: bump,
			KeepRevisions: bump == 0}, node.Ports{WALDisk: fresh, SnapshotDisk: fresh})
		if err != nil || left.Revision != revisions[30] {
			t.Fatalf("%+v, error %v", left, err)
		}
		l.SetDisk(fresh)
		c.Config().ClusterID = cluster
		l.Open()
		c.Elect(1)
		v := l.Member().AcquireView()
		if got, err := v.Range(&pb.RangeRequest{Key: []byte("k")}); err != nil || string(got.Response().Kvs[0].Value) != "30" {
			t.Errorf("k is %v, error %v", got, err)
		}
		if _, _, err := v.HashKV(revisions[29]); (err == nil) != (bump == 0) {
			t.Errorf("with a bump of %d an earlier revision is read with the error %v", bump, err)
		}
		v.Release()
		if r := l.PutK("new"); r != revisions[30]+bump+1 {
			t.Errorf("the new cluster goes on with revision %d after %d, with a bump of %d", r, revisions[30], bump)
		}
		if id, _, _, err := wal.ReadIdentity(fresh); err != nil || id != (wal.Identity{Cluster: cluster, Member: 1}) {
			t.Errorf("it is of %+v, error %v", id, err)
		}
		l.Kill()
	}
}
