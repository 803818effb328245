package node

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Member 1 is replaced by 4. One acknowledgement of member 2 is lost, so that the leader asks again
// and raft hands the writer a message without a hard state. Had that cost 2 its commit index, it
// would start two configurations behind, and form a majority with 1.
func TestWriter_ARestartWithinAnExchangeLosesNoPut(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader, two := c.elect(3), c.testMember(2)
	leader.addLearner()

	lost := false
	c.lose = func(from, _ port.MemberID, p []byte) bool {
		lose := !lost && from == 2 && isRaft(p, raftpb.MsgAppResp)
		lost = lost || lose
		return lose
	}
	promotion := leader.changed(logentry.Promote, 4).Index
	c.run(time.Second)

	// The network splits into {1, 2} and {3, 4} just as 2 has acknowledged the removal.
	split := false
	c.lose = func(from, to port.MemberID, p []byte) bool {
		lose := split && (from <= 2) != (to <= 2)
		split = split || from == 2 && isRaft(p, raftpb.MsgAppResp) && raftIn(p).GetIndex() > promotion
		return lose
	}
	leader.changed(logentry.Remove, 1)
	two.kill()
	two.open()
	leader.apply(put("acknowledged", 0))
	c.run(10 * time.Second)
	c.lose = nil
	c.run(10 * time.Second)
	for _, s := range c.members[1:] {
		if !s.holds("acknowledged") {
			t.Errorf("member %d lacks a put that was acknowledged", s.id)
		}
	}
}

// Member 5 learns a term from a heartbeat, refuses a pre-vote, and then acknowledges entries.
func TestWriter_ATermFromAHeartbeatIsKept(t *testing.T) {
	c := newCluster(t, 5, nil)
	one, four, five := c.elect(1), c.testMember(4), c.testMember(5)
	c.run(3 * time.Second)
	four.cut = true
	appends, acknowledged := false, uint64(0)
	c.lose = func(from, to port.MemberID, p []byte) bool {
		if !isRaft(p, raftpb.MsgAppResp) {
			return to == 5 && (isRaft(p, raftpb.MsgVote) || isRaft(p, raftpb.MsgApp) && !appends)
		}
		if m := raftIn(p); from == 5 && !m.GetReject() {
			acknowledged = m.GetTerm()
		}
		return from != 5 // so that the commit index does not move
	}
	old := five.member.env.Term()
	one.turn(func() { one.member.raft.TransferLeadership(2) })
	c.until("5 has heard the term", func() bool { return five.member.env.Term() > old })
	four.cut = false
	four.turn(func() { four.member.raft.StartElection(four) })
	c.run(5 * hop)
	appends = true
	c.until("5 acknowledges", func() bool { return acknowledged > old })
	five.kill()
	five.open()
	if five.member.env.Term() < acknowledged {
		t.Errorf("5 has acknowledged in term %d, and starts in term %d", acknowledged, five.member.env.Term())
	}
}

// No message need be lost: a heartbeat comes just before a slow follower's write is done.
func TestWriter_TheCommitIndexReachesASlowDisk(t *testing.T) {
	for stall := time.Duration(0); stall < tick; stall += 2 * time.Millisecond {
		c := newCluster(t, 3, nil)
		leader, two := c.elect(3), c.testMember(2)
		c.run(time.Second)
		two.stall(stall)
		index := leader.apply(put("a", 0)).Index
		c.run(2 * time.Second)
		two.kill()
		two.open()
		if committed := two.member.Status().Committed; committed < index {
			t.Errorf("a disk that is %v slower has the commit index %d at rest, not %d", stall, committed, index)
		}
	}
}
