package node

import (
	"errors"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/health"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

func (s *testMember) health() health.Verdict { return s.member.Status().Health }

// delay gives the links of a member, or of all if id is 0, a round trip time.
func (c *cluster) delay(id port.MemberID, rtt time.Duration) {
	for _, a := range c.members {
		for _, b := range c.members {
			if a != b && (id == 0 || a.id == id || b.id == id) {
				slow := world.LinkConditions{MinDelay: rtt / 2, MaxDelay: rtt / 2}
				c.world.Net().SetConditionsOf(a.host, b.host, slow)
			}
		}
	}
}

func TestHealth_AFollowerCutFromTheLeaderRedirects(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1).raised()
	c.lose = func(from, to port.MemberID, _ []byte) bool { return from == 2 && to == 1 }
	c.run(2 * time.Second)
	if h := c.testMember(2).health(); h.Cause != NoQuorum || !h.Redirects(0) {
		t.Errorf("the cut member has %+v", h)
	}
	if c.testMember(1).health().Cause != Healthy || c.testMember(3).health().Cause != Healthy {
		t.Error("the others are unhealthy")
	}
	c.lose = nil
	c.run(500 * time.Millisecond)
	if h := c.testMember(2).health(); h.Cause != Healthy {
		t.Errorf("after the heal it has %+v", h)
	}
}

func TestHealth_OnlyALongStallBesideABetterQuorumIsStuck(t *testing.T) {
	for stalled, want := range map[int]bool{1: true, 3: false} {
		c := newCluster(t, 3, nil)
		l, f := c.elect(1).raised(), c.testMember(3)
		for id := 3; id > 3-stalled; id-- {
			c.testMember(port.MemberID(id)).stall(time.Hour)
		}
		l.propose(put("k", 0))
		c.run(4 * time.Second)
		if h := f.health(); h.Cause != WALStalled || h.Stuck {
			t.Errorf("%d stalled for 4 s: %+v", stalled, h)
		}
		c.run(2 * time.Second)
		if h := f.health(); h.Stuck != want {
			t.Errorf("%d stalled for 6 s: %+v", stalled, h)
		}
	}
}

func TestHealth_AMemberThatResumesIsNotStuck(t *testing.T) {
	c := newCluster(t, 3, nil)
	l, f := c.elect(1).raised(), c.testMember(3)
	f.host.Pause()
	l.apply(put("k", 0))
	c.run(10 * time.Second)
	f.host.Resume()
	for end := c.now() + 2*time.Second; c.world.Step(end); {
		if h := f.health(); h.Stuck {
			t.Fatalf("it has %+v", h)
		}
	}
}

// A read is retried long before its first response arrives.
func TestReads_SucceedOverASlowLink(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1).raised()
	for rtt := 700 * time.Millisecond; rtt < 5*time.Second; rtt += 700 * time.Millisecond {
		c.delay(2, rtt) // in steps, so that the member keeps its leader
		read := &outcome[*statemachine.View]{}
		c.testMember(2).turn(func() { c.testMember(2).member.Linearize(core.Priority{}, read.is(c)) })
		c.until("the read ends", read.come)
		if read.err != nil {
			t.Fatalf("round trip of %v: %v", rtt, read.err)
		}
		read.value.Release()
	}
}

func TestHealth_TellsASlowLinkFromADeadOne(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1).raised()
	f, redirectsCalls := c.testMember(2), false
	for rtt := 400 * time.Millisecond; rtt <= 4*time.Second; rtt += 400 * time.Millisecond {
		c.delay(f.id, rtt)
		for end := c.now() + time.Second; c.world.Step(end); {
			redirectsCalls = redirectsCalls || f.health().Redirects(0)
			if h := f.health(); h.Redirects(0) && !h.SlowLink {
				t.Fatalf("round trip of %v: it has %+v", rtt, h)
			}
		}
	}
	if !redirectsCalls {
		t.Error("the link was never slow enough to redirect other calls")
	}
	mute := func(from, _ port.MemberID, _ []byte) bool { return from == f.id }
	c.lose = mute
	f.turn(func() { f.member.leaseClient.Renew(1, func(int64, error) {}) })
	c.run(4900 * time.Millisecond) // a lease of 10 s can still be renewed elsewhere
	if h := f.health(); h.SlowLink {
		t.Errorf("after the slow link has failed, it has %+v", h)
	}

	c.lose = nil
	c.delay(f.id, 0)
	c.run(10 * time.Second)
	c.lose = mute
	c.run(2 * time.Second)
	if h := f.health(); h.SlowLink {
		t.Errorf("a member that only hears its leader has %+v", h)
	}
}

