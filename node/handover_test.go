package node

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// moveFarAway raises a member's round trip to 1.2 s, in steps that cause no election.
func (c *cluster) moveFarAway(id port.MemberID) {
	for step := range time.Duration(5) {
		c.delay(id, (step+1)*240*time.Millisecond)
		c.run(200 * time.Millisecond)
	}
}

func TestHandover_DistanceMovesNoLeader(t *testing.T) {
	for _, slow := range []port.MemberID{0, 1, 2} {
		c := newCluster(t, 3, nil)
		term := c.elect(1).raised().member.Status().Term
		c.delay(slow, 300*time.Millisecond)
		c.run(2 * time.Minute)
		if got := c.leader().member.Status().Term - term; got != 0 {
			t.Errorf("with slow links at member %d, there were %d elections", slow, got)
		}
	}
}

func TestHandover_AMemberThatHasSteppedDownIsNoSuccessor(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	c.lose = func(from, _ port.MemberID, p []byte) bool { return from == l.id && isAppend(p) }
	l.propose(put("k", 0))
	c.until("it steps down, as nothing commits", func() bool { return !l.leads() })
	c.lose = nil
	c.run(5 * time.Second)
	if to := c.leader().member.handover.Successor(); to == l.id || to == 0 {
		t.Errorf("the successor is %v", to)
	}
}

// A leader that does not step down must not refuse the calls that it can serve.
func TestHandover_AFarLeaderThatStaysDoesNotRedirect(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		rtts         []time.Duration // each for a second, in turn
		followerDisk time.Duration
	}{
		"the followers are near": {[]time.Duration{1200 * ms}, 0},
		"no follower can lead":   {[]time.Duration{1600 * ms}, 900 * ms},
		"the round trip varies":  {[]time.Duration{1300 * ms, 1700 * ms, 1700 * ms}, 0},
	} {
		c := newCluster(t, 3, nil)
		l := c.elect(1).raised()
		c.testMember(2).stall(test.followerDisk)
		c.testMember(3).stall(test.followerDisk)
		redirects := 0
		for i := range 1200 {
			c.delay(1, min(time.Duration(i)*100*ms, test.rtts[i/10%len(test.rtts)]))
			l.propose(put("k", 0))
			c.run(100 * ms)
			if l.health().Redirects(time.Minute) {
				redirects++
			}
		}
		if !l.leads() || redirects > 100 {
			t.Errorf("%s: it leads: %v, and redirected in %d of 1200 ticks", name, l.leads(), redirects)
		}
	}
}

// A follower needs the commit index of its leader's removal, however late that arrives.
func TestHandover_ARemovedLeadersLastMessageCounts(t *testing.T) {
	c := newCluster(t, 2, nil)
	l := c.elect(1).raised()
	c.run(time.Second)
	removal := l.member.log.LastIndex() + 1
	var late []byte
	c.lose = func(from, _ port.MemberID, p []byte) bool {
		if from == 1 && isRaft(p, raftpb.MsgApp) && raftIn(p).GetCommit() >= removal {
			late = slices.Clone(p)
			return true
		}
		return isRaft(p, raftpb.MsgTimeoutNow)
	}
	l.change(logentry.Remove, 1)
	c.until("it is removed", l.member.removal.Retired)
	c.deliver(1, 2, late)
	c.run(10 * time.Millisecond)
	l.kill()
	c.until("the other member leads", c.testMember(2).leads)
}

// Handovers that are merely preferred must not use up the attempts for an emergency.
func TestHandover_TransfersDoNotDelayAStepDown(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	c := newCluster(t, 5, func(c *core.Config) { c.RequestTimeout = time.Minute })
	l := c.elect(1).raised()
	l.member.env.Config().AvoidLeadership = true
	for range 8 {
		for i := 0; l.leads(); i++ {
			if i > 400 {
				t.Fatal("the backoff has no limit")
			}
			c.run(time.Second)
		}
		c.run(20 * time.Second)
		c.elect(1)
	}
	c.lose = func(from, to port.MemberID, _ []byte) bool { return from == l.id && to > 3 }
	c.testMember(2).stall(time.Hour)
	write := c.testMember(3).propose(put("k", 0))
	c.run(12 * time.Second)
	if !write.come() || write.err != nil {
		t.Errorf("the write has %+v", write)
	}
}

