package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/transfer"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// Two changes of the members wait at member 3, behind an entry that needs a damaged value. The value
// comes after raft has taken a later snapshot, and before the log records that.
func TestInstall_WaitingChangesAreNotAppliedToTheSnapshot(t *testing.T) {
	c := newCluster(t, 3, inFiles)
	l, f := c.elect(1).raised(), c.seat(3)
	l.apply(putValue("k", strings.Repeat("value ", 100)))
	c.run(time.Second)
	if f.spoil(1) != 1 {
		t.Fatal("the value is not in the first file")
	}
	c.lose = func(_, to port.MemberID, p []byte) bool { return to == 3 && p[0] == kindValue }
	l.apply(keepValue("k"))
	l.changed(statemachine.AddLearner, 4)
	l.changed(statemachine.AddLearner, 5)
	c.run(5 * hop)
	f.cut = true
	c.addSeat().open()
	c.addSeat().open()
	c.run(3 * time.Second)
	l.changed(statemachine.Promote, 4)
	l.changed(statemachine.Promote, 5)
	l.outpace()

	f.cut = false
	c.until("a snapshot comes", f.member.transfers.receiver.Installing)
	log := f.hang(&f.member.ports.WALLane)
	c.until("raft has taken it", f.member.writer.installing)
	c.lose = nil
	c.run(time.Second)
	log.release()
	c.until("3 is level", level(l, f))
	if got, want := f.voters(), []uint64{1, 2, 3, 4, 5}; !slices.Equal(got, want) {
		t.Errorf("raft's voters at 3 are %v, want %v", got, want)
	}
}

// A follower ends after it has read a snapshot back, and before its log records that. The leader must
// not take it for done, and disbelieve the follower.
func TestInstall_IsConfirmedWhenTheLogRecordsIt(t *testing.T) {
	c := newCluster(t, 3, keepLittle)
	l, f := c.elect(1), c.seat(3)
	f.cut = true
	l.outpace()
	f.cut = false
	c.until("a snapshot comes", f.member.transfers.receiver.Installing)
	f.hang(&f.member.ports.WALLane)
	c.until("raft has taken it", f.member.writer.installing)
	c.run(2 * transfer.GiveUpTicks * tick)
	if !l.member.transfers.sender.Sending() {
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
	l, f := c.elect(1).raised(), c.seat(3)
	c.run(time.Second)
	f.cut = true
	for i := range 40 {
		l.apply(putValue(fmt.Sprint("large", i), incompressible(i, 1000)))
	}
	l.outpace()
	reader := f.member.AcquireView() // as a backup has, so nothing is removed until it ends
	f.cut = false
	c.until("a snapshot comes", f.member.transfers.receiver.Installing)
	log := f.hang(&f.member.ports.WALLane)
	c.until("raft has taken it", f.member.writer.installing)
	l.outpace()
	log.release()
	c.until("3 is level", level(l, f))

	// A snapshot of its own names the files. Then a compaction empties them.
	l.fill(20)
	c.run(time.Second)
	f.member.config.SnapshotEntries = 0
	l.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("large"), RangeEnd: []byte("largf")}})
	l.apply(compact(l.member.machine.Revision(), false))
	reader.Release()
	c.run(3 * time.Second)
	f.reopened()
}

// An entry has waited for a value, a compaction is behind it, and a watch begins in the same turn.
func TestApplying_PublishesAfterAWait(t *testing.T) {
	c := newCluster(t, 1, func(c *Config) { c.Limits.ValueMemory = 1 })
	s := c.leader().raised()
	s.apply(putValue("cold", incompressible(1, 2000)))
	c.until("it has left the memory", func() bool { return s.member.machine.ValuesInMemory() == 0 })
	reading := s.hang(&s.member.ports.ValueLane)
	s.propose(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("cold"), PrevKv: true}})
	s.propose(compact(2, false))
	c.run(20 * hop)
	woken := 0
	s.turn(func() { // two items of the driver's inbox
		reading.jobs[0][0]()
		reading.jobs[0][1]()
		s.member.Watch().Attach(watch.NewInterest([]byte("cold"), nil, func() { woken++ }), 3)
	})
	if woken != 1 {
		t.Errorf("the watch was woken %d times", woken)
	}
}
