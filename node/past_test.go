package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/world"
)

// Date implements port.Calendar.
func (s *seat) Date() time.Time { return time.Unix(3600, int64(s.c.now())) }

// pastConfig has a snapshot every few entries, and small segments.
func pastConfig(keep Retained) func(*Config) {
	return func(c *Config) {
		c.RetainLog, c.SnapshotEntries, c.SegmentBytes, c.RetainBytes, c.CatchUpEntries, c.CatchUpBytes = keep, 12, 4096, 1, 2, 1
	}
}

func putValue(key, value string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}
}

// putK gives the key k a value, and returns the revision of that.
func (s *seat) putK(value string) int64 {
	s.c.t.Helper()
	return s.apply(putValue("k", value)).Response.(*pb.PutResponse).GetHeader().GetRevision()
}

// wound is the value of the key k in the state of an earlier point in time.
func (s *seat) wound(at Moment) (string, int64) {
	s.c.t.Helper()
	machine, err := StateAt(s.config(), s.ports(), at)
	if err != nil {
		s.c.t.Fatalf("%v: %v", at, err)
	}
	got, err := machine.Publish().Range(&pb.RangeRequest{Key: []byte("k")})
	if err != nil || len(got.Response().Kvs) != 1 {
		s.c.t.Fatalf("%v: %v, error %v", at, got, err)
	}
	return string(got.Response().Kvs[0].Value), machine.Revision()
}

// A state can be wound back to each revision, also to one in the midst of an entry, and to each time; through compactions, and after further starts.
func TestStateAt_EveryRevisionAndTime(t *testing.T) {
	c := newCluster(t, 1, pastConfig(Retained{Bytes: 1 << 30}))
	l := c.elect(1)
	first := l.putK("0")
	when := map[int64]time.Time{}
	const rounds, each = 40, 3
	for i := range rounds {
		var last *outcome[Applied]
		l.turn(func() { // one entry
			for j := range each {
				o := &outcome[Applied]{}
				l.member.Propose(Rank{}, putValue("k", fmt.Sprint(i*each+j+1)), o.is(c))
				last = o
			}
		})
		c.until("they are applied", last.come)
		if i%10 == 9 {
			l.apply(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: first + int64(i*each)}})
		}
		c.run(noteEvery + c.config.TickInterval + 100*time.Millisecond)
		when[first+int64(i+1)*each] = l.Date()
		if i == rounds/2 {
			c.run(2 * writeNotesEvery)
			l.kill()
			l.open()
			c.elect(1)
		}
	}
	c.run(2 * writeNotesEvery)
	if n := len(l.names("snap-")); n < 4 {
		t.Errorf("there are %d snapshots, want more: nothing is to go yet", n)
	}
	for i := range int64(rounds*each + 1) {
		if value, revision := l.wound(Moment{Revision: first + i}); value != fmt.Sprint(i) || revision != first+i {
			t.Errorf("revision %d: value %s at revision %d", first+i, value, revision)
		}
	}
	for want, at := range when {
		if _, revision := l.wound(Moment{Time: at}); revision != want {
			t.Errorf("%v: revision %d, want %d", at, revision, want)
		}
	}
	for _, at := range []Moment{{Revision: first + rounds*each + 1}, {Index: 100_000}, {Time: time.Unix(1, 0)}} {
		if _, err := StateAt(l.config(), l.ports(), at); !errors.Is(err, ErrNoMoment) {
			t.Errorf("%v, which never was: error %v", at, err)
		}
	}
	// A damaged snapshot is passed over: an older one does.
	snapshots, err := snapshot.List(l.disk)
	if err != nil {
		t.Fatal(err)
	}
	flipByte(t, l.disk, snapshots[len(snapshots)-1].Name, 100)
	if value, _ := l.wound(Moment{Revision: first + rounds*each}); value != fmt.Sprint(rounds*each) {
		t.Errorf("past a damaged snapshot: value %s", value)
	}
}

func flipByte(t *testing.T, d *world.Disk, name string, at int64) {
	t.Helper()
	f, err := d.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatal(err)
	}
	b[0]++
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
}

