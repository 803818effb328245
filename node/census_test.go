package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
)

func campaignAtStart(c *core.Config) { c.CampaignAtStart = true }

// newVolumeSnapshot commits writes while a member is down. It then stops the others, and takes one
// back to a copy of its disk from before the writes. Only holder has them.
func newVolumeSnapshot(
	t *testing.T, holderID port.MemberID, writes int, change func(*core.Config),
) (c *cluster, holder, copied, lagging *testMember) {
	c = newCluster(t, 3, change)
	holder = c.elect(holderID).raised()
	copied, lagging = c.testMember(holderID%3+1), c.testMember((holderID+1)%3+1)
	c.run(time.Second)
	lagging.kill()
	old := copied.disk.Clone()
	for range writes {
		holder.apply(put("acknowledged", 0))
	}
	holder.kill()
	copied.kill()
	copied.disk = old
	c.run(time.Second) // until no message is in flight
	return c, holder, copied, lagging
}

func (c *cluster) hasLeader() bool { return slices.ContainsFunc(c.members, (*testMember).leads) }

// A single write is the hard case: its holder has not recorded the commit.
func TestCensus_AVolumeSnapshotLosesNoWrite(t *testing.T) {
	for name, change := range map[string]func(*core.Config){
		"campaign at start": campaignAtStart,
		"random timeouts":   nil,
		"no pre-vote":       func(c *core.Config) { c.DisablePreVote = true },
	} {
		t.Run(name, func(t *testing.T) {
			for id := range port.MemberID(3) {
				for _, delay := range []time.Duration{0, 800 * time.Millisecond} {
					c, holder, copied, lagging := newVolumeSnapshot(t, id+1, 1, change)
					copied.open()
					lagging.open()
					c.run(delay)
					holder.open()
					if l := c.leader(); l != holder {
						t.Fatalf("member %d is elected, and only %d has the write", l.id, holder.id)
					}
					c.until("all have the write", func() bool {
						return copied.holds("acknowledged") && lagging.holds("acknowledged")
					})
				}
			}
		})
	}
}

// mute makes a member respond to a census, but never win.
func (c *cluster) mute(s *testMember) {
	c.lose = func(from, _ port.MemberID, p []byte) bool {
		return from == s.id && isRaft(p, raftpb.MsgPreVote)
	}
}

func TestCensus_WaitsForALongerLogThatCannotWin(t *testing.T) {
	c, holder, copied, lagging := newVolumeSnapshot(t, 1, 1, campaignAtStart)
	c.mute(holder)
	start := c.now()
	for _, s := range []*testMember{holder, copied, lagging} {
		s.open()
	}
	c.leader()
	timeout := holder.member.env.ElectionTimeout()
	if waited := c.now() - start; waited < 5*timeout || waited > 6*timeout {
		t.Errorf("the election came after %v", waited)
	}
}

func TestCensus_NeverElectsALogWithoutAKnownCommit(t *testing.T) {
	c, holder, copied, lagging := newVolumeSnapshot(t, 1, 5, campaignAtStart)
	c.mute(holder)
	for _, s := range []*testMember{holder, copied, lagging} {
		s.open()
	}
	c.run(time.Second)
	holder.kill()
	if c.run(time.Minute); c.hasLeader() {
		t.Fatal("a log without the committed entries is elected")
	}
	warnings := strings.Join(copied.lines[port.Warn], "\n")
	if strings.Count(warnings, "votes only for a candidate") != 3 { // after 10, 20 and 40 s
		t.Errorf("the warnings are:\n%s", warnings)
	}
	// The operator gives the holder up, as both logs advise.
	for _, s := range []*testMember{copied, lagging} {
		s.kill()
		s.open()
	}
	c.leader().apply(put("afterwards", 0))
}

// The holder's messages wait for a dial from when the copy's machine was off.
func TestCensus_WaitsLongerForAConnectedVoter(t *testing.T) {
	c, holder, copied, lagging := newVolumeSnapshot(t, 1, 1, campaignAtStart)
	for _, s := range []*testMember{holder, copied, lagging} {
		s.open()
	}
	for _, s := range []*testMember{copied, lagging} {
		s.turn(func() { s.member.PeerConnected(holder.id, holder.formats) })
	}
	c.lose = func(from, _ port.MemberID, _ []byte) bool { return from == holder.id }
	c.run(3 * time.Second)
	c.lose = nil
	if l := c.leader(); l != holder {
		t.Errorf("member %d is elected without the write", l.id)
	}
}

