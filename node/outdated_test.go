package node

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/node/wire"
)

// A follower refuses entries, as it lacks what comes before, and is sent a snapshot. The network repeats that refusal when the follower has the
// snapshot: it is not sent another one.
func TestTransfer_ALateRefusalAsksForNoSecondSnapshot(t *testing.T) {
	c := newCluster(t, 3, keepLittle)
	l, f := c.elect(1), c.testMember(3)
	f.cut = true
	for range 100 {
		l.apply(put("a", 0))
	}
	c.run(storage.AwaitedTicks * tick)
	l.apply(put("a", 0))
	c.run(time.Second)
	var refusal []byte
	c.lose = func(from, _ port.MemberID, payload []byte) bool {
		msg := raftIn(payload)
		if from != f.id || msg.GetType() != raftpb.MsgAppResp {
			return false
		}
		if msg.GetReject() {
			refusal = slices.Clone(payload)
		}
		return !msg.GetReject() // raft is not to know yet that the follower has the snapshot
	}
	l.snapshotArrived = func() {
		for range 3 {
			c.deliver(f.id, l.id, refusal)
		}
	}
	f.cut = false
	c.until("the follower is level", level(l, f))
	c.run(3 * tick)
	c.lose = nil
	c.run(5 * time.Second)
	if l.snapshotsSent != 1 || refusal == nil {
		t.Errorf("%d snapshots were sent, refused: %v", l.snapshotsSent, refusal != nil)
	}
	l.apply(put("b", 0))
	c.until("the follower goes on", level(l, f))
}

// The same for an acknowledgement of old entries that the network has held back. That of the
// snapshot gets lost.
func TestTransfer_ALateAcknowledgementAsksForNoSecondSnapshot(t *testing.T) {
	mark.Named("a follower's acknowledgement of entries arrives after it has confirmed a later snapshot").Expect(t)
	c := newCluster(t, 3, keepLittle)
	l, f := c.elect(1), c.testMember(3)
	var late []byte
	c.lose = func(from, _ port.MemberID, payload []byte) bool {
		msg := &raftpb.Message{}
		ack := from == f.id && wire.Kind(payload) == wire.KindRaft && proto.Unmarshal(payload[1:], msg) == nil &&
			msg.GetType() == raftpb.MsgAppResp && !msg.GetReject()
		if ack && !f.cut {
			late = slices.Clone(payload)
		}
		return ack
	}
	l.apply(put("a", 0))
	c.run(time.Second)
	old := late
	f.cut = true
	for range 100 {
		l.apply(put("a", 0))
	}
	c.run(storage.AwaitedTicks * tick)
	l.apply(put("a", 0))
	c.run(time.Second)
	there := false
	l.snapshotArrived = func() {
		c.deliver(f.id, l.id, old)
		there = true
	}
	f.cut = false
	c.until("the follower has the snapshot", func() bool { return there })
	c.run(3 * tick)
	c.lose = nil
	l.apply(put("b", 0))
	if c.until("the follower goes on", level(l, f)); l.snapshotsSent != 1 {
		t.Errorf("%d snapshots were sent", l.snapshotsSent)
	}
}
