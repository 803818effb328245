package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// slowSnapshots is a disk and its lane, on which each block of a snapshot takes blockTime.
type slowSnapshots struct {
	port.Disk
	clock  port.Clock
	jobs   [][2]func()
	blocks time.Duration // written by the running job
}

const blockTime = 10 * time.Millisecond

type slowSnapshotFile struct {
	port.File
	on *slowSnapshots
}

func (d *slowSnapshots) Create(name string, size int64) (port.File, error) {
	f, err := d.Disk.Create(name, size)
	return slowSnapshotFile{f, d}, err
}

func (f slowSnapshotFile) WriteAt(p []byte, offset int64) (int, error) {
	f.on.blocks++
	return f.File.WriteAt(p, offset)
}

func (d *slowSnapshots) Run(work, done func()) {
	d.jobs = append(d.jobs, [2]func(){work, done})
	if len(d.jobs) == 1 {
		d.clock.After(0, d.next)
	}
}

func (d *slowSnapshots) next() {
	d.blocks = 0
	d.jobs[0][0]()
	d.clock.After(d.blocks*blockTime, func() {
		d.jobs[0][1]()
		d.jobs = d.jobs[1:]
		if len(d.jobs) > 0 {
			d.next()
		}
	})
}

func (s *testMember) beginSlowSnapshot() {
	ports := &s.member.ports
	slow := &slowSnapshots{Disk: ports.SnapshotDisk, clock: ports.Clock}
	ports.SnapshotDisk = slow
	ports.SnapshotLane = slow
	s.turn(s.member.storage.RenewSnapshot)
}

// inSlowSnapshots returns a cluster whose members have all begun a snapshot of about 10 s.
func inSlowSnapshots(t *testing.T) (*cluster, *testMember) {
	c := newCluster(t, 3, func(c *core.Config) {
		c.Limits.ValuesFrom = 2000
		c.Limits.ValueMemory = 4000
		c.Limits.ValueBacklogBytes = 20_000
		c.Limits.SnapshotBlockBytes = 64
		c.Limits.SnapshotFillBytes = 64
	})
	l := c.elect(1).raised()
	for i := range 64 {
		l.apply(putValue(fmt.Sprint("small/", i), incompressible(i, 1000)))
	}
	l.apply(putValue("large", incompressible(0, 3000))) // leaves the memory during the snapshot
	c.run(2 * tick)
	for _, s := range c.members {
		s.beginSlowSnapshot()
	}
	return c, l
}

func TestSnapshotSteps_WritesGoOnWhileAllMembersSnapshot(t *testing.T) {
	c, l := inSlowSnapshots(t)
	for i := range 40 {
		l.apply(putValue("large", incompressible(0, 3000)+fmt.Sprint(i)))
		c.run(tick)
	}
	for _, s := range c.members {
		if !s.member.storage.Saving() {
			t.Fatalf("the puts have waited for the snapshot of member %d", s.id)
		}
	}
	c.run(15 * time.Second)
	want := l.member.machine.Revision()
	history, err := l.member.machine.Published().ScanHistoryHash()
	if err != nil {
		t.Fatal(err)
	}
	f := c.testMember(2)
	f.kill()
	f.open()
	c.until("the WAL is replayed", func() bool { return f.member.machine.Revision() == want })
	got, err := f.member.machine.Published().ScanHistoryHash()
	if index := f.member.Status().SnapshotIndex; err != nil || got != history || index == 0 {
		t.Errorf("from snapshot %d: history %x, want %x; error %v", index, got, history, err)
	}
}

func TestSnapshotSteps_CloseDiscardsAnUnfinishedFile(t *testing.T) {
	c, l := inSlowSnapshots(t)
	c.run(time.Second)
	temporary := func(name string) bool { return strings.HasSuffix(name, ".tmp") }
	if !slices.ContainsFunc(l.names("snap-"), temporary) {
		t.Fatal("no snapshot is being written")
	}
	err := l.member.CloseFiles()
	if left := l.names("snap-"); err != nil || len(left) > 0 {
		t.Errorf("files %v are left, error %v", left, err)
	}
}

// A short value is replaced while a snapshot is written in which it is still the newest. Entries
// compare short values without read sets, so replaying them must not depend on a value file.
func TestSnapshotSteps_ReplayNeedsNoAgedValue(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) {
		c.Limits.HistoryBytes = 1
		c.Limits.SnapshotBlockBytes = 64
		c.Limits.SnapshotFillBytes = 64
		c.ScrubInterval = time.Hour
	})
	s := c.leader().raised()
	const keys = 100
	key := func(i int) string { return fmt.Sprint("k", i) }
	old := strings.Repeat("v", 200)
	for i := range keys {
		s.apply(putValue(key(i), old))
	}
	s.beginSlowSnapshot()
	for i := range keys {
		swap := putIf(pb.Compare_EQUAL)
		swap.Txn.Compare[0].Key = []byte(key(i))
		swap.Txn.Compare[0].TargetUnion = &pb.Compare_Value{Value: []byte(old)}
		swap.Txn.Success[0].GetRequestPut().Key = []byte(key(i))
		s.apply(swap)
	}
	if !s.member.storage.Saving() {
		t.Fatal("the snapshot has ended before the values were replaced")
	}
	c.run(15 * time.Second)
	if s.spoil(1) == 0 {
		t.Fatal("no value has aged")
	}
	s.kill()
	s.open()
	c.run(time.Minute)
	if got := s.member.machine.Revision(); s.failed != nil || got != 1+2*keys {
		t.Errorf("revision %d, want %d; the member has ended with %v", got, 1+2*keys, s.failed)
	}
}