// The leader is frozen, and its successor commits with the member that then returns on a copy.
// The successor's response is slower than the deposed leader's messages.
func TestCensus_AnOldCopyDoesNotFollowADeposedLeader(t *testing.T) {
	c := newCluster(t, 3, campaignAtStart)
	deposed, copied := c.elect(1).raised(), c.testMember(2)
	c.run(time.Second)
	old := copied.disk.Clone()
	deposed.cut = true
	deposed.host.Suspend()
	c.elect(3).apply(put("acknowledged", 0))
	copied.kill()
	c.run(5 * time.Second)
	copied.disk = old
	slow := true
	c.lose = func(from, to port.MemberID, _ []byte) bool {
		return from != 2 && to != 2 || slow && from == 3
	}
	copied.open()
	deposed.cut = false
	deposed.host.Resume()
	o := deposed.propose(put("second", 0))
	c.run(5 * tick)
	slow = false
	if c.run(3 * time.Second); o.come() && o.err == nil {
		t.Error("a log without the acknowledged write commits")
	}
	c.lose = nil
	c.until("all have the write", func() bool { return deposed.holds("acknowledged") })
}

// The holder responds once, and crashes. Much later it returns just after the lagging member.
func TestCensus_WaitsAgainWhenAQuorumReturns(t *testing.T) {
	for phase := range time.Duration(10) {
		c := newCluster(t, 3, campaignAtStart)
		holder, copied, lagging := c.elect(1).raised(), c.testMember(2), c.testMember(3)
		c.run(time.Second)
		lagging.cut = true
		old := copied.disk.Clone()
		holder.apply(put("acknowledged", 0))
		holder.kill()
		copied.kill()
		copied.disk = old
		c.run(time.Second)
		copied.open()
		holder.open()
		c.run(tick + tick/2)
		holder.kill()
		c.run(10*time.Second + phase*170*time.Millisecond)
		lagging.cut = false
		c.run(5 * tick)
		holder.open()
		if l := c.leader(); !l.holds("acknowledged") {
			t.Errorf("phase %d: member %d is elected without the write", phase, l.id)
		}
	}
}

// Held messages have used up the waits. The quorum then returns at any time between two ticks.
func TestCensus_WaitsAgainAtOnce(t *testing.T) {
	for phase := range time.Duration(60) {
		c := newCluster(t, 5, campaignAtStart)
		holder := c.elect(1).raised()
		copied, four, five := c.testMember(3), c.testMember(4), c.testMember(5)
		c.run(time.Second)
		four.cut, five.cut = true, true
		old := copied.disk.Clone()
		holder.apply(put("acknowledged", 0))
		holder.kill()
		c.testMember(2).kill()
		copied.kill()
		copied.disk = old
		c.run(time.Second + 90*time.Millisecond)
		four.cut = false
		copied.open()
		c.run(10*time.Second + phase*137*time.Millisecond)
		five.cut = false
		copied.turn(func() { copied.member.PeerConnected(five.id, five.formats) })
		c.run(5 * tick)
		holder.open()
		if l := c.leader(); !l.holds("acknowledged") {
			t.Errorf("phase %d: member %d is elected without the write", phase, l.id)
		}
	}
}

// Two of five members have long been candidates when the third returns. Raft's random timeouts
// split one such election in ten. Releasing both candidates would split most.
func TestCensus_ReleasesOneCandidate(t *testing.T) {
	split := 0
	for phase := range time.Duration(10) {
		c := newCluster(t, 5, campaignAtStart)
		term := c.elect(1).raised().member.env.Term()
		c.run(time.Second)
		for _, s := range c.members[2:] {
			s.kill()
		}
		c.run(6*time.Second + phase*370*time.Millisecond)
		c.members[2].open()
		if c.leader().member.env.Term() > term+1 {
			split++
		}
	}
	if split > 2 {
		t.Errorf("%d of 10 elections take more than one term", split)
	}
}

