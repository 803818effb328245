package node

import (
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/storage/transfer"
)

// A follower ends after it has read a snapshot back, and before its log records that. The leader must
// not take it for done, and disbelieve the follower.
func TestInstall_IsConfirmedWhenTheLogRecordsIt(t *testing.T) {
	c := newCluster(t, 3, keepLittle)
	l, f := c.elect(1), c.testMember(3)
	f.cut = true
	l.outpace()
	f.cut = false
	c.until("a snapshot comes", f.member.storage.Transfers().Installing)
	f.hang(&f.member.ports.WALLane)
	c.until("raft has taken it", f.member.log.Installing)
	c.run(2 * transfer.GiveUpTicks * tick)
	if !l.member.storage.Transfers().Sender().Sending() {
		t.Error("the leader takes the snapshot for done")
	}
	f.reopened()
	if c.run(2 * time.Second); !level(l, f)() {
		t.Error("3 is not level")
	}
}

// A received state has its values in files that the present state does not use. While the log hangs,
// no second snapshot is taken, and none of these files is taken for garbage.
func TestInstall_KeepsTheFilesOfTheReceivedState(t *testing.T) {
	c := newCluster(t, 3, inFiles)
	l, f := c.elect(1).raised(), c.testMember(3)
	c.run(time.Second)
	f.cut = true
	for i := range 40 {
		l.apply(putValue(fmt.Sprint("large", i), incompressible(i, 1000)))
	}
	l.outpace()
	reader := f.member.AcquireView() // as a backup has, so nothing is removed until it ends
	f.cut = false
	c.until("a snapshot comes", f.member.storage.Transfers().Installing)
	log := f.hang(&f.member.ports.WALLane)
	c.until("raft has taken it", f.member.log.Installing)
	l.outpace()
	log.release()
	c.until("3 is level", level(l, f))

	// A snapshot of its own names the files. Then a compaction empties them.
	l.fill(20)
	c.run(time.Second)
	f.member.env.Config().SnapshotEntries = 0
	l.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("large"), RangeEnd: []byte("largf")}})
	l.apply(compact(l.member.machine.Revision(), false))
	reader.Release()
	c.run(3 * time.Second)
	f.reopened()
}
