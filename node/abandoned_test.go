package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/logentry"
)

// caller is the patience of one.
type caller struct{ gone bool }

// Ended implements core.Cancellation.
func (c *caller) Ended() error {
	if c.gone {
		return errors.New("gone")
	}
	return nil
}

// proposeFor proposes two puts in one batch: "given up" for a caller, and "wanted" for one who stays.
func (s *testMember) proposeFor(who *caller) (givenUp, wanted *outcome[core.Applied]) {
	givenUp, wanted = &outcome[core.Applied]{}, &outcome[core.Applied]{}
	s.turn(func() {
		s.member.Propose(core.Priority{Cancellation: who}, put("given up", 0), givenUp.is(s.c))
		request := put("wanted", 0)
		logentry.Caller{User: "ann", AuthRevision: 1}.Sign(request)
		s.member.Propose(core.Priority{Cancellation: &caller{}}, request, wanted.is(s.c))
	})
	return givenUp, wanted
}

// onlyWanted fails unless the wanted put was applied once, and the other one never.
func onlyWanted(t *testing.T, s *testMember, givenUp, wanted *outcome[core.Applied]) {
	t.Helper()
	s.c.run(10 * time.Second)
	if s.holds("given up") || givenUp.times != 1 || !request.CertainlyNotApplied(givenUp.err) {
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
	f, who := c.testMember(2).raised(), &caller{}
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
	f, who := c.testMember(2), &caller{}
	var late []byte
	c.lose = func(_, _ port.MemberID, p []byte) bool {
		if late == nil && wire.MessageKind(p) == "forward" {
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
	f, who := c.testMember(2), &caller{}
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
	f, who := c.testMember(2), &caller{}
	f.cut = true
	_, wanted := f.proposeFor(who)
	who.gone = true
	c.run(3 * time.Second)
	f.cut = false
	f.apply(put("later", 0))
	c.until("the wanted put is answered", wanted.come)
	if f.holds("given up") || f.holds("wanted") || request.CertainlyNotApplied(wanted.err) {
		t.Errorf("the batch is applied: %v; its other caller is told %v", f.holds("wanted"), wanted.err)
	}
}

func TestAbandoned_AChangeOfTheMembersIsNotProposedAgain(t *testing.T) {
	c := newCluster(t, 3, nil)
	old, who := c.elect(1).raised(), &caller{}
	old.cut = true
	removal := logentry.MemberChange{Kind: logentry.Remove, Member: logentry.MemberInfo{ID: 3}}
	o := &outcome[core.Applied]{}
	old.turn(func() { old.member.ChangeMembers(membership.Change{MemberChange: removal, Cancellation: who}, o.is(c)) })
	who.gone = true
	c.leader()
	old.cut = false
	if c.until("it is answered", o.come); old.member.machine.Removed(3) || !request.CertainlyNotApplied(o.err) {
		t.Errorf("3 is removed: %v; the answer is %v", old.member.machine.Removed(3), o.err)
	}
}

// A change waits in the leader behind another one, for longer than its caller does.
func TestAbandoned_AChangeThatWaitsInTheLeaderIsGivenUp(t *testing.T) {
	c := newCluster(t, 3, nil)
	one, two, three := c.elect(1).raised(), c.testMember(2), c.testMember(3)
	c.run(time.Second)
	a, b := two.hang(&two.member.ports.WALLane), three.hang(&three.member.ports.WALLane)
	one.change(logentry.AddLearner, 4)
	removal := one.change(logentry.Remove, 3)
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
	f, who, first := c.testMember(2), &caller{}, true
	c.lose = func(_, _ port.MemberID, p []byte) bool {
		lost := first && wire.MessageKind(p) == "forward"
		first = first && !lost
		return lost
	}
	_, wanted := f.proposeFor(who)
	who.gone = true
	for _, s := range c.members {
		s.deaf = true
		s.stall(40 * time.Millisecond)
	}
	var again func(i int)
	puts := 0
	again = func(i int) {
		puts++
		f.member.Propose(core.Priority{Client: "busy"}, putValue(fmt.Sprint(i), string(make([]byte, 64<<10))), func(core.Applied, error) {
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

// mixAges makes a follower with a window of one batch send an old and a young request together. It
// returns that message, undelivered, once the old request has timed out.
func mixAges(f *testMember, kind string, send func(age int)) (held []byte) {
	c, timeout := f.c, f.member.env.Config().RequestTimeout
	c.lose = func(_, _ port.MemberID, p []byte) bool {
		if wire.MessageKind(p) == kind {
			held = slices.Clone(p)
		}
		return wire.MessageKind(p) == kind
	}
	send(0) // fills the window until it times out
	c.run(time.Second / 2)
	send(1)
	c.run(timeout - time.Second)
	send(2)
	c.run(time.Second + 2*tick)
	c.lose = nil
	return held
}

func TestExpired_OnlyTheOldWriteOfABatchFails(t *testing.T) {
	for _, arrives := range []bool{true, false} {
		c := newCluster(t, 3, func(c *core.Config) { c.Limits.BatchesInFlight = 1 })
		c.elect(1).raised()
		c.run(time.Second)
		f := c.testMember(2)
		var puts [3]*outcome[core.Applied]
		held := mixAges(f, "forward", func(i int) { puts[i] = f.propose(put(fmt.Sprint(i), 0)) })
		old, young := puts[1], puts[2]
		if old.err == nil || request.CertainlyNotApplied(old.err) || young.come() {
			t.Fatalf("the old put has %v, and the young one %+v", old.err, young)
		}
		wantRevision := int64(2)
		if arrives {
			c.deliver(2, 1, held)
			wantRevision++
		} else {
			c.elect(3) // the old put must not be sent again
		}
		c.until("the young put is answered", young.come)
		response, _ := young.value.Response.(*pb.PutResponse)
		if got := response.GetHeader().GetRevision(); got != wantRevision || old.times != 1 {
			t.Errorf("arrives %v: got revision %d and error %v, want revision %d",
				arrives, got, young.err, wantRevision)
		}
	}
}

func TestExpired_OnlyTheOldRenewalOfABatchFails(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.Limits.LeaseMessages = 1 })
	l := c.elect(1).raised()
	for i := range int64(3) {
		l.apply(grant(1+i, 100+i))
	}
	var renewals [3]*outcome[int64]
	f := c.testMember(2)
	mixAges(f, "lease", func(i int) { renewals[i] = f.renew(1 + int64(i)) })
	old, young := renewals[1], renewals[2]
	c.until("the young renewal is answered", young.come)
	if old.err == nil || young.err != nil || young.value != 102 {
		t.Errorf("the old renewal has %v, and the young one %+v", old.err, young)
	}
	if left := l.timeToLive(2).Remaining; left > 95 {
		t.Errorf("the renewal that timed out was sent again: %d s are left", left)
	}
}
