package node

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/peer"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// In each of these tests the leader of four voters dies for good within a change of the members. A
// majority runs, and must elect another one. That is tried with and without snapshots, as a start
// from a snapshot must know what a start from the log does.
func withAndWithoutSnapshots(t *testing.T, test func(*testing.T, func(*core.Config))) {
	t.Run("from the log", func(t *testing.T) { test(t, nil) })
	t.Run("from a snapshot", func(t *testing.T) { test(t, func(c *core.Config) { c.SnapshotEntries = 1 }) })
}

// The removed member has the longest log, and it alone knows that its removal is committed.
func TestHints_OfARemovedMemberThatWasRestarted(t *testing.T) {
	withAndWithoutSnapshots(t, func(t *testing.T, config func(*core.Config)) {
		c := newCluster(t, 4, config)
		one, four := c.elect(1).raised(), c.testMember(4)
		c.run(time.Second)
		removal := one.member.log.LastIndex() + 1
		c.lose = func(from, to port.MemberID, p []byte) bool {
			return (to == 2 || to == 3) && (from == 4 || appendsBeyond(p, removal) || raftIn(p).GetCommit() >= removal)
		}
		one.change(logentry.Remove, 4)
		one.propose(put("a", 0))
		c.until("4 has applied its removal", func() bool { return four.member.removal.Retired() })
		one.kill()
		c.run(time.Second)
		four.reopened()
		c.lose = nil
		c.leader()
	})
}

// Member 2 alone knows that the removal is committed, and 3 has the longer log.
func TestHints_OfAVoterWithAShortLog(t *testing.T) {
	withAndWithoutSnapshots(t, func(t *testing.T, config func(*core.Config)) {
		c := newCluster(t, 4, config)
		one, two := c.elect(1).raised(), c.testMember(2)
		c.run(time.Second)
		removal := one.member.log.LastIndex() + 1
		c.lose = func(_, to port.MemberID, p []byte) bool {
			if to == 2 {
				return appendsBeyond(p, removal)
			}
			return raftIn(p).GetCommit() >= removal
		}
		one.change(logentry.Remove, 4)
		one.propose(put("a", 0))
		c.until("2 has applied the removal", func() bool { return two.member.machine.Removed(4) })
		one.kill()
		c.testMember(4).kill()
		c.run(time.Second)
		two.reopened()
		c.lose = nil
		c.leader()
	})
}

// The promoted member has the longest log, and thinks that it is a learner. The others need its vote.
func TestHints_ToAPromotedMember(t *testing.T) {
	c := newCluster(t, 3, nil)
	one := c.elect(1).raised()
	one.addLearner()
	promotion := one.member.log.LastIndex() + 1
	c.lose = func(_, to port.MemberID, p []byte) bool {
		if to == 4 {
			return raftIn(p).GetCommit() >= promotion
		}
		return appendsBeyond(p, promotion)
	}
	one.change(logentry.Promote, 4)
	one.propose(put("a", 0))
	c.run(3 * tick / 2)
	one.kill()
	c.lose = nil
	c.leader()
}

// Member 3 has campaigned alone for minutes, and has never heard of 4, which needs its vote.
func TestHints_StopACandidateThatCannotWin(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.DisablePreVote = true })
	one := c.elect(1).raised()
	c.run(time.Second)
	c.testMember(3).cut = true
	one.addLearner()
	one.changed(logentry.Promote, 4)
	one.changed(logentry.Remove, 2)
	c.run(3 * time.Minute)
	one.kill()
	c.testMember(2).kill()
	c.testMember(3).cut = false
	if l := c.leader(); l.id != 4 {
		t.Errorf("member %v leads", l.id)
	}
}

// The hints of learner 5 always stop candidate 3 before those of 4 arrive. Only 4 can win.
func TestHints_EverySenderLearnsTheTermOfAStoppedCandidate(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.DisablePreVote = true })
	one, stale := c.elect(1).raised(), c.testMember(3)
	c.run(time.Second)
	stale.cut = true
	one.addLearner()
	one.changed(logentry.Promote, 4)
	one.changed(logentry.Remove, 2)
	one.addLearner()
	c.run(3 * time.Minute)
	one.kill()
	c.testMember(2).kill()
	c.run(3 * time.Second)
	stale.cut = false
	campaignedAt := c.now()
	c.lose = func(from, to port.MemberID, b []byte) bool {
		if stale.member.env.Role() == core.Candidate {
			campaignedAt = c.now()
		}
		justStopped := c.now() > campaignedAt && c.now() < campaignedAt+3*tick
		return from == 4 && to == stale.id && wire.Kind(b) == wire.KindCommitHint && !justStopped
	}
	c.run(6 * time.Second)
	if !c.testMember(4).leads() {
		t.Errorf("member 4 is in term %d, and member 3 in term %d",
			c.testMember(4).member.Status().Term, stale.member.Status().Term)
	}
}

