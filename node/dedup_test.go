package node

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
)

func TestRepeats_ASlowFollowerWritesOnceForAnEntry(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader, slow := c.elect(1), c.testMember(3)
	c.run(time.Second)
	slow.stall(2 * work) // it hears of the commit while it writes the entry
	before := slow.member.log.Writes()
	leader.apply(put("a", 0))
	c.run(10 * work)
	if n := slow.member.log.Writes() - before; n != 1 {
		t.Errorf("%d writes, want 1", n)
	}
}

func TestRepeats_ALostAcknowledgementIsGivenAgain(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.elect(1)
	c.run(time.Second) // the members have put their own entries into the log
	lost := 0
	c.lose = func(from, _ port.MemberID, payload []byte) bool {
		if from != 3 || !isRaft(payload, raftpb.MsgAppResp) || lost > 0 {
			return false
		}
		lost++
		return true
	}
	index := leader.apply(put("a", 0)).Index
	c.run(leader.member.env.Config().TickInterval + 10*work)
	if match := leader.member.raft.Status().Progress[3].Match; lost != 1 || match < index {
		t.Errorf("%d lost; later the leader knows of entry %d, want %d", lost, match, index)
	}
}
