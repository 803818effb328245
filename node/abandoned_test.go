package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// caller is the patience of one.
type caller struct{ gone bool }

// Ended implements Patience.
func (c *caller) Ended() error {
	if c.gone {
		return errors.New("gone")
	}
	return nil
}

// proposeFor proposes two puts in one batch: "given up" for a caller, and "wanted" for one who stays.
func (s *seat) proposeFor(who *caller) (givenUp, wanted *outcome[Applied]) {
	givenUp, wanted = &outcome[Applied]{}, &outcome[Applied]{}
	s.turn(func() {
		s.member.Propose(Rank{Patience: who}, put("given up", 0), givenUp.is(s.c))
		request := put("wanted", 0)
		statemachine.Caller{User: "ann", AuthRevision: 1}.Sign(request)
		s.member.Propose(Rank{Patience: &caller{}}, request, wanted.is(s.c))
	})
	return givenUp, wanted
}

// onlyWanted fails unless the wanted put was applied once, and the other one never.
func onlyWanted(t *testing.T, s *seat, givenUp, wanted *outcome[Applied]) {
	t.Helper()
	s.c.run(10 * time.Second)
	if s.holds("given up") || givenUp.times != 1 || !CertainlyNotApplied(givenUp.err) {
		t.Errorf("the put that was given up: there %v, answered %d times, with %v", s.holds("given up"), givenUp.times, givenUp.err)
	}
	if wanted.times != 1 || wanted.err != nil || s.member.machine.Revision() != 2 {
		t.Errorf("the other one is answered %d times, with %v; the revision is %d", wanted.times, wanted.err, s.member.machine.Revision())
	}
	at := slices.IndexFunc(s.entries, func(e entry) bool { return e.index == wanted.value.Index })
	if callers := s.entries[at].batch.Callers; len(callers) != 1 || callers[0].User != "ann" {
		t.Errorf("its batch has the callers %v", callers)
	}
}

func TestAbandoned_ADeposedLeaderDoesNotProposeItAgain(t *testing.T) {
	c := newCluster(t, 3, nil)
	old, who := c.elect(1).raised(), &caller{}
	c.run(tick) // the bootstrap ends
	old.cut = true
	givenUp, wanted := old.proposeFor(who)
	who.gone = true
	c.leader()
	old.cut = false
	onlyWanted(t, old, givenUp, wanted)
}

func TestAbandoned_IsDroppedWhileThereIsNoLeader(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1)
	f, who := c.seat(2).raised(), &caller{}
	f.cut = true
	c.until("it knows of no leader", func() bool { return f.member.env.Leader() == 0 })
	givenUp, wanted := f.proposeFor(who)
	who.gone, f.cut = true, false
	onlyWanted(t, f, givenUp, wanted)
}

// The network holds the batch back until its leader leads again, two terms later.
func TestAbandoned_ALateCopyIsNotAppliedBesideTheNewBatch(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1).raised()
	c.run(time.Second)
	f, who := c.seat(2), &caller{}
	var late []byte
	c.lose = func(_, _ port.MemberID, p []byte) bool {
		if late == nil && MessageKind(p) == "forward" {
			late = p
			return true
		}
		return false
	}
	givenUp, wanted := f.proposeFor(who)
	who.gone = true
	c.elect(3)
	c.until("the wanted put is answered", wanted.come)
	c.elect(1)
	c.deliver(2, 1, late)
	onlyWanted(t, f, givenUp, wanted)
}

// The next leader has the batch in its log. It is applied as it is, and both callers get their own answers.
func TestAbandoned_AHeldBatchIsAnsweredIfItIsApplied(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	c.run(time.Second)
	f, who := c.seat(2), &caller{}
	c.lose = func(_, to port.MemberID, p []byte) bool { return to == 1 && isRaft(p, raftpb.MsgAppResp) }
	givenUp, wanted := f.proposeFor(who)
	c.run(20 * hop)
	who.gone = true
	l.kill()
	c.run(10 * time.Second)
	if givenUp.err != nil || wanted.err != nil || wanted.times != 1 || wanted.value.Position != 1 || f.member.machine.Revision() != 3 {
		t.Errorf("the answers are %+v and %+v, the revision is %d", givenUp, wanted, f.member.machine.Revision())
	}
}