// The leader alone knows that the removal is committed. It is restarted, hears the removed member
// call, and dies. The other two need that one's vote.
func TestDepartures_OutliveARestart(t *testing.T) {
	withAndWithoutSnapshots(t, func(t *testing.T, config func(*core.Config)) {
		c := newCluster(t, 4, config)
		one, four := c.elect(1).raised(), c.testMember(4)
		c.run(time.Second)
		removal := one.member.log.LastIndex() + 1
		c.lose = func(from, _ port.MemberID, p []byte) bool {
			return from == 1 && (raftIn(p).GetCommit() >= removal || wire.Kind(p) == wire.KindCommitHint)
		}
		one.changed(logentry.Remove, 4)
		c.run(tick)
		one.reopened()
		c.testMember(2).cut, c.testMember(3).cut = true, true
		c.run(5 * time.Second)
		one.kill()
		if four.failed != nil {
			t.Fatalf("4 has ended without a farewell: %v", four.failed)
		}
		c.testMember(2).cut, c.testMember(3).cut = false, false
		c.leader()
		c.until("4 is told to go", func() bool { return errors.Is(four.failed, membership.ErrRemoved) })
	})
}

// A snapshot of this format omits the departures, so the restarted leader forgets one.
func TestDepartures_EndIfTheLeaderHasForgottenThem(t *testing.T) {
	c := newCluster(t, 4, func(c *core.Config) { c.KnownFormat = format.Departures - 1 })
	l := c.elect(1)
	c.run(3 * time.Second)
	c.testMember(4).kill()
	removal := l.changed(logentry.Remove, 4).Index
	c.lose = func(_, _ port.MemberID, p []byte) bool { return appendsBeyond(p, removal) }
	l.turn(l.member.storage.RenewSnapshot)
	c.run(10 * hop)
	l.reopened()
	c.lose = nil
	c.elect(1)
	c.run(5 * time.Second)
	pending := func() bool { return len(c.testMember(2).member.machine.Departing()) > 0 }
	if !pending() {
		t.Fatal("the leader has not forgotten the departure")
	}
	c.run(30 * time.Second)
	if pending() {
		t.Error("a follower still waits for the farewell")
	}
}

// campaign ends the election timeout of a member, and the leader lease of members 3 and 4.
func (c *cluster) campaign(s *testMember) {
	for _, o := range []*testMember{c.testMember(3), c.testMember(4), s} {
		o.turn(func() { _ = o.member.raft.ForgetLeader() })
	}
	s.turn(func() { s.member.raft.StartElection(s) })
}

// Member 5 learns by a hint of a commit in a later term. If it stayed in its own term, it would
// acknowledge that entry to the deposed leader 2, which would conclude that it has lost data.
func TestHints_CarryTheSendersTerm(t *testing.T) {
	c := newCluster(t, 5, nil)
	one, two, five := c.elect(1).raised(), c.testMember(2), c.testMember(5)
	c.run(time.Second)
	c.lose = func(from, to port.MemberID, _ []byte) bool { return from == 1 && to != 5 }
	one.propose(put("a", 0))
	one.change(logentry.Remove, 4)
	c.run(20 * hop)
	removal := peer.CommitHint{Index: five.member.log.LastIndex(), Term: five.member.log.LastTerm()}
	one.kill()

	c.lose = func(_, to port.MemberID, p []byte) bool { return to == 5 || isRaft(p, raftpb.MsgApp) }
	c.campaign(two)
	c.until("2 leads", func() bool { return two.member.env.Role() == core.Leader })

	isolated := func(id port.MemberID) bool { return id == 2 || id == 5 }
	c.lose = func(from, to port.MemberID, p []byte) bool {
		if from == 4 && wire.Kind(p) == wire.KindCommitHint {
			p, _, _ = wire.Unseal(p)
			sent, _ := peer.DecodeCommitHint(p)
			removal.SenderTerm = sent.SenderTerm
		}
		return isolated(from) || isolated(to)
	}
	one.open()
	one.member.census.End()
	c.campaign(one) // it learns the term
	c.run(20 * hop)
	c.campaign(one)
	four := c.testMember(4)
	c.until("4 is removed", func() bool { return four.member.removal.Retired() })
	four.turn(func() { four.member.hints.Tick(four.member.env.Now()) })
	// As if 4 had applied nothing beyond its removal yet.
	five.receive(4, removal.Encode())
	c.run(20 * hop)
	if !five.member.machine.Removed(4) || two.member.env.Role() != core.Leader {
		t.Fatal("not the schedule")
	}

	c.lose = func(from, to port.MemberID, _ []byte) bool { return isolated(from) != isolated(to) }
	c.run(3 * tick)
	if two.failed != nil {
		t.Errorf("no disk has lost anything, and 2 exits: %v", two.failed)
	}
}