// What is kept is as old, or as large, as was asked for, and little more. All of it leads to a state.
func TestPast_GoesForItsAgeOrItsSize(t *testing.T) {
	for _, keep := range []Retained{{For: 20 * time.Second}, {Bytes: 40_000}, {For: time.Hour, Bytes: 40_000}, {For: 20 * time.Second, Bytes: 1 << 30}} {
		c := newCluster(t, 1, pastConfig(keep))
		l := c.elect(1)
		var revision int64
		at := map[int64]time.Time{}
		for i := range 300 {
			revision = l.putK(strings.Repeat("v", 100) + fmt.Sprint(i))
			at[revision] = l.Date()
			if i%10 == 9 { // else the snapshots would grow
				l.apply(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: revision}})
			}
			c.run(300 * time.Millisecond)
		}
		c.run(3 * time.Second)
		oldest := revision
		for ; oldest > 0; oldest-- {
			if _, err := StateAt(l.config(), l.ports(), Moment{Revision: oldest - 1}); err != nil {
				break
			}
		}
		span := l.Date().Sub(at[oldest])
		var size int64
		for _, name := range append(l.names("snap-"), l.names("wal-")...) {
			f, err := l.disk.Open(name)
			if err != nil {
				t.Fatal(err)
			}
			n, _ := f.Size()
			size += n
		}
		if keep.Bytes == 40_000 && (size > 60_000 || span < 10*time.Second) || keep.Bytes != 40_000 && (span < 20*time.Second || span > 35*time.Second) {
			t.Errorf("%+v: %v are kept, in %d bytes", keep, span, size)
		}
		if times := l.names("times-"); len(times) > len(l.names("snap-"))+1 {
			t.Errorf("%+v: old notes are left: %v", keep, times)
		}
	}
}

// A follower that lags is sent a snapshot where that is cheaper, however much of the past is kept.
func TestPast_IsNotForFollowers(t *testing.T) {
	c := newCluster(t, 1, pastConfig(Retained{Bytes: 1 << 30}))
	l := c.elect(1)
	for i := range 200 {
		l.apply(putValue("k", strings.Repeat("v", 100)+fmt.Sprint(i)))
	}
	c.run(3 * time.Second)
	first, _ := l.member.entries.FirstIndex()
	if begins := l.member.writer.log.Spans()[0].Before; begins != 0 || first < 50 {
		t.Errorf("the log begins after entry %d, and followers are sent entries from %d on", begins, first)
	}
}

func TestRefoundAt(t *testing.T) {
	c := newCluster(t, 1, pastConfig(Retained{Bytes: 1 << 30}))
	l := c.elect(1)
	var revisions []int64
	for i := range 50 {
		revisions = append(revisions, l.putK(fmt.Sprint(i)))
	}
	old := l.ports()
	l.kill()
	for bump, cluster := range map[int64]uint64{0: 7, 1000: 8} {
		fresh := world.NewDisk()
		left, err := RefoundAt(Config{}, old, Moment{Revision: revisions[30]}, Refounding{Cluster: cluster, RevisionBump: bump}, Ports{WALDisk: fresh, SnapshotDisk: fresh})
		if err != nil || left.Revision != revisions[30] {
			t.Fatalf("%+v, error %v", left, err)
		}
		l.disk, c.config.ClusterID = fresh, cluster
		l.open()
		c.elect(1)
		v := l.member.AcquireView()
		if got, err := v.Range(&pb.RangeRequest{Key: []byte("k")}); err != nil || string(got.Response().Kvs[0].Value) != "30" {
			t.Errorf("k is %v, error %v", got, err)
		}
		if _, _, err := v.HashKV(revisions[29]); (err == nil) != (bump == 0) {
			t.Errorf("with a bump of %d an earlier revision is read with the error %v", bump, err)
		}
		v.Release()
		if r := l.putK("new"); r != revisions[30]+bump+1 {
			t.Errorf("the new cluster goes on with revision %d after %d, with a bump of %d", r, revisions[30], bump)
		}
		if id, _, _, err := wal.Whose(fresh); err != nil || id != (wal.Identity{Cluster: cluster, Member: 1}) {
			t.Errorf("it is of %+v, error %v", id, err)
		}
		l.kill()
	}
}