// A member runs ahead of each WAL write for an election timeout, and catches up meanwhile. A call
// that it accepts at the end of that time waits for the rest of the write.
func TestHealth_AWALThatKeepsStallingAcceptsNoDoomedWrite(t *testing.T) {
	c := newCluster(t, 3, nil)
	l, f := c.elect(1).raised(), c.testMember(3)
	c.delay(f.id, 200*time.Millisecond)
	f.slowWAL(9 * time.Second)
	l.apply(put("k", 0))
	c.run(3 * time.Second)
	var accepted []*outcome[core.Applied]
	for range 600 {
		l.propose(put("k", 0))
		if !f.health().Redirects(0) {
			accepted = append(accepted, f.propose(put("k", 0)))
		}
		c.run(tick / 2)
	}
	f.slowWAL(work)
	c.until("it is healthy", func() bool { return f.health().Cause == Healthy })
	c.run(time.Second)
	for i, o := range accepted {
		if !o.come() || o.err != nil {
			t.Fatalf("write %d of %d accepted ones has %v", i, len(accepted), o.err)
		}
	}
}

func TestReads_OnlyThoseThatAreRetriedFailAtAStalledMember(t *testing.T) {
	c := newCluster(t, 3, nil)
	l, f := c.elect(1).raised(), c.testMember(2)
	f.stall(2500 * time.Millisecond)
	l.apply(put("k", 0))
	c.until("it is stalled", func() bool { return f.health().Cause == WALStalled })
	f.stall(0)
	l.apply(put("k", 0))
	var patient, retried outcome[*statemachine.View]
	f.turn(func() {
		f.member.Linearize(core.Priority{}, patient.is(c))
		f.member.Linearize(core.Priority{Retries: true}, retried.is(c))
	})
	c.until("both reads end", func() bool { return patient.come() && retried.come() })
	if patient.err != nil || retried.err == nil {
		t.Fatalf("the read without retries has %v, and the other %v", patient.err, retried.err)
	}
	patient.value.Release()
}

func TestRemoval_ReachesAFollowerThatRaftHasLeftBehind(t *testing.T) {
	c := newCluster(t, 3, nil)
	l, removed := c.elect(1).raised(), c.testMember(2)
	c.lose = func(_, to port.MemberID, _ []byte) bool { return to == removed.id }
	l.changed(logentry.Remove, removed.id)
	c.lose = nil
	write := removed.propose(put("k", 0))
	c.until("the write ends", write.come)
	if !errors.Is(write.err, core.ErrNotProposable) {
		t.Errorf("the write ends with %v", write.err)
	}
}

func TestRemoval_ReachesAFormerLeaderWithUncommittedEntries(t *testing.T) {
	c := newCluster(t, 3, nil)
	removed := c.elect(2).raised()
	c.lose = func(from, to port.MemberID, _ []byte) bool {
		return from == removed.id || to == removed.id
	}
	for range 20 {
		removed.propose(put("lost", 0))
		c.run(5 * time.Millisecond)
	}
	c.until("it steps down", func() bool { return !removed.leads() })
	c.leader().changed(logentry.Remove, removed.id)
	c.lose = nil
	write := removed.propose(put("k", 0))
	c.until("the write ends", write.come)
	if !errors.Is(write.err, core.ErrNotProposable) {
		t.Errorf("the write ends with %v", write.err)
	}
}

// The leader of a wide-area cluster repeats its surveys, but finds no faster follower.
func TestHealth_SurveysWithoutAHandoverDivertNoClients(t *testing.T) {
	for name, fault := range map[string]func(*cluster){
		"a dead voter": func(c *cluster) { c.testMember(3).kill() },
		"a cut between followers": func(c *cluster) {
			c.lose = func(from, to port.MemberID, _ []byte) bool { return from == 3 && to == 2 }
		},
	} {
		for voters := 3; voters <= 5; voters++ {
			for _, rtt := range []time.Duration{400 * time.Millisecond, 600 * time.Millisecond} {
				c := newCluster(t, voters, nil)
				c.elect(1).raised()
				c.run(time.Second)
				fault(c)
				c.delay(0, rtt)
				for range 300 {
					c.run(tick)
					if h := c.testMember(2).health(); h.Wait != 0 {
						t.Fatalf("%s, %d voters, RTT %v, at %v: %+v", name, voters, rtt, c.now(), h)
					}
				}
			}
		}
	}
}

