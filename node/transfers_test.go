package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/transfer"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// outpace writes so much that a member that is cut off will want a snapshot.
func (s *testMember) outpace() {
	s.c.t.Helper()
	s.fill(200)
	s.c.run(transfer.GiveUpTicks * tick)
	s.fill(50)
}

// unreadableState is a transfer.State on a broken disk.
type unreadableState struct{}

func (unreadableState) Read([]byte) (int, error) { return 0, errors.New("a disk of glass") }
func (unreadableState) Close() error             { return nil }
func (unreadableState) Permille() int            { return 0 }
func (unreadableState) DiskReads() int           { return 0 }

// A leader that can't read its own state leads on. Raft asks for a snapshot with each heartbeat; it
// gets one when there is hope.
func TestTransfers_AfterAReadThatFailed(t *testing.T) {
	c := newCluster(t, 3, keepLittle)
	l, f := c.elect(1), c.testMember(3)
	f.cut = true
	l.outpace()
	unreadable := unreadableState{}
	l.turn(func() {
		l.member.storage.Transfers().Sender().Start(f.id, 0, transfer.Snapshot{Index: 1, State: unreadable})
	})
	c.run(2 * work)
	sent := c.countSnapshots()
	f.cut = false
	if c.run(4 * time.Second); *sent != 0 {
		t.Errorf("%d snapshots are sent at once", *sent)
	}
	c.until("the follower is level", level(l, f))
	if *sent != 1 || l.failed != nil {
		t.Errorf("%d snapshots were sent, the leader failed: %v", *sent, l.failed)
	}
}

// A state that is received has its large values in files at once, like one that a start reads.
func TestTransfers_LargeValuesOfAReceivedStateLeaveTheMemory(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) {
		keepLittle(c)
		c.Limits.ValuesFrom, c.Limits.ValueMemory = 50, 300
	})
	l, f := c.elect(1), c.testMember(3)
	c.until("the version is raised", func() bool { return l.member.machine.Format() == format.Newest })
	f.cut = true
	for i := range 10 {
		l.apply(putValue(fmt.Sprint("large", i), strings.Repeat("x", 200)))
	}
	l.outpace()
	sent := c.countSnapshots()
	f.cut = false
	c.until("the follower is level", level(l, f))
	use := int64(0)
	for _, number := range f.member.machine.Files() {
		use += f.member.machine.FileUse(number).Bytes
	}
	if *sent != 1 || use == 0 {
		t.Errorf("%d snapshots were sent, and %d bytes are in files", *sent, use)
	}
}

// A state that was replaced by a received one may still be read, as by a backup. The files with its values
// stay until then.
func TestTransfers_AReplacedStateKeepsItsValues(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) {
		keepLittle(c)
		c.Limits.ValuesFrom, c.Limits.ValueMemory, c.Limits.ValueFileBytes = 50, 1, 300
	})
	l, f := c.elect(1), c.testMember(3)
	c.until("the version is raised", func() bool { return l.member.machine.Format() == format.Newest })
	value := strings.Repeat("x", 200)
	l.apply(putValue("kept", value))
	at := store.Revision{Main: l.member.machine.Revision()}
	c.until("the follower has it in a file", func() bool {
		return f.member.machine.Revision() == at.Main && f.member.machine.ValuesInMemory() == 0
	})
	held, first := f.member.AcquireView(), f.names("values-")[0]
	f.cut = true
	l.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("kept")}})
	l.apply(compact(l.member.machine.Revision(), false))
	l.outpace()
	sent := c.countSnapshots()
	f.cut = false
	c.until("the follower is level", level(l, f))
	goOn := func() {
		for i := range 20 {
			l.apply(putValue(fmt.Sprint("new", i), value))
			c.run(time.Second)
		}
	}
	goOn()
	if kv, err := held.ValueAt([]byte("kept"), at); *sent != 1 || err != nil || !strings.Contains(string(kv), value) {
		t.Errorf("%d snapshots were sent, and the old state has %q, error %v", *sent, kv, err)
	}
	held.Release()
	if goOn(); slices.Contains(f.names("values-"), first) {
		t.Errorf("%s is still there, and nobody needs it", first)
	}
}
