package node

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/mark/suite"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// moveFarAway raises a member's round trip to 1.2 s, in steps that cause no election.
func (c *cluster) moveFarAway(id port.MemberID) {
	for step := range time.Duration(5) {
		c.delay(id, (step+1)*240*time.Millisecond)
		c.run(200 * time.Millisecond)
	}
}

func TestHandover_OnlyToAFasterMember(t *testing.T) {
	for slow, transfers := range map[port.MemberID]uint64{0: 0, 1: 1, 2: 0} {
		c := newCluster(t, 3, nil)
		term := c.elect(1).raised().member.Status().Term
		c.delay(slow, 300*time.Millisecond)
		c.run(2 * time.Minute)
		if got := c.leader().member.Status().Term - term; got != transfers {
			t.Errorf("with slow links at member %d, there were %d elections", slow, got)
		}
	}
}

func TestHandover_OutlastsTheBacklogOfASlowLeader(t *testing.T) {
	c := newCluster(t, 3, func(c *Config) {
		c.Limits.AppendBytes = 1
		c.Limits.AppendsUnderWay = 1
	})
	l := c.elect(1).raised()
	c.delay(1, 300*time.Millisecond)
	for range 80 { // until a write takes over 3 s
		l.propose(put("k", 0))
		c.run(200 * time.Millisecond)
	}
	if l.leads() {
		t.Error("the slow member still leads")
	}
}

func TestHandover_AMemberThatHasSteppedDownIsNoSuccessor(t *testing.T) {
	c := newCluster(t, 3, func(c *Config) {
		c.Limits.AppendBytes = 1
		c.Limits.AppendsUnderWay = 1
	})
	l := c.elect(1).raised()
	c.delay(1, 400*time.Millisecond)
	for i := 0; l.leads() && i < 200; i++ {
		l.propose(put("k", 0))
		c.run(100 * time.Millisecond)
	}
	c.delay(1, 2*hop)
	c.run(5 * time.Second)
	if to := c.leader().member.handover.Successor(); to == l.id || to == 0 {
		t.Errorf("the successor is %v", to)
	}
}

// An election would fail writes for seconds, and leave this member's own clients behind for longer.
func TestHandover_AFarLeaderThatStillServesStays(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	c.moveFarAway(1)
	for range 300 {
		l.propose(put("k", 0))
		c.run(50 * time.Millisecond)
		if l.member.env.Leader() == 0 {
			t.Fatal("the leader has stepped down")
		}
	}
}

// Between two writes the follower's log is complete, so a transfer can finish.
func TestHandover_AFarLeaderUnderLightLoadTransfers(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	c.moveFarAway(1)
	for range 30 {
		c.seat(2).propose(put("k", 0))
		c.run(530 * time.Millisecond)
	}
	if l.leads() || l.timesLogged("stepping down") > 0 {
		t.Errorf("it leads: %v; its warnings are %q", l.leads(), l.lines[port.Warn])
	}
}

// A leader that does not step down must not refuse the calls that it can serve.
func TestHandover_AFarLeaderThatStaysDoesNotRedirect(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		rtts         []time.Duration // each for a second, in turn
		followerDisk time.Duration
	}{
		"no follower can lead":  {[]time.Duration{1600 * ms}, 900 * ms},
		"the round trip varies": {[]time.Duration{1300 * ms, 1700 * ms, 1700 * ms}, 0},
	} {
		c := newCluster(t, 3, nil)
		l := c.elect(1).raised()
		c.seat(2).stall(test.followerDisk)
		c.seat(3).stall(test.followerDisk)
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

func TestHandover_AFarLeaderWithHungCatchUpReadsLeaves(t *testing.T) {
	c := newCluster(t, 3, keepOnDisk)
	l, f := c.elect(1).raised(), c.seat(3)
	lagBehind(l, f, time.Hour, l)
	for i := time.Duration(0); l.leads(); i++ {
		if i == 1200 {
			t.Fatalf("it still leads; the follower has %+v", f.health())
		}
		c.delay(1, min((i+1)*60, 1200)*time.Millisecond)
		c.seat(2).propose(put("k", 0))
		c.run(50 * time.Millisecond)
	}
}

// The entries that a leader has sent on a slow link keep arriving after it has stepped down.
func TestHandover_OldEntriesDoNotDelayTheElection(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	c.run(time.Second)
	var late [4][]byte
	c.lose = func(from, to port.MemberID, p []byte) bool {
		if from == 1 && isRaft(p, raftpb.MsgApp) {
			late[to] = slices.Clone(p)
		}
		return to == 1
	}
	l.propose(put("k", 0))
	c.until("it steps down", func() bool { return !l.leads() })
	for range 50 {
		c.deliver(1, 2, late[2])
		c.deliver(1, 3, late[3])
		c.run(tick / 10)
	}
	if !c.seat(2).leads() && !c.seat(3).leads() {
		t.Error("there is no new leader within half an election timeout")
	}
}

// Replication saturates the uplink of any leader, which only the second leader can tell.
func TestHandover_ADelayThatFollowsTheRoleMovesItOnce(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	const step = 100 * time.Millisecond
	c := newCluster(t, 3, nil)
	term := c.elect(1).raised().member.Status().Term
	var queues [4]time.Duration
	for range 900 {
		for _, s := range c.seats {
			queue := max(queues[s.id]-step, 0)
			if s.leads() {
				queue = min(queues[s.id]+step/2, 16*step)
				s.propose(putValue("k", strings.Repeat("v", 20<<10)))
			}
			queues[s.id] = queue
			uplink := world.Weather{DelayLeast: hop + queue, DelayMost: hop + queue}
			for _, to := range c.seats {
				c.world.Net().SetLinkWeather(s.host, to.host, uplink)
			}
		}
		c.run(step)
	}
	if elections := c.leader().member.Status().Term - term; elections > 1 {
		t.Errorf("%d elections", elections)
	}
}

// The step-down of a removed leader must not make its follower drop that commit index.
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
	l.change(statemachine.Remove, 1)
	c.until("it is removed", l.member.removal.Retired)
	c.deliver(1, 2, late)
	c.run(10 * time.Millisecond)
	l.kill()
	c.until("the other member leads", c.seat(2).leads)
}