func TestHandover_ADistantLeaderAvoidsLeadershipUnderLoad(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	c.delay(0, 120*time.Millisecond)
	l.member.env.Config().AvoidLeadership = true
	for i := 0; l.leads(); i++ {
		if i > 200 {
			t.Fatal("it still leads")
		}
		l.propose(putValue("k", strings.Repeat("x", 20_000)))
		c.run(tick)
	}
}

// Its elections would fail, again and again.
func TestHandover_AvoidanceNeedsAFollowerThatCanWin(t *testing.T) {
	for name, impair := range map[string]func(*cluster){
		"distant": func(c *cluster) { c.moveFarAway(2) },
		"reaches only the leader": func(c *cluster) {
			c.lose = func(from, to port.MemberID, _ []byte) bool { return min(from, to) == 2 }
		},
	} {
		c := newCluster(t, 5, nil)
		term := c.elect(1).raised().member.Status().Term
		impair(c)
		for _, s := range c.members {
			s.member.env.Config().AvoidLeadership = s.id != 2
		}
		c.run(30 * time.Second)
		if got := c.leader().member.Status().Term; got != term {
			t.Errorf("%s: there were %d elections", name, got-term)
		}
	}
}

func TestHandover_HealthOutranksAvoidance(t *testing.T) {
	mark.Named("a leader that avoids leadership hands it over").Expect(t)
	c := newCluster(t, 3, nil)
	c.elect(1).raised()
	c.testMember(1).member.env.Config().AvoidLeadership = true
	c.testMember(3).member.env.Config().AvoidLeadership = true
	c.until("the preferred member leads", c.testMember(2).leads)
	c.testMember(2).stall(time.Hour)
	c.testMember(2).propose(put("k", 0))
	c.until("it hands over", func() bool { return c.testMember(1).leads() || c.testMember(3).leads() })
	c.run(time.Second) // until the old leader knows
	term := c.leader().member.Status().Term
	c.run(2 * time.Minute)
	if got := c.leader().member.Status().Term; got != term {
		t.Errorf("there were %d more elections", got-term)
	}
}

// lagBehind makes a follower miss more entries than the leader has in memory, and gives each
// catch-up read of these members a duration.
func lagBehind(leader, follower *testMember, read time.Duration, slow ...*testMember) {
	follower.cut = true
	leader.fill(100)
	for _, s := range slow {
		s.lanes[3].SetWait(read)
	}
	follower.cut = false
}

func TestHandover_ALeaderThatCannotCatchUpAQuorumStepsDown(t *testing.T) {
	mark.Named("a leader steps down for a quorum without it").Expect(t)
	for _, walHangs := range []bool{false, true} {
		c := newCluster(t, 3, keepOnDisk)
		l, f := c.elect(1).raised(), c.testMember(3)
		term := l.member.Status().Term
		lagBehind(l, f, time.Hour, l)
		if walHangs {
			l.stall(time.Hour)
		}
		c.lose = func(from, to port.MemberID, _ []byte) bool { return from != f.id && to != f.id }
		l.propose(put("lost", 0))
		c.run(12 * time.Second)
		if s := c.testMember(2).member.Status(); !c.testMember(2).leads() || s.Term != term+1 {
			t.Fatalf("member %d leads term %d, after term %d", s.Leader, s.Term, term)
		}
		f.apply(put("k", 0))
	}
}