// The follower was cut off, and comes back to the same leader. A copy may still be on its way there.
func TestAbandoned_IsNotSentAgainInTheSameTerm(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1).raised()
	c.run(time.Second)
	f, who := c.seat(2), &caller{}
	f.cut = true
	_, wanted := f.proposeFor(who)
	who.gone = true
	c.run(3 * time.Second)
	f.cut = false
	f.apply(put("later", 0))
	c.until("the wanted put is answered", wanted.come)
	if f.holds("given up") || f.holds("wanted") || CertainlyNotApplied(wanted.err) {
		t.Errorf("the batch is applied: %v; its other caller is told %v", f.holds("wanted"), wanted.err)
	}
}

func TestAbandoned_AChangeOfTheMembersIsNotProposedAgain(t *testing.T) {
	c := newCluster(t, 3, nil)
	old, who := c.elect(1).raised(), &caller{}
	old.cut = true
	removal := statemachine.MemberChange{Kind: statemachine.Remove, Member: statemachine.MemberInfo{ID: 3}}
	o := &outcome[Applied]{}
	old.turn(func() { old.member.ChangeMembers(Change{MemberChange: removal, Patience: who}, o.is(c)) })
	who.gone = true
	c.leader()
	old.cut = false
	if c.until("it is answered", o.come); old.member.machine.Removed(3) || !CertainlyNotApplied(o.err) {
		t.Errorf("3 is removed: %v; the answer is %v", old.member.machine.Removed(3), o.err)
	}
}

// A change waits in the leader behind another one, for longer than its caller does.
func TestAbandoned_AChangeThatWaitsInTheLeaderIsGivenUp(t *testing.T) {
	c := newCluster(t, 3, nil)
	one, two, three := c.elect(1).raised(), c.seat(2), c.seat(3)
	c.run(time.Second)
	a, b := two.hang(&two.member.ports.WALLane), three.hang(&three.member.ports.WALLane)
	one.change(statemachine.AddLearner, 4)
	removal := one.change(statemachine.Remove, 3)
	c.run(time.Minute)
	a.release()
	b.release()
	c.run(time.Second)
	if m := one.member.machine; removal.err == nil || m.Removed(3) || len(m.Members()) != 4 {
		t.Errorf("the removal was answered with %v, and the members are %v", removal.err, m.Members())
	}
}

// Busy clients take all room in each turn. A held batch goes on before them.
func TestAbandoned_AHeldBatchDoesNotStarve(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1).raised()
	c.run(time.Second)
	f, who, first := c.seat(2), &caller{}, true
	c.lose = func(_, _ port.MemberID, p []byte) bool {
		lost := first && MessageKind(p) == "forward"
		first = first && !lost
		return lost
	}
	_, wanted := f.proposeFor(who)
	who.gone = true
	for _, s := range c.seats {
		s.deaf = true
		s.stall(40 * time.Millisecond)
	}
	var again func(i int)
	puts := 0
	again = func(i int) {
		puts++
		f.member.Propose(Rank{Client: "busy"}, putValue(fmt.Sprint(i), string(make([]byte, 64<<10))), func(Applied, error) {
			if !wanted.come() {
				f.host.Do(hop, world.Client, func() { again(i) })
			}
		})
	}
	c.elect(3)
	f.turn(func() {
		for i := range 200 {
			again(i)
		}
	})
	c.until("the wanted put is answered", wanted.come)
	if wanted.err != nil || puts > 600 {
		t.Errorf("answered after %d other puts, with error %v", puts, wanted.err)
	}
}
