package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/membership"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// These tests cover the rules before format 13, which mixed clusters still use.

func TestNewborn_ALateMemberJoins(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		c := newSeats(t, 3, func(c *Config) {
			format12(c)
			if snapshot {
				c.CatchUpEntries, c.CatchUpBytes = 2, 1
			}
		})
		c.seat(1).open()
		c.seat(2).open()
		l := c.elect(1)
		for i := range 10 {
			l.apply(put(fmt.Sprint(i), 0))
		}
		late := c.seat(3)
		late.open()
		c.until("the late member has it all", func() bool { return late.holds("9") })
		if inc := late.member.env.Incarnation(); inc < 10 {
			t.Errorf("its incarnation is %d, which an earlier life may have had", inc)
		}
		l.kill()
		c.elect(2)
		c.seat(3).apply(put("with two", 0))
		late.kill()
		late.open()
		c.seat(2).apply(put("again", 0))
		c.until("it is a member as any other", func() bool { return late.holds("again") })
	}
}

// A member that lost its disk and one that lags are a majority, but not of those who have what was acknowledged.
func TestNewborn_AWipedMemberAndALaggardElectNobody(t *testing.T) {
	for _, known := range []bool{true, false} {
		c := newCluster(t, 3, format12)
		l := c.elect(1)
		c.run(time.Second)
		laggard, wiped := c.seat(2), c.seat(3)
		laggard.cut = true
		for i := range 10 {
			l.apply(put(fmt.Sprint(i), 0))
		}
		if known {
			wiped.apply(put("of its own", 0))
		}
		l.kill()
		laggard.kill() // what it had heard of in this run is forgotten
		old := wiped.wipe()
		laggard.cut = false
		laggard.open()
		wiped.open()
		c.run(time.Minute)
		if wiped.failed != nil || !wiped.newlyBorn() || laggard.member.env.Leader() != 0 {
			t.Fatalf("the laggard's leader is %d, the wiped member failed with %v", laggard.member.env.Leader(), wiped.failed)
		}
		l.open()
		c.until("what was acknowledged is there", func() bool { return laggard.holds("9") })
		if !known {
			c.until("the wiped member is let in", func() bool { return wiped.holds("9") })
			continue
		}
		c.until("the wiped member is refused", func() bool { return wiped.failed != nil })
		wiped.kill()
		wiped.disk = old
		wiped.open()
		wiped.apply(put("more", 0))
	}
}

// A wiped member that nobody knows is let in by a leader. It may have voted, and acknowledged what only it and a dead leader had: none of that
// may count against it.
func TestNewborn_AWipedMemberThatIsForgottenIsLetIn(t *testing.T) {
	c := newCluster(t, 5, format12)
	l := c.elect(1)
	for i := range 10 {
		l.apply(put(fmt.Sprint(i), 0))
	}
	wiped := c.seat(5)
	wiped.wipe()
	for _, s := range c.seats[:4] {
		s.kill()
	}
	c.run(hop) // what it has sent is lost
	for _, s := range c.seats[:4] {
		s.open()
	}
	wiped.open()
	if !wiped.newlyBorn() {
		t.Fatal("it has not asked")
	}
	c.until("it has it all", func() bool { return wiped.failed != nil || wiped.holds("9") })
	if wiped.failed != nil {
		t.Fatal(wiped.failed)
	}
	hs := wiped.member.log.InitialHardState()
	if hs.GetTerm() <= core.FirstTerm || hs.GetVote() != 5 {
		t.Errorf("it began in term %d with a vote for %x: it must have none left to give in that term", hs.GetTerm(), hs.GetVote())
	}
}

// What a leader vouches by is an entry that came after the question and that a majority has without the newborn. An older one would not do: the
// newborn may have acknowledged entries after it, and forgotten them.
func TestVouch_ByAnEntryThatWasCommittedAfterTheQuestion(t *testing.T) {
	c := newSeats(t, 5, format12)
	for _, s := range c.seats[:4] {
		s.open()
	}
	l := c.elect(1)
	l.apply(put("a", 0))
	c.run(time.Second)
	var vouched []uint64
	appends := true
	c.lose = func(from, to port.MemberID, payload []byte) bool {
		if a, err := membership.DecodeProbeResp(payload); to == 5 && wire.Kind(payload) == wire.KindProbeResp && err == nil && a.AdmittedAt != 0 {
			vouched = append(vouched, a.AdmittedAt)
		}
		// All but one follower get no entries: the leader and that one are no majority.
		return !appends && from == 1 && to != 2 && isAppend(payload)
	}
	appends = false
	last := l.member.log.LastIndex()
	ask := func(life uint64) {
		l.receive(5, membership.Probe{Life: life}.Encode())
	}
	ask(7)
	c.run(300 * time.Millisecond)
	ask(7)
	if l.member.env.Role() != Leader || len(vouched) > 0 {
		t.Fatalf("role %v; without a majority it vouches by %d", l.member.env.Role(), vouched)
	}
	appends = true
	c.until("it vouches", func() bool { return len(vouched) > 0 })
	if vouched[0] <= last {
		t.Errorf("it vouches by entry %d, but when it was asked, the log reached up to entry %d", vouched[0], last)
	}
	ask(7)
	if vouched[len(vouched)-1] != vouched[0] {
		t.Errorf("asked again by the same run, it vouches by %d", vouched)
	}
	ask(8)
	c.run(time.Second)
	if vouched[len(vouched)-1] <= vouched[0] {
		t.Errorf("asked by another run, it vouches by %d", vouched)
	}
}