// After another election, the leader could commit nothing in its term, and so serve no renewal.
func TestHandover_AStalledLeaderStaysIfNoOtherCanLead(t *testing.T) {
	for name, disable := range map[string]func(*testMember){
		"dead":     (*testMember).kill,
		"hung WAL": func(s *testMember) { s.stall(time.Hour) },
	} {
		c := newCluster(t, 3, keepOnDisk)
		l := c.elect(1).raised()
		l.apply(grant(7, 600))
		lagBehind(l, c.testMember(3), time.Hour, l)
		disable(c.testMember(2))
		l.propose(put("k", 0))
		for range 30 {
			renewal := l.renew(7)
			c.run(time.Second)
			if !renewal.come() || renewal.err != nil {
				t.Fatalf("%s: at %v, a renewal has %+v", name, c.now(), renewal)
			}
		}
	}
}

// Slow disks must delay a long snapshot transfer, and not prevent it by endless elections.
func TestHandover_SlowCatchUpReadsFinish(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	pauses := func(every int, d time.Duration) func(int) time.Duration {
		return func(second int) time.Duration {
			if second%every == every-1 {
				return d
			}
			return 700 * time.Millisecond
		}
	}
	for name, readAt := range map[string]func(second int) time.Duration{
		"slow": func(int) time.Duration {
			return 4*time.Second + time.Duration(random.Uint64()%uint64(time.Second))
		},
		"frequent pauses": pauses(10, 8*time.Second),
		"rare pauses":     pauses(60, 8*time.Second),
	} {
		c := newCluster(t, 3, func(c *core.Config) {
			keepLittle(c)
			c.ChunkBytes = 256
			c.Limits.ChunksInFlight = 1
		})
		l, f := c.elect(1).raised(), c.testMember(3)
		f.cut = true
		for i := range 200 {
			r := put(fmt.Sprint(i), 0)
			r.Put.Value = make([]byte, 256)
			_, _ = random.Read(r.Put.Value)
			l.apply(r)
		}
		c.run(5 * time.Second)
		before := l.member.Status()
		f.cut = false
		for second := 0; second < 3600 && f.member.Status().Applied < before.Applied; second++ {
			for _, s := range c.members {
				s.lanes[3].SetWait(readAt(second))
			}
			c.run(time.Second)
		}
		after := f.member.Status()
		if after.Applied < before.Applied || after.Term > before.Term+2 {
			t.Errorf("%s: the follower has %d of %d entries, after %d elections", name,
				after.Applied, before.Applied, after.Term-before.Term)
		}
	}
}

// The leader hears from two of its four followers, and one of those has a hung WAL.
func TestHandover_ALeaderThatNeedsAHungFollower(t *testing.T) {
	for name, othersRun := range map[string]bool{"steps down": true, "has no successor": false} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 5, func(c *core.Config) { c.RequestTimeout = time.Minute })
			l := c.elect(1).raised()
			term := l.member.Status().Term
			c.lose = func(from, to port.MemberID, _ []byte) bool { return from == l.id && to > 3 }
			if !othersRun {
				c.testMember(5).kill()
			}
			c.testMember(2).stall(time.Hour)
			write := c.testMember(3).propose(put("k", 0))
			c.run(12 * time.Second)
			stays := l.leads() && l.member.Status().Term == term
			applied := write.come() && write.err == nil
			if applied != othersRun || stays == othersRun {
				t.Errorf("applied: %v (error %v); the leader stays: %v", applied, write.err, stays)
			}
		})
	}
}

