package node

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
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

// Puts that arrive one by one during an fsync share their messages, as they share the next fsync.
func TestCost_MessagesOfConcurrentPuts(t *testing.T) {
	const puts, perFsync, most = 200, 8, 0.82
	c := newCluster(t, 3, nil)
	leader := c.elect(1).raised()
	c.run(time.Second)
	for _, s := range c.members {
		s.slowWAL(perFsync*hop - work)
	}
	messages := 0
	c.lose = func(_, _ port.MemberID, payload []byte) bool {
		if kind := raftIn(payload).GetType(); kind == raftpb.MsgApp || kind == raftpb.MsgAppResp {
			messages++
		}
		return false
	}
	var last *outcome[core.Applied]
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

// A follower ignores a whole MsgApp that begins below its commit index. So new entries must not be
// merged into a repeated probe.
func TestOutbox_NewEntriesSurviveARepeatedProbe(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.elect(1).raised()
	c.run(time.Second)
	c.testMember(2).cut = true
	leader.apply(put("missed", 0))
	c.run(2 * tick)
	c.testMember(2).cut = false
	c.testMember(3).cut = true

	// A heartbeat response and the probe's acknowledgement reach the leader in one turn.
	var ack, beat []byte
	c.lose = func(from, _ port.MemberID, payload []byte) bool {
		switch msg := raftIn(payload); {
		case from != 2:
			return false
		case msg.GetType() == raftpb.MsgAppResp && !msg.GetReject():
			ack = bytes.Clone(payload)
		case msg.GetType() == raftpb.MsgHeartbeatResp && ack != nil:
			beat = bytes.Clone(payload)
		default:
			return false
		}
		return true
	}
	c.until("both are sent", func() bool { return beat != nil })
	c.lose = nil
	began := c.now()
	second := &outcome[core.Applied]{}
	leader.turn(func() {
		leader.member.Receive(2, beat)
		leader.member.Receive(2, ack)
		leader.member.Propose(core.Priority{}, put("new", 0), second.is(c))
	})
	c.until("the put is applied", second.come)
	if took := second.at - began; took > 2*hop+2*work {
		t.Errorf("the put takes %v", took)
	}
}

// docs/concepts.md: a member with a slow disk answers at full speed, if the others form a quorum.
func TestOutbox_ASlowLeaderDiskAddsNoLatency(t *testing.T) {
	slowest := func(fsync time.Duration) (most time.Duration) {
		c := newCluster(t, 3, nil)
		leader := c.elect(1).raised()
		c.delay(2, 40*time.Millisecond)
		c.delay(3, 40*time.Millisecond)
		c.run(time.Second)
		leader.slowWAL(fsync)
		leader.apply(put("the disk is known to be slow", 0))
		c.run(fsync)
		var began []time.Duration
		var puts []*outcome[core.Applied]
		for i := range 100 {
			began = append(began, c.now())
			puts = append(puts, leader.propose(put(fmt.Sprint(i), 0)))
			c.run(5 * time.Millisecond)
		}
		c.until("the last put is applied", puts[len(puts)-1].come)
		for i, p := range puts {
			most = max(most, p.at-began[i])
		}
		return most
	}
	if fast, slow := slowest(0), slowest(200*time.Millisecond); slow > fast+2*work {
		t.Errorf("a put takes up to %v with a slow leader disk, and %v with a fast one", slow, fast)
	}
}

// An append is held for at most 10 ms, even if no other event begins a turn.
func TestOutbox_AHoldEndsWhenTheWriteTurnsOutSlow(t *testing.T) {
	second := func(fsync time.Duration) time.Duration {
		c := newCluster(t, 3, nil)
		leader := c.elect(1).raised()
		c.delay(2, 40*time.Millisecond)
		c.delay(3, 40*time.Millisecond)
		c.run(time.Second)
		leader.apply(put("the disk is fast", 0))
		c.run(time.Second)
		leader.slowWAL(fsync)
		leader.propose(put("first", 0))
		c.run(time.Millisecond)
		began := c.now()
		p := leader.propose(put("second", 0))
		c.until("the put is applied", p.come)
		return p.at - began
	}
	if fast, slow := second(0), second(200*time.Millisecond); slow > fast+10*time.Millisecond+2*work {
		t.Errorf("a put takes %v when the leader's disk stalls, and %v otherwise", slow, fast)
	}
}
