package node

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/statemachine"
)

// What waits for a leader in vain is answered in etcd's words, which differ from call to call; and a request that never left the member has no effect, even
// when there is a leader again.
func TestLeaderless_WhatIsAnswered(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1)
	c.run(time.Second)
	for _, s := range c.members {
		s.cut = true
	}
	s := c.testMember(2)
	c.until("member 2 knows no leader", func() bool { return s.member.env.Leader() == 0 })
	revision := s.member.machine.Revision()
	failedBefore := s.member.Status().ProposalsFailed // a format upgrade, if it was the first leader
	proposed, renewed, left := s.propose(put("a", 0)), s.renew(7), &outcome[lease.TTL]{}
	read := &outcome[*statemachine.View]{}
	s.turn(func() {
		s.member.Linearize(core.Priority{}, read.is(c))
		s.member.TimeToLive(7, left.is(c))
	})
	c.until("all are answered", func() bool { return proposed.come() && renewed.come() && read.come() && left.come() })
	if !errors.Is(proposed.err, core.ErrNotProposed) || !request.CertainlyNotApplied(proposed.err) {
		t.Errorf("a proposal: %v", proposed.err)
	}
	if !errors.Is(read.err, rpctypes.ErrGRPCTimeout) {
		t.Errorf("a read: %v", read.err)
	}
	if !errors.Is(renewed.err, rpctypes.ErrGRPCNoLeader) || !errors.Is(left.err, rpctypes.ErrGRPCNoLeader) {
		t.Errorf("a renewal: %v; a question: %v", renewed.err, left.err)
	}
	if st := s.member.Status(); st.ReadsFailed != 1 || st.ProposalsFailed != failedBefore+1 {
		t.Errorf("%d failed reads and %d failed proposals are counted, want one each", st.ReadsFailed, st.ProposalsFailed)
	}
	for _, s := range c.members {
		s.cut = false
	}
	c.leader()
	c.run(20 * time.Second)
	if got := s.member.machine.Revision(); got != revision {
		t.Errorf("revision %d, want %d: what was said not to have been proposed was applied", got, revision)
	}
}

// A request that was sent to a leader may be applied one day, whatever became of that leader.
func TestLeaderless_WhatWasSentMayBeApplied(t *testing.T) {
	c := newCluster(t, 3, nil)
	old := c.elect(1)
	s := c.testMember(2)
	forwarded := s.propose(put("a", 0))
	own := old.propose(put("b", 0))
	for _, s := range c.members {
		s.cut = true
	}
	c.until("both are answered", func() bool { return forwarded.come() && own.come() })
	for _, o := range []*outcome[core.Applied]{forwarded, own} {
		if o.err == nil || request.CertainlyNotApplied(o.err) || !errors.Is(o.err, rpctypes.ErrGRPCTimeoutDueToLeaderFail) {
			t.Errorf("%v", o.err)
		}
	}
	for _, s := range c.members {
		s.cut = false
	}
	c.leader()
}

// Who requires a leader waits for one until an election timeout has passed since the last one was
// lost, and is refused at once from then on.
func TestLeaderless_AwaitLeader(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1)
	s := c.testMember(2)
	await := func() *outcome[struct{}] {
		o := &outcome[struct{}]{}
		s.turn(func() { s.member.AwaitLeader(func(err error) { o.is(c)(struct{}{}, err) }) })
		return o
	}
	if o := await(); !o.come() || o.err != nil {
		t.Errorf("with a leader: %v, %v", o.come(), o.err)
	}
	s.turn(func() { s.member.Gone(1) })
	came := await()
	if came.come() || !s.member.Status().ExpectsLeader {
		t.Error("the leader is gone, and nobody waits for the next one")
	}
	c.until("there is a leader again", came.come)
	if came.err != nil || s.member.Status().Leader == 0 {
		t.Errorf("there is a leader: %v", came.err)
	}
	for _, s := range c.members {
		s.cut = true
	}
	c.until("member 2 knows no leader", func() bool { return s.member.env.Leader() == 0 })
	lost, refused := c.now(), await()
	c.until("the wait ends", refused.come)
	timeout, tick := s.member.env.ElectionTimeout(), s.member.env.Config().TickInterval
	if took := (c.now() - lost); !errors.Is(refused.err, rpctypes.ErrGRPCNoLeader) || took < timeout-tick || took > timeout+tick {
		t.Errorf("without a leader: %v after %v, want it after %v", refused.err, took, timeout)
	}
	if o := await(); !o.come() || !errors.Is(o.err, rpctypes.ErrGRPCNoLeader) || s.member.Status().ExpectsLeader {
		t.Errorf("much later: %v, %v", o.come(), o.err)
	}
	waits := &outcome[struct{}]{}
	for _, s := range c.members {
		s.cut = false
	}
	c.leader()
	s.turn(func() { s.member.AwaitLeader(func(err error) { waits.is(c)(struct{}{}, err) }) })
	if !waits.come() || waits.err != nil {
		t.Errorf("with a leader again: %v", waits.err)
	}
}

// A leader that was held up notes that its heartbeats left late.
func TestHeartbeats_LateOnesAreCounted(t *testing.T) {
	c := newCluster(t, 3, nil)
	s := c.elect(1)
	c.run(time.Second)
	if n := s.member.Status().LateHeartbeats; n != 0 {
		t.Errorf("%d late heartbeats of a leader that nothing held up", n)
	}
	s.host.Pause()
	c.run(5 * s.member.env.Config().TickInterval)
	s.host.Resume()
	c.run(time.Second)
	if n := s.member.Status().LateHeartbeats; n != 1 {
		t.Errorf("%d late heartbeats, want 1", n)
	}
}