// Members that are without their disks one after the other are no majority of new members.
func TestDecide_OldAnswersDoNotCount(t *testing.T) {
	s := newSeats(t, 5, format12).seat(1)
	s.open()
	s.isAnswered(2, membership.ProbeResp{})
	if s.isAnswered(3, membership.ProbeResp{}); !s.newlyBorn() {
		t.Fatal("it founds the cluster, though never more than two of five were empty")
	}
	if s.isAnswered(2, membership.ProbeResp{}, membership.ProbeResp{}); s.newlyBorn() {
		t.Error("three of five do not found the cluster")
	}
}

func TestDecide_FoundsOnlyWhereThereCantHaveBeenALeader(t *testing.T) {
	fresh, candidate, lives := membership.ProbeResp{}, membership.ProbeResp{Term: 5}, membership.ProbeResp{Term: 5, Bootstrapped: true}
	for _, x := range []struct {
		size    int
		answers []membership.ProbeResp
		founds  bool // after a while
	}{
		{2, nil, false},
		{2, []membership.ProbeResp{fresh}, true},
		{2, []membership.ProbeResp{candidate}, true},
		{2, []membership.ProbeResp{lives}, false},
		{3, nil, false},
		{3, []membership.ProbeResp{fresh}, true},
		{3, []membership.ProbeResp{fresh, fresh}, true},
		{3, []membership.ProbeResp{candidate}, false},
		{3, []membership.ProbeResp{candidate, fresh}, true},
		{3, []membership.ProbeResp{candidate, candidate}, false},
		{3, []membership.ProbeResp{fresh, lives}, false},
		{4, []membership.ProbeResp{fresh}, false},
		{4, []membership.ProbeResp{fresh, candidate}, true},
		{4, []membership.ProbeResp{candidate, candidate}, false},
		{4, []membership.ProbeResp{fresh, fresh}, true},
		{5, []membership.ProbeResp{fresh}, false},
		{5, []membership.ProbeResp{fresh, fresh}, true},
		{5, []membership.ProbeResp{fresh, fresh, candidate, candidate}, true},
		{5, []membership.ProbeResp{fresh, candidate, candidate}, false},
		{5, []membership.ProbeResp{fresh, fresh, fresh, lives}, false},
	} {
		c := newSeats(t, x.size, format12)
		s := c.seat(1)
		s.open()
		for _, peer := range c.seats[1:] {
			peer.cut = true
		}
		s.isAnswered(2, x.answers...)
		if founded := !s.newlyBorn(); founded != x.founds {
			t.Errorf("of %d members, with the answers %+v: founds the cluster: %v", x.size, x.answers, founded)
		}
		if x.founds {
			if hs := s.member.log.InitialHardState(); len(x.answers) > 0 && slices.Contains(x.answers, candidate) && (hs.GetTerm() != 5 || hs.GetVote() != 1) {
				t.Errorf("with the answers %+v it begins in term %d, with a vote for %d", x.answers, hs.GetTerm(), hs.GetVote())
			}
		}
	}
}

// Two of five founders have not started. Without one of the others, nobody could let them in.
func TestMembership_ARemovalLeavesAMajorityThatHasBegun(t *testing.T) {
	c := newSeats(t, 5, format12)
	for _, s := range c.seats[:3] {
		s.open()
	}
	l := c.elect(1)
	o := l.change(statemachine.Remove, 3)
	if c.until("it is answered", o.come); !errors.Is(o.err, statemachine.ErrNotEnoughStarted) {
		t.Fatalf("the removal is answered %v", o.err)
	}
	c.seat(4).open()
	c.until("4 is level", level(l, c.seat(4)))
	c.seat(5).open()
	l.changed(statemachine.Remove, 3)
	l.apply(put("a", 0))
}