// Figure 3.7 of the thesis. A hint names an entry that is on the disk of member 5, while a write is
// under way there that replaces it.
func TestHints_AreHeldToRaftsLog(t *testing.T) {
	c := newCluster(t, 5, nil)
	one, two, five := c.elect(1).raised(), c.testMember(2), c.testMember(5)
	c.run(time.Second)

	// A put and the removal of 4 reach 5 only.
	c.lose = func(from, to port.MemberID, _ []byte) bool { return from == 1 && to != 5 }
	one.propose(put("by-1", 0))
	one.change(logentry.Remove, 4)
	c.run(20 * hop)
	removal := peer.CommitHint{Index: five.member.log.LastIndex(), Term: five.member.log.LastTerm()}
	one.kill()

	// 3 and 4 elect 2. Its entries reach 5 only, whose disk hangs.
	log := five.hang(&five.member.ports.WALLane)
	c.lose = func(from, to port.MemberID, p []byte) bool { return from == 2 && to != 5 && isRaft(p, raftpb.MsgApp) }
	c.campaign(two)
	c.until("2 leads", func() bool { return two.member.env.Role() == core.Leader })
	two.propose(put("by-2", 0))
	c.until("5 has these entries", func() bool {
		return five.member.log.LastIndex() == removal.Index && five.member.log.LastTerm() > removal.Term
	})
	two.kill()

	// 3 and 4 elect 1 again, which commits the removal.
	c.lose = func(from, to port.MemberID, _ []byte) bool { return from == 5 || to == 5 }
	one.open()
	c.campaign(one) // it learns the term
	c.run(20 * hop)
	c.campaign(one)
	c.until("4 is removed", func() bool { return c.testMember(4).member.removal.Retired() })
	five.receive(4, removal.Encode())
	log.release()
	c.run(tick)
	c.lose = nil
	c.until("5 is level", level(one, five))
	if five.holds("by-2") || !five.holds("by-1") || five.failed != nil {
		t.Errorf("5 has applied entries that were never committed; it has ended: %v", five.failed)
	}
}

// Of those who run, only a learner knows that the removal is committed.
func TestHints_OfALearner(t *testing.T) {
	c := newCluster(t, 4, nil)
	one := c.elect(1).raised()
	five := one.addLearner()
	c.testMember(4).kill()
	removal := one.member.log.LastIndex() + 1
	c.lose = func(from, to port.MemberID, p []byte) bool {
		return from == 1 && to != 5 && raftIn(p).GetCommit() >= removal
	}
	one.changed(logentry.Remove, 4)
	c.until("the learner has applied it", func() bool { return five.member.machine.Removed(4) })
	one.kill()
	c.lose = nil
	c.leader()
}

// A dead member is removed, and all three others apply that. The power fails 50 ms after the answer,
// and the leader does not come back.
func TestMembers_AnAppliedRemovalOutlastsACrash(t *testing.T) {
	c := newCluster(t, 4, nil)
	one, two, three := c.elect(1).raised(), c.testMember(2), c.testMember(3)
	c.run(time.Second + tick/10)
	c.testMember(4).kill()
	one.changed(logentry.Remove, 4)
	c.run(50 * time.Millisecond)
	if !two.member.machine.Removed(4) || !three.member.machine.Removed(4) {
		t.Fatal("not the schedule")
	}
	one.kill()
	two.reopened()
	three.reopened()
	c.leader()
}

// Voters 1, 2, and 3, which has not started yet. 1 is removed. 2 is down for 3 s right after that.
func TestMembers_ARemovedMemberStaysWhileAVoterHasNotBegun(t *testing.T) {
	c := newCluster(t, 2, nil)
	one, two := c.testMember(1), c.elect(2).raised()
	one.apply(put("a", 0))
	two.apply(put("b", 0))
	add := &outcome[core.Applied]{}
	two.turn(func() {
		two.member.ChangeMembers(membership.Change{MemberChange: logentry.MemberChange{Kind: logentry.AddVoter,
			Member: logentry.MemberInfo{ID: 3, PeerURLs: c.peer(3).PeerURLs}}}, add.is(c))
	})
	c.until("3 is added", add.come)
	c.run(time.Second + tick/10)
	o := one.change(logentry.Remove, 1)
	c.until("1 has applied it", func() bool { return one.member.removal.Retired() })
	c.run(20 * time.Millisecond)
	two.kill()
	c.run(3 * time.Second)
	if add.err != nil || o.come() || one.failed != nil {
		t.Fatalf("the addition gives %v; the removal is answered: %v; member 1 has ended with %v", add.err, o.come(), one.failed)
	}
	two.open()
	c.addMember().open()
	c.leader()
}