func TestHandover_AFarLeaderRedirectsBeforeItStepsDown(t *testing.T) {
	const rtt = 1600 * time.Millisecond
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	var servedAt time.Duration
	for i := time.Duration(0); i < 400 && l.leads(); i++ {
		if !l.health().Redirects(time.Minute) {
			servedAt = c.now()
		}
		c.delay(1, min(i*50*time.Millisecond, rtt))
		l.propose(put("k", 0))
		c.run(50 * time.Millisecond)
	}
	if notice := c.now() - servedAt; l.leads() || notice < rtt {
		t.Errorf("it leads: %v, and has redirected for %v", l.leads(), notice)
	}
}

// The links take one entry per round trip, so no transfer can finish.
func TestHandover_ALongBacklogEndsALeaderThatIsNotNeeded(t *testing.T) {
	mark.Named("a leader steps down for a quorum without it").Expect(t)
	for _, test := range []struct {
		name      string
		slow      port.MemberID
		deadVoter bool
		stays     bool
	}{
		{name: "the leader is slow", slow: 1},
		{name: "all are slow", stays: true},
		{name: "the target has no other quorum", deadVoter: true, stays: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t, 3, func(c *Config) {
				c.Limits.AppendBytes = 1
				c.Limits.AppendsUnderWay = 1
				c.RequestTimeout = time.Minute
			})
			l := c.elect(1).raised()
			c.run(10 * time.Second) // until the followers count as stable
			c.delay(test.slow, 400*time.Millisecond)
			if test.deadVoter {
				c.seat(3).kill()
				l.member.env.Config().AvoidLeadership = true
			}
			const writes = 75
			before := l.member.machine.Revision()
			for range writes {
				l.propose(put("k", 0))
				c.run(20 * time.Millisecond)
			}
			c.run(5 * time.Second)
			replaced := c.seat(2).leads() || !test.deadVoter && c.seat(3).leads()
			if l.leads() != test.stays || replaced == test.stays {
				t.Errorf("the old leader leads: %v; another does: %v", l.leads(), replaced)
			}
			c.run(40 * time.Second)
			if n := l.member.machine.Revision() - before; n != writes {
				t.Errorf("%d writes were applied, want %d", n, writes)
			}
		})
	}
}

