package node

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
)

// Neither the leader's fsync nor a commit ends the wait of the second append.
func TestOutbox_AHungLeaderResendsLostEntries(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.elect(1).raised()
	c.run(time.Second)
	leader.hang(&leader.member.ports.WALLane)
	c.lose = func(from, _ port.MemberID, _ []byte) bool { return from == 1 }
	leader.propose(put("lost", 0))
	c.run(hop)
	c.lose = nil
	second := leader.propose(put("held", 0))
	c.run(5 * tick)
	if !second.come() || second.err != nil || !leader.leads() {
		t.Errorf("answered: %v, error: %v", second.come(), second.err)
	}
}

// The followers are a quorum, so their acknowledgements pace the appends.
func TestOutbox_ASlowLeaderDiskAddsOneRoundAtMost(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.elect(1).raised()
	c.run(time.Second)
	leader.slowWAL(300 * time.Millisecond)
	began := c.now()
	first := leader.propose(put("first", 0))
	c.run(hop / 2)
	second := leader.propose(put("second", 0))
	c.until("both are applied", func() bool { return first.come() && second.come() })
	if round := first.at - began; round > 2*hop+2*work || second.at-began > 2*round {
		t.Errorf("the puts are applied after %v and %v", round, second.at-began)
	}
}

// Puts that arrive one by one during an fsync share their messages, as they share the next fsync.
func TestCost_MessagesOfConcurrentPuts(t *testing.T) {
	const puts, perFsync, most = 200, 10, 0.6
	c := newCluster(t, 3, nil)
	leader := c.elect(1).raised()
	c.run(time.Second)
	for _, s := range c.seats {
		s.slowWAL(perFsync * hop)
	}
	messages := 0
	c.lose = func(_, _ port.MemberID, payload []byte) bool {
		if kind := raftIn(payload).GetType(); kind == raftpb.MsgApp || kind == raftpb.MsgAppResp {
			messages++
		}
		return false
	}
	var last *outcome[Applied]
	for i := range puts {
		last = leader.propose(put(fmt.Sprint(i), 0))
		c.run(hop)
	}
	c.until("the last put is applied", last.come)
	each := float64(messages) / puts
	t.Logf("%.2f messages a put", each)
	if each > most {
		t.Errorf("a put takes %.2f messages; at most %v are allowed", each, most)
	}
}