func TestHandover_ALeaderStaysIfAllDisksAreSlow(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	faults := map[string]func(*cluster){
		"a dead voter": func(c *cluster) { c.members[len(c.members)-1].kill() },
		"cut from a minority": func(c *cluster) {
			quorum := port.MemberID(len(c.members)/2 + 1)
			c.lose = func(from, to port.MemberID, _ []byte) bool {
				return min(from, to) == 1 && max(from, to) > quorum
			}
		},
	}
	for name, fault := range faults {
		for voters := 3; voters <= 5; voters++ {
			for _, ms := range []time.Duration{1200, 1750, 3000} {
				c := newCluster(t, voters, nil)
				l := c.elect(1).raised()
				c.run(time.Second)
				term := l.member.Status().Term
				fault(c)
				jitter := c.world.Stream("jitter")
				for range 60 {
					for _, s := range c.members {
						s.stall(ms * jitter.Duration(750*time.Microsecond, 1250*time.Microsecond))
					}
					c.testMember(2).propose(put("k", 0))
					c.run(500 * time.Millisecond)
				}
				if !l.leads() || l.member.Status().Term != term {
					t.Errorf("%s, %d voters, writes of %d ms: the leader has left", name, voters, ms)
				}
			}
		}
	}
}

// If no other member could lead, the leader must stay, as it still serves renewals.
func TestHandover_AnUnreadableSnapshotEndsALeaderThatIsNotNeeded(t *testing.T) {
	for _, otherIsDead := range []bool{false, true} {
		c := newCluster(t, 3, func(c *core.Config) {
			keepLittle(c)
			c.Limits.ValuesFrom, c.Limits.ValueMemory, c.ScrubInterval = 500, 1, time.Hour
		})
		l, other, f := c.elect(1).raised(), c.testMember(2), c.testMember(3)
		l.apply(grant(7, 600))
		f.cut = true
		l.apply(putValue("cold", longValue))
		l.outpace()
		c.run(time.Second)
		spoilCold(l)
		if otherIsDead {
			other.kill()
		}
		f.cut = false
		c.lose = func(from, to port.MemberID, _ []byte) bool { return from != f.id && to != f.id }
		write := l.propose(put("lost", 0))
		c.run(12 * time.Second)
		if write.come() && write.err == nil {
			t.Fatal("the follower has caught up from the damaged leader")
		}
		if !otherIsDead {
			f.apply(put("k", 0))
			continue
		}
		renewal := l.renew(7)
		c.run(time.Second)
		if !renewal.come() || renewal.err != nil {
			t.Errorf("a renewal has %+v", renewal)
		}
	}
}

// Without pre-votes, each campaign raises the term, and would later depose the leader.
func TestElection_AHungMemberCampaignsOnce(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.DisablePreVote = true })
	c.elect(1).raised()
	c.run(time.Second)
	f := c.testMember(2)
	term := f.member.Status().Term
	f.stall(time.Hour)
	f.cut = true
	c.run(30 * time.Second)
	if got := f.member.Status().Term; got > term+1 {
		t.Errorf("the term has risen from %d to %d", term, got)
	}
}

// Its vote would not follow, so the election would only raise the term.
func TestElection_AHungMemberGrantsNoPreVote(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	term := l.member.Status().Term
	c.testMember(2).stall(time.Hour)
	l.apply(put("k", 0))
	c.run(10 * time.Second)
	l.kill()
	c.run(30 * time.Second)
	if got := c.testMember(3).member.Status().Term; got != term {
		t.Errorf("the term has risen from %d to %d", term, got)
	}
}

// The leader of five is cut from two members, so each write needs the disk of member 2. The others
// could elect a leader that does not.
func TestHandover_AQuorumWithAStallingDiskGivesWay(t *testing.T) {
	for _, lasts := range []bool{false, true} {
		c := newCluster(t, 5, nil)
		l := c.elect(1).raised()
		c.lose = func(from, to port.MemberID, _ []byte) bool {
			return from == 1 && to > 3 || to == 1 && from > 3
		}
		c.run(5 * time.Second)
		term := l.member.env.Term()
		stays := func() bool { return l.leads() && l.member.env.Term() == term }
		c.testMember(2).stall(3 * time.Second)
		for end := c.now() + 20*time.Second; c.now() < end && stays(); {
			l.propose(put("k", 0))
			c.run(time.Second)
			if !lasts {
				c.testMember(2).stall(0)
			}
		}
		if stays() == lasts {
			t.Errorf("the stalls last: %v, and the leader stays: %v", lasts, stays())
		}
	}
}
