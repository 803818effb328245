package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// These tests cover the rules for a cluster that began before format 13.

func TestUninitialized_ALateMemberJoins(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		c := newSeats(t, 3, func(c *core.Config) {
			format12(c)
			if snapshot {
				c.CatchUpEntries, c.CatchUpBytes = 2, 1
			}
		})
		c.testMember(1).open()
		c.testMember(2).open()
		l := c.elect(1)
		for i := range 10 {
			l.apply(put(fmt.Sprint(i), 0))
		}
		late := c.testMember(3)
		late.open()
		c.until("the late member has it all", func() bool { return late.holds("9") })
		if inc := late.member.env.Incarnation(); inc < 10 {
			t.Errorf("its incarnation is %d, which an earlier life may have had", inc)
		}
		l.kill()
		c.elect(2)
		c.testMember(3).apply(put("with two", 0))
		late.kill()
		late.open()
		c.testMember(2).apply(put("again", 0))
		c.until("it is a member as any other", func() bool { return late.holds("again") })
	}
}

// A member that lost its disk and one that lags are a majority, but not of those who have what was acknowledged.
func TestUninitialized_AWipedMemberAndALaggardElectNobody(t *testing.T) {
	for _, known := range []bool{true, false} {
		c := newCluster(t, 3, format12)
		l := c.elect(1)
		c.run(time.Second)
		laggard, wiped := c.testMember(2), c.testMember(3)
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
func TestUninitialized_AWipedMemberThatIsForgottenIsLetIn(t *testing.T) {
	c := newCluster(t, 5, format12)
	l := c.elect(1)
	for i := range 10 {
		l.apply(put(fmt.Sprint(i), 0))
	}
	wiped := c.testMember(5)
	wiped.wipe()
	for _, s := range c.members[:4] {
		s.kill()
	}
	c.run(hop) // what it has sent is lost
	for _, s := range c.members[:4] {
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

// A leader admits a member by an entry that came after the question and that a majority has without
// the uninitialized member. An older one would not do: the uninitialized member may have
// acknowledged entries after it, and forgotten them.
func TestAdmission_ByAnEntryThatWasCommittedAfterTheQuestion(t *testing.T) {
	mark.Named("an admission entry is proposed again for a new process or in a new term").Expect(t)
	c := newSeats(t, 5, format12)
	for _, s := range c.members[:4] {
		s.open()
	}
	l := c.elect(1)
	l.apply(put("a", 0))
	c.run(time.Second)
	var admitted []uint64
	appends := true
	c.lose = func(from, to port.MemberID, payload []byte) bool {
		if a, err := membership.DecodeProbeResp(payload); to == 5 && wire.Kind(payload) == wire.KindProbeResp && err == nil && a.AdmittedAt != 0 {
			admitted = append(admitted, a.AdmittedAt)
			if !a.Lineage.Initialized || a.Lineage.Verdict != identity.Unrecorded {
				t.Errorf("the member would ignore an admission with the lineage %+v", a.Lineage)
			}
		}
		// All but one follower get no entries: the leader and that one are no majority.
		return !appends && from == 1 && to != 2 && isAppend(payload)
	}
	appends = false
	last := l.member.log.LastIndex()
	ask := func(run uint64) {
		l.receive(5, membership.Probe{RunID: run, Disk: 1}.Encode())
	}
	ask(7)
	c.run(300 * time.Millisecond)
	ask(7)
	if l.member.env.Role() != core.Leader || len(admitted) > 0 {
		t.Fatalf("role %v; without a majority it admits by %d", l.member.env.Role(), admitted)
	}
	appends = true
	c.until("it admits the member", func() bool { return len(admitted) > 0 })
	if admitted[0] <= last {
		t.Errorf("it admits by entry %d, but when it was asked, the log reached up to entry %d", admitted[0], last)
	}
	ask(7)
	if admitted[len(admitted)-1] != admitted[0] {
		t.Errorf("asked again by the same run, it admits by %d", admitted)
	}
	ask(8)
	c.run(time.Second)
	if admitted[len(admitted)-1] <= admitted[0] {
		t.Errorf("asked by another run, it admits by %d", admitted)
	}
}

// Two of five founders have not started. Without one of the others, nobody could let them in.
func TestMembership_ARemovalLeavesAMajorityThatHasBegun(t *testing.T) {
	c := newSeats(t, 5, format12)
	for _, s := range c.members[:3] {
		s.open()
	}
	l := c.elect(1)
	o := l.change(logentry.Remove, 3)
	if c.until("it is answered", o.come); !errors.Is(o.err, statemachine.ErrNotEnoughStarted) {
		t.Fatalf("the removal is answered %v", o.err)
	}
	c.testMember(4).open()
	c.until("4 is level", level(l, c.testMember(4)))
	c.testMember(5).open()
	l.changed(logentry.Remove, 3)
	l.apply(put("a", 0))
}

// The same at a follower that has not heard of the member to remove, which counts as uninitialized.
func TestMembership_ALaggingMemberRefusesThatRemovalToo(t *testing.T) {
	c := newSeats(t, 5, format12)
	c.lose = func(from, to port.MemberID, _ []byte) bool { return from == 3 && to == 2 }
	for _, s := range c.members[:3] {
		s.open()
	}
	c.elect(1)
	follower := c.testMember(2)
	if follower.member.admission.HasStarted(3) {
		t.Fatal("it has heard of the member")
	}
	o := follower.change(logentry.Remove, 3)
	if c.until("it is answered", o.come); !errors.Is(o.err, statemachine.ErrNotEnoughStarted) {
		t.Errorf("the removal is answered %v", o.err)
	}
}