// Handovers that are merely preferred must not use up the attempts for an emergency.
func TestHandover_TransfersDoNotDelayAStepDown(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	c := newCluster(t, 5, func(c *Config) { c.RequestTimeout = time.Minute })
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
	c.seat(2).stall(time.Hour)
	write := c.seat(3).propose(put("k", 0))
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

// A saturated uplink delays the leader's heartbeats, but would delay its successor's too.
func TestHandover_TheLeaderDiscountsItsOwnTraffic(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	term := l.member.Status().Term
	for i := range 300 {
		l.propose(putValue("k", strings.Repeat("x", 20_000))) // 3.2 Mbit/s to both followers
		if i == 10 {
			c.delay(l.id, 500*time.Millisecond)
		}
		c.run(tick)
	}
	if got := c.leader().member.Status().Term; got != term {
		t.Fatalf("under load there were %d elections", got-term)
	}
	c.until("the idle leader, which is still slow, hands over", func() bool { return !l.leads() })
}

func TestHandover_HealthOutranksAvoidance(t *testing.T) {
	mark.Named("a leader that avoids leadership hands it over").Expect(t)
	c := newCluster(t, 3, nil)
	c.elect(1).raised()
	c.seat(1).member.env.Config().AvoidLeadership = true
	c.seat(3).member.env.Config().AvoidLeadership = true
	c.until("the preferred member leads", c.seat(2).leads)
	c.delay(2, 300*time.Millisecond)
	c.until("it hands over", func() bool { return c.seat(1).leads() || c.seat(3).leads() })
	c.run(time.Second) // until the old leader knows
	term := c.leader().member.Status().Term
	c.run(2 * time.Minute)
	if got := c.leader().member.Status().Term; got != term {
		t.Errorf("there were %d more elections", got-term)
	}
}

// lagBehind makes a follower miss more entries than the leader has in memory, and gives each
// catch-up read of these members a duration.
func lagBehind(leader, follower *seat, read time.Duration, slow ...*seat) {
	follower.cut = true
	leader.fill(100)
	for _, s := range slow {
		s.lanes[3].SetWait(read)
	}
	follower.cut = false
}

func TestHandover_ALeaderWithHungCatchUpReadsLeaves(t *testing.T) {
	c := newCluster(t, 3, keepOnDisk)
	l, f := c.elect(1).raised(), c.seat(3)
	lagBehind(l, f, time.Hour, l)
	c.run(13 * time.Second)
	if !c.seat(2).leads() || !level(l, f)() {
		t.Errorf("member %d leads; the follower has %+v", c.leader().id, f.health())
	}
	if h := l.health(); h.Cause != Healthy {
		t.Errorf("the former leader can serve its clients, but has %+v", h)
	}
}

func TestHandover_ALeaderThatCannotCatchUpAQuorumStepsDown(t *testing.T) {
	for _, walHangs := range []bool{false, true} {
		c := newCluster(t, 3, keepOnDisk)
		l, f := c.elect(1).raised(), c.seat(3)
		term := l.member.Status().Term
		lagBehind(l, f, time.Hour, l)
		if walHangs {
			l.stall(time.Hour)
		}
		c.lose = func(from, to port.MemberID, _ []byte) bool { return from != f.id && to != f.id }
		l.propose(put("lost", 0))
		c.run(12 * time.Second)
		if s := c.seat(2).member.Status(); !c.seat(2).leads() || s.Term != term+1 {
			t.Fatalf("member %d leads term %d, after term %d", s.Leader, s.Term, term)
		}
		f.apply(put("k", 0))
	}
}

// After another election, the leader could commit nothing in its term, and so serve no renewal.
func TestHandover_AStalledLeaderStaysIfNoOtherCanLead(t *testing.T) {
	for name, disable := range map[string]func(*seat){
		"dead":     (*seat).kill,
		"hung WAL": func(s *seat) { s.stall(time.Hour) },
	} {
		c := newCluster(t, 3, keepOnDisk)
		l := c.elect(1).raised()
		l.apply(grant(7, 600))
		lagBehind(l, c.seat(3), time.Hour, l)
		disable(c.seat(2))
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
		c := newCluster(t, 3, func(c *Config) {
			keepLittle(c)
			c.ChunkBytes = 256
			c.Limits.ChunksUnderWay = 1
		})
		l, f := c.elect(1).raised(), c.seat(3)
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
			for _, s := range c.seats {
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
			c := newCluster(t, 5, func(c *Config) { c.RequestTimeout = time.Minute })
			l := c.elect(1).raised()
			term := l.member.Status().Term
			c.lose = func(from, to port.MemberID, _ []byte) bool { return from == l.id && to > 3 }
			if !othersRun {
				c.seat(5).kill()
			}
			c.seat(2).stall(time.Hour)
			write := c.seat(3).propose(put("k", 0))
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
		"a dead voter": func(c *cluster) { c.seats[len(c.seats)-1].kill() },
		"cut from a minority": func(c *cluster) {
			quorum := port.MemberID(len(c.seats)/2 + 1)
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
					for _, s := range c.seats {
						s.stall(ms * jitter.Duration(750*time.Microsecond, 1250*time.Microsecond))
					}
					c.seat(2).propose(put("k", 0))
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
		c := newCluster(t, 3, func(c *Config) {
			keepLittle(c)
			c.Limits.ValuesFrom, c.Limits.ValueMemory, c.ScrubInterval = 500, 1, time.Hour
		})
		l, other, f := c.elect(1).raised(), c.seat(2), c.seat(3)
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
	c := newCluster(t, 3, func(c *Config) { c.DisablePreVote = true })
	c.elect(1).raised()
	c.run(time.Second)
	f := c.seat(2)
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
	c.seat(2).stall(time.Hour)
	l.apply(put("k", 0))
	c.run(10 * time.Second)
	l.kill()
	c.run(30 * time.Second)
	if got := c.seat(3).member.Status().Term; got != term {
		t.Errorf("the term has risen from %d to %d", term, got)
	}
}