func TestElection_FollowsAStallOfAllDisks(t *testing.T) {
	for voters := 2; voters <= 5; voters++ {
		c := newCluster(t, voters, nil)
		l := c.elect(1).raised()
		l.kill()
		l.open()
		for _, s := range c.members {
			s.stall(10 * time.Second)
		}
		c.run(5 * time.Second)
		for _, s := range c.members {
			s.stall(0)
		}
		resumesAt := c.now() + 10*time.Second
		c.leader().apply(put("k", 0))
		if late := c.now() - resumesAt; late > 3*time.Second {
			t.Errorf("with %d voters, writes resume %v after the disks", voters, late)
		}
	}
}

// Each failed election gives the next one more time.
func TestElection_FinishesOnSlowDisks(t *testing.T) {
	const ms = time.Millisecond
	for _, writes := range [][2]time.Duration{
		{1000 * ms, 1300 * ms}, {0, 2200 * ms}, {2200 * ms, 0}, {3000 * ms, 3000 * ms}, {0, 6000 * ms},
	} {
		c := newCluster(t, 3, nil)
		l := c.elect(1).raised()
		term := l.member.Status().Term
		c.testMember(2).stall(writes[0])
		c.testMember(3).stall(writes[1])
		l.kill()
		if elections := c.leader().member.Status().Term - term; elections > 5 {
			t.Errorf("with WAL writes of %v, it took %d elections", writes, elections)
		}
	}
}

func TestHealth_AnElectionDoesNotHealAMuteMember(t *testing.T) {
	c := newCluster(t, 5, nil)
	c.elect(1).raised()
	mute := c.testMember(5)
	c.lose = func(from, _ port.MemberID, _ []byte) bool { return from == mute.id }
	c.until("it redirects", func() bool { return mute.health().Redirects(0) })
	c.elect(2)
	for range 30 {
		if h := mute.health(); !h.Redirects(0) {
			t.Fatalf("under the new leader it has %+v", h)
		}
		c.run(tick)
	}
}

// A rolling change of the timeouts reaches the leader before its followers.
func TestHealth_ALeaderWithLongerTimeoutsHasHealthyFollowers(t *testing.T) {
	c := newCluster(t, 3, nil)
	config := c.elect(1).raised().member.env.Config()
	config.TickInterval, config.ElectionTicks = 800*time.Millisecond, 5
	for range 300 {
		c.run(tick / 3)
		if h := c.testMember(2).health(); h.Cause != Healthy {
			t.Fatalf("at %v: %+v", c.now(), h)
		}
	}
}

// All members are silent while they delete a million keys. A longer silence is still a fault.
func TestHealth_ALargeDeleteIsNoFault(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1)
	c.run(2 * time.Second)
	f := c.testMember(2)
	f.turn(func() {
		for range 10 {
			f.member.health.KeysDeleted(100_000)
		}
	})
	f.cut = true
	for _, want := range []health.Cause{Healthy, NoQuorum} {
		c.run(3 * time.Second)
		if got := f.member.Status().Health.Cause; got != want {
			t.Errorf("the verdict is %v, want %v", got, want)
		}
	}
}

// A member announces that it is ready before the reports of its first leader show a round trip.
func TestHealth_AMemberThatHasWaitedForItsFirstLeaderIsHealthy(t *testing.T) {
	c := newSeats(t, 3, nil)
	early := c.testMember(3)
	early.open()
	c.run(5 * time.Second)
	c.testMember(1).open()
	c.testMember(2).open()
	c.until("it knows a leader", func() bool { return early.member.Status().Leader != 0 })
	for range 20 {
		if h := early.health(); h.Cause != Healthy || early.leads() {
			t.Fatalf("want a healthy follower, got %+v", h)
		}
		c.run(tick / 4)
	}
}
