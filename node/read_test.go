package node

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// read begins a linearizable read. Its outcome is the index of the view that it gets.
func (s *testMember) read() *outcome[uint64] {
	o := &outcome[uint64]{}
	s.turn(func() {
		s.member.Linearize(core.Priority{}, func(v *statemachine.View, err error) {
			var index uint64
			if err == nil {
				index, _ = v.Applied()
				v.Release()
			}
			o.is(s.c)(index, err)
		})
	})
	return o
}

func isRaft(payload []byte, kind raftpb.MessageType) bool {
	if wire.Kind(payload) != wire.KindRaft {
		return false
	}
	msg, err := wire.DecodeRaft(payload[1:])
	return err == nil && msg.GetType() == kind
}

func TestRead_AtAFollowerOfThreeTakesOneRoundTrip(t *testing.T) {
	for members, want := range map[int]int{2: 1, 3: 1, 4: 2, 5: 2} {
		c := newCluster(t, members, nil)
		c.elect(1).apply(put("a", 0))
		c.run(10 * work)
		began := c.now()
		o := c.testMember(2).read()
		c.until("the read is answered", o.come)
		if trips := int((o.at - began) / (2 * hop)); o.err != nil || trips != want {
			t.Errorf("%d members: %d round trips, want %d: %v", members, trips, want, o.err)
		}
	}
}

func TestRead_IsNotConfirmedByTwoOfFive(t *testing.T) {
	c := newCluster(t, 5, nil)
	c.elect(1)
	c.run(10 * work)
	c.lose = func(from, to port.MemberID, _ []byte) bool { return from > 2 || to > 2 }
	o := c.testMember(2).read()
	c.until("the read ends", o.come)
	if o.err == nil {
		t.Error("a leader and one follower have served a read, without the other three")
	}
}

func TestRead_IsNotConfirmedByALearner(t *testing.T) {
	c := newCluster(t, 3, nil)
	learner := c.elect(1).addLearner()
	c.run(10 * work)
	c.testMember(2).cut = true
	c.testMember(3).cut = true
	o := learner.read()
	c.until("the read ends", o.come)
	if o.err == nil {
		t.Error("a leader and a learner have served a read, without another voter")
	}
}

// The safety of answerAtOnce rests on this habit of raft.
func TestRead_TakesNoAnswerOfAFormerLeader(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1)
	c.run(10 * work)
	var kept []byte
	c.lose = func(from, _ port.MemberID, payload []byte) bool {
		answers := isRaft(payload, raftpb.MsgReadIndexResp)
		if answers && from == 1 {
			kept = payload
		}
		return answers
	}
	follower := c.testMember(2)
	o := follower.read()
	c.until("the leader answers", func() bool { return kept != nil })
	c.elect(3)
	c.run(10 * work)

	// The round was asked for anew. The old leader answers that, too, in its old term.
	answer, _ := wire.DecodeRaft(kept[1:])
	c.lose = func(from, _ port.MemberID, payload []byte) bool {
		if isRaft(payload, raftpb.MsgReadIndex) {
			question, _ := wire.DecodeRaft(payload[1:])
			answer.Entries, kept = question.Entries, nil
			c.deliver(1, 2, wire.EncodeRaft(answer))
			return true
		}
		return false
	}
	c.until("the read ends", o.come)
	if kept != nil || o.err == nil {
		t.Errorf("asked anew: %v; the read has ended with %v, want a timeout", kept == nil, o.err)
	}
}

func TestRead_AtAFollowerWaitsUntilANewLeaderKnowsWhatIsCommitted(t *testing.T) {
	c := newCluster(t, 3, nil)
	old := c.elect(1)
	c.run(10 * work)
	// The others have the entry, and never learn from this leader that it is committed.
	c.lose = func(from, _ port.MemberID, payload []byte) bool {
		return from == 1 && !isAppend(payload)
	}
	written := old.apply(put("a", 0)).Index
	old.kill()
	c.lose = func(_, _ port.MemberID, payload []byte) bool {
		return isRaft(payload, raftpb.MsgAppResp)
	}
	follower := c.testMember(2)
	c.until("there is a new leader", func() bool {
		if follower.member.env.Role() == core.Leader {
			follower = c.testMember(3)
		}
		return follower.member.env.Leader() > 1 && follower.member.env.Role() == core.Follower
	})
	o := follower.read()
	c.run(10 * work)
	c.lose = nil
	c.until("the read is answered", o.come)
	if o.err != nil || o.value < written {
		t.Errorf("the read sees entry %d, but %d was acknowledged: %v", o.value, written, o.err)
	}
}

func TestRead_ThatWaitsForRoomIsAskedAsSoonAsThereIsSome(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.Limits.ReadRounds = 1 })
	c.elect(1)
	c.run(10 * work)
	began := c.now()
	c.testMember(2).read()
	second := c.testMember(2).read()
	c.until("the second read is answered", second.come)
	if took := second.at - began; second.err != nil || took != 4*hop {
		t.Errorf("it has taken %v, want two round trips: %v", took, second.err)
	}
}

// A sole voter forgets in a crash that a promotion is committed, and leads at once. The promoted
// member asks it for a read before it knows again how far the log was committed.
func TestRead_ASoleVoterAnswersNobodyFromAnOldCommitIndex(t *testing.T) {
	mark.Named("a sole voter receives a MsgReadIndex before an entry of its term is applied").Expect(t)
	c := newCluster(t, 1, nil)
	one := c.elect(1).raised()
	two := one.addLearner()
	one.stall(300 * time.Millisecond)
	one.propose(put("before", 0))
	one.change(logentry.Promote, 2)
	c.run(tick + 2*hop) // the append may be held until a tick
	promotion := one.member.log.LastIndex()
	c.lose = func(from, _ port.MemberID, p []byte) bool { return from == 1 && appendsBeyond(p, promotion) }
	written := one.apply(put("a", 0)).Index
	c.until("2 votes", func() bool { return !two.member.Status().Learner })
	one.reopened()
	c.lose = nil
	read := two.read()
	if c.until("the read is answered", read.come); read.err != nil || read.value < written {
		t.Errorf("entry %d is acknowledged, and a later read sees entry %d, error %v", written, read.value, read.err)
	}
}
