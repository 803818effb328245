package node

import (
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/internal/wire"
)

// Two members that stand for election at once divide the votes. So one that has just said that it would vote for the other one waits, though its own time has come.
func TestFailover_WhoHasGivenItsWordWaits(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1)
	c.run(time.Second)
	first, second := c.seat(2), c.seat(3)
	term := second.member.raft.BasicStatus().GetTerm()
	c.seat(1).kill()
	// The second one hears of it half a tick earlier, so that it is to stand right after it was asked for its vote.
	second.turn(func() { second.member.Gone(1) })
	c.run(tick/2 - 3*hop)
	first.turn(func() { first.member.Gone(1) })
	succeeds(t, c, term)
}

// Who is asked whom it would vote for says so at once, also while its disk is busy. Else it would
// stand itself in the meantime.
func TestFailover_ABusyDiskHoldsUpNoWord(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1)
	c.run(time.Second)
	first, second := c.seat(2), c.seat(3)
	term := second.member.raft.BasicStatus().GetTerm()
	second.stall(2 * tick)
	c.seat(1).propose(put("a", 0))
	c.until("the entry is on its way to the second one's disk", func() bool {
		return second.member.log.Busy()
	})
	second.stall(0)
	c.seat(1).kill()
	for _, s := range []*seat{first, second} {
		s.turn(func() { s.member.Gone(1) })
	}
	succeeds(t, c, term)
}

// A leader that was paused gets old messages and a request in one turn.
func TestMoveLeader_IsRefusedByALeaderDeposedInThisTurn(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	heartbeat := wire.EncodeRaft(&raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(2)), To: new(uint64(1)),
		Term: new(l.member.env.Term() + 1),
	})
	var got error
	l.turn(func() {
		l.member.Receive(2, wire.Seal(heartbeat, l.member.Status().HistoryID))
		l.member.leaderTransfers.Request(2, func(err error) { got = err })
	})
	if got != rpctypes.ErrGRPCNotLeader {
		t.Errorf("got %v, want %v", got, rpctypes.ErrGRPCNotLeader)
	}
}

// succeeds says that member 2 is elected in the next term, while member 3 does not stand.
func succeeds(t *testing.T, c *cluster, term uint64) {
	t.Helper()
	first, second := c.seat(2), c.seat(3)
	for range 4 * tick / hop {
		c.run(hop)
		if s := second.member.raft.BasicStatus(); s.RaftState != raft.StateFollower {
			t.Fatalf("the second one is a %v in term %d", s.RaftState, s.GetTerm())
		}
	}
	if s := first.member.raft.BasicStatus(); s.RaftState != raft.StateLeader || s.GetTerm() != term+1 {
		t.Errorf("the first one is a %v in term %d, want the leader in term %d", s.RaftState, s.GetTerm(), term+1)
	}
}