// restartTime returns how long some members of three take to elect a leader after a power loss.
func restartTime(t *testing.T, known format.Version, ids ...port.MemberID) time.Duration {
	c := newCluster(t, 3, func(c *core.Config) {
		c.CampaignAtStart = true
		c.KnownFormat = known
	})
	c.elect(1).apply(put("before", 0))
	c.run(time.Second)
	for _, s := range c.members {
		s.kill()
	}
	c.run(time.Second)
	start := c.now()
	for _, id := range ids {
		c.testMember(id).open()
	}
	c.leader()
	return c.now() - start
}

func TestCensus_DelaysOnlyForASilentVoter(t *testing.T) {
	const tick, timeout = 100 * time.Millisecond, time.Second
	for _, tc := range []struct {
		ids  []port.MemberID
		most time.Duration
	}{
		{[]port.MemberID{1, 2, 3}, tick},
		{[]port.MemberID{2, 3}, timeout + tick},
	} {
		with := restartTime(t, format.Census, tc.ids...)
		without := restartTime(t, format.Census-1, tc.ids...)
		if with-without > tc.most {
			t.Errorf("members %v elect a leader after %v, and without a census after %v",
				tc.ids, with, without)
		}
	}
}

// The census of a rolling restart is over before the leader fails.
func TestCensus_DoesNotDelayAFailover(t *testing.T) {
	c := newCluster(t, 3, nil)
	one := c.elect(1).raised()
	for _, s := range c.members[1:] {
		s.kill()
		s.open()
		s.apply(put("published", 0))
	}
	c.lose = func(_, _ port.MemberID, p []byte) bool {
		if wire.Kind(p) == wire.KindCensus {
			t.Error("a member that has caught up takes a census")
		}
		return false
	}
	one.kill()
	c.leader()
}

// An older build would log each request as an unknown message, and never respond.
func TestCensus_NeitherAsksNorAwaitsAnOlderBuild(t *testing.T) {
	c := newSeats(t, 3, campaignAtStart)
	c.testMember(3).known = format.Census - 1
	c.lose = func(from, to port.MemberID, p []byte) bool {
		if (from == 3 || to == 3) && wire.Kind(p) == wire.KindCensus {
			t.Errorf("member %d asks member %d", from, to)
		}
		return false
	}
	for _, s := range c.members {
		s.open()
	}
	c.elect(1).apply(put("before", 0))
	for _, s := range c.members {
		s.kill()
	}
	c.run(time.Second)
	start := c.now()
	for _, s := range c.members {
		s.open()
	}
	if l := c.leader(); c.now()-start >= l.member.env.ElectionTimeout() {
		t.Errorf("the election came after %v", c.now()-start)
	}
}

// newHeldCluster returns three members of this build, which hold the format of the previous one.
func newHeldCluster(t *testing.T, change func(*core.Config)) *cluster {
	c := newCluster(t, 3, func(c *core.Config) {
		c.KnownFormat = format.Census - 1
		change(c)
	})
	l := c.elect(1)
	c.run(3 * time.Second)
	l.apply(&pb.InternalRaftRequest{
		DowngradeInfoSet: &membershippb.DowngradeInfoSetRequest{Enabled: true, Ver: "3.6.0"}})
	c.run(time.Second)
	for _, s := range c.members {
		s.kill()
		s.known = format.Newest
		s.open()
	}
	c.leader().apply(put("upgraded", 0))
	c.run(3 * time.Second)
	return c
}

// The format does not tell that the successor, which returns a moment later, can respond.
func TestCensus_DoubtsALeaderInAHeldFormat(t *testing.T) {
	c := newHeldCluster(t, campaignAtStart)
	deposed := c.leader()
	copied, successor := c.testMember(deposed.id%3+1), c.testMember((deposed.id+1)%3+1)
	old := copied.disk.Clone()
	deposed.cut = true
	deposed.host.Suspend()
	c.elect(successor.id).apply(put("acknowledged", 0))
	copied.kill()
	successor.kill()
	c.run(5 * time.Second)
	copied.disk = old
	copied.open()
	deposed.cut = false
	deposed.host.Resume()
	deposed.propose(put("second", 0))
	c.run(3 * tick)
	successor.open()
	c.until("all have the write", func() bool { return deposed.holds("acknowledged") })
}
