package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// All clusters here have a format version without read sets.

// Member 3 stands still while the others change the members and go on. Raft must not get ahead of
// its state meanwhile.
func TestStall_EndsWhenTheValueComes(t *testing.T) {
	mark.Named("a member pauses because an entry without a read set depends on a damaged value").Expect(t)
	c, l := withColdValue(t, 3, format.Authors)
	f := c.testMember(3)
	spoilCold(f)
	c.lose = func(_, to port.MemberID, p []byte) bool { return to == 3 && wire.Kind(p) == wire.KindValue }
	l.apply(putIf(pb.Compare_EQUAL))
	c.until("3 stands still", f.member.pause.Active)
	before := f.member.raft.BasicStatus()
	l.changed(logentry.AddLearner, 4)
	l.fill(50)
	c.run(20 * time.Second)
	if now := f.member.raft.BasicStatus(); now.GetCommit() != before.GetCommit() || now.RaftState != before.RaftState || f.holds("won") {
		t.Fatalf("raft was at %v, and is at %v", before, now)
	}
	c.lose = nil
	c.until("3 is level", level(l, f))
	if !f.holds("won") || !slices.Equal(f.member.env.RaftConfState().GetLearners(), []uint64{4}) {
		t.Errorf("won: %v; raft's configuration: %v", f.holds("won"), f.member.env.RaftConfState())
	}
}

// The transaction was acknowledged. No member can tell what it did when they all start again.
func TestStall_NobodyGuesses(t *testing.T) {
	for _, members := range []int{1, 3} {
		c, l := withColdValue(t, members, format.Authors)
		l.apply(put("before", 0))
		l.apply(putIf(pb.Compare_EQUAL))
		l.apply(put("later", 0))
		c.run(time.Second)
		spoilCold(c.members...)
		for _, s := range c.members {
			s.kill()
		}
		for _, s := range c.members {
			s.open()
		}
		c.run(time.Minute)
		ended := 0
		for _, s := range c.members {
			if s.member.machine.Published().Revision() > 3 {
				t.Errorf("member %v serves revision %d", s.id, s.member.machine.Published().Revision())
			}
			if errors.Is(s.failed, integrity.ErrUndecided) && strings.Contains(s.failed.Error(), "--to-revision 3 ") {
				ended++
			} else {
				t.Logf("member %v has ended with %v", s.id, s.failed)
			}
		}
		if ended != members {
			t.Errorf("%d of %d members say how to go on", ended, members)
		}
	}
}

// The value is lost, but the branch that would need it is not taken.
func TestStall_AValueThatIsNotNeededMayBeLost(t *testing.T) {
	c, s := withColdValue(t, 1, format.Authors)
	r := putIf(pb.Compare_EQUAL)
	r.Txn.Compare = append(r.Txn.Compare, &pb.Compare{Key: []byte("cold"), Target: pb.Compare_VERSION})
	s.apply(r)
	spoilCold(s)
	s.reopened()
	c.leader().apply(put("later", 0))
}

// A member can't catch up by itself if the others have removed the value meanwhile: it ends, so that
// it is given their state.
func TestStall_EndsWhereOthersHaveRemovedTheValue(t *testing.T) {
	for _, oneLeaves := range []bool{false, true} {
		c, l := withColdValue(t, 3, format.Authors)
		s := c.testMember(2)
		spoilCold(s)
		s.cut = true
		l.apply(keepValue("cold"))
		l.apply(putValue("cold", "again"))
		l.apply(compact(l.member.machine.Revision(), false))
		if c.run(time.Second); oneLeaves {
			l.changed(logentry.Remove, 3)
			c.testMember(3).kill()
		}
		s.cut = false
		c.until("the member has ended", func() bool { return s.failed != nil })
		if !errors.Is(s.failed, integrity.ErrDiffers) {
			t.Errorf("it ends with %v", s.failed)
		}
	}
}

// A paused member applies no removal, so it searches its log for the peers that will never respond.
func TestStall_TheLogShowsARepairAsARemoval(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	c.testMember(3).wipe()
	replace := logentry.MemberChange{Kind: logentry.Replace}
	replace.Member = logentry.MemberInfo{ID: 4, PeerURLs: c.peer(3).PeerURLs, Replaces: 3}
	l.turn(func() { l.member.ChangeMembers(membership.Change{MemberChange: replace}, func(core.Applied, error) {}) })
	c.until("it is replaced", func() bool { return l.member.machine.Removed(3) })
	log := l.member.log
	if !log.Removes(3, log.LastIndex()) || log.Removes(4, log.LastIndex()) {
		t.Error("the log does not show the removal of member 3 alone")
	}
}

// A leader stands still, and raft counts the change before that entry as not applied. It would write
// an empty entry for each try of the next one.
func TestStall_AChangeWaitsForRaft(t *testing.T) {
	c, l := withColdValue(t, 3, format.Authors)
	spoilCold(l)
	c.lose = func(_, _ port.MemberID, p []byte) bool { return wire.Kind(p) == wire.KindValue }
	log := l.hang(&l.member.ports.WALLane)
	l.propose(put("a", 0))
	l.change(logentry.AddLearner, 4)
	c.testMember(2).propose(keepValue("cold"))
	l.change(logentry.Remove, 4)
	c.run(20 * hop)
	before := l.member.log.LastIndex()
	log.release()
	c.until("the leader stands still", l.member.pause.Active)
	c.run(3 * tick)
	c.lose = nil
	c.until("it goes on", func() bool { return !l.member.pause.Active() })
	c.run(hop)
	if grown := l.member.log.LastIndex() - before; grown > 2 {
		t.Errorf("the log has grown by %d entries", grown)
	}
}

// Member 3 lacks the value as it has not come to its revision, and no leader brings it there.
func TestStall_AMemberThatIsBehindHasNotGoneOn(t *testing.T) {
	c, l := withColdValue(t, 3, format.Authors)
	behind := c.testMember(3)
	behind.kill()
	l.apply(putValue("cold", incompressible(7, 600)))
	c.run(time.Second)
	for _, s := range c.members[:2] {
		s.turn(s.member.storage.RenewSnapshot)
	}
	c.run(time.Second)
	l.apply(keepValue("cold"))
	l.apply(put("later", 0))
	c.run(time.Second)
	for _, s := range c.members[:2] {
		for _, n := range s.member.machine.Files() {
			s.spoil(n)
		}
		s.kill()
	}
	for _, s := range c.members {
		s.open()
	}
	c.run(time.Minute)
	for _, s := range c.members[:2] {
		if !errors.Is(s.failed, integrity.ErrUndecided) ||
			errors.Is(s.failed, integrity.ErrDiffers) {
			t.Errorf("member %v has ended with %v", s.id, s.failed)
		}
	}
}

// The only member that may have the value is down. The others can't remove it while they stand still.
func TestStall_EndsWhereAMemberStaysSilent(t *testing.T) {
	c, l := withColdValue(t, 3, format.Authors)
	l.apply(putIf(pb.Compare_EQUAL))
	c.run(time.Second)
	c.testMember(3).kill()
	spoilCold(c.members[:2]...)
	for _, s := range c.members[:2] {
		s.reopened()
	}
	c.run(2 * integrity.MaxPauseTicks * tick)
	for _, s := range c.members[:2] {
		if !errors.Is(s.failed, integrity.ErrUndecided) || !strings.Contains(s.failed.Error(), "[3] did not respond") {
			t.Fatalf("member %v has ended with %v", s.id, s.failed)
		}
	}
	c.testMember(3).open()
	for _, s := range c.members[:2] {
		s.reopened()
	}
	c.leader().apply(put("later", 0))
	c.until("all have applied it", func() bool { return c.testMember(1).holds("won") && c.testMember(2).holds("won") })
}

// The first keys of a range fail a compare, and the request before it in the batch deletes them.
func TestStall_DamageIsFoundBehindWhatTheBatchDeletes(t *testing.T) {
	c, l := withColdValue(t, 3, format.Authors)
	for i := range 8 {
		l.apply(put(fmt.Sprint("a", i), 0))
	}
	c.run(time.Second)
	f := c.testMember(3)
	spoilCold(f)
	reading := l.hang(&l.member.ports.ValueLane)
	o := l.propose(rangeIf("a", "d", pb.Compare_EQUAL, longValue))
	job := reading.jobs[0]
	l.turn(func() {
		failing := &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("b")}
		l.member.Propose(core.Priority{}, &pb.InternalRaftRequest{DeleteRange: failing}, func(core.Applied, error) {})
		job[0]()
		job[1]()
		l.member.env.EndTurn(func() {}) // as when both wait for room, or for a leader
	})
	c.until("answered", o.come)
	c.run(10 * time.Second)
	if o.err != nil || f.failed != nil || !f.holds("won") {
		t.Errorf("error %v; member 3 has ended with %v", o.err, f.failed)
	}
}

// With one follower down, the leader's own WAL write completes a quorum during the pause. The
// next write begins before raft has handed over the new commit index.
func TestStall_OwnWriteAdvancesTheCommitIndex(t *testing.T) {
	c, l := withColdValue(t, 3, format.Authors)
	c.testMember(3).kill()
	spoilCold(l)
	c.lose = func(_, _ port.MemberID, p []byte) bool { return isRaft(p, raftpb.MsgAppResp) }
	kept := c.testMember(2).propose(keepValue("cold"))
	c.run(20 * hop)
	log := l.hang(&l.member.ports.WALLane)
	c.lose = nil
	first := l.propose(put("under way", 0))
	second := l.propose(put("queued", 0))
	c.until("the leader stands still", l.member.pause.Active)
	before := l.member.machine.Revision()
	log.release()
	c.run(time.Second)
	if err := errors.Join(kept.err, first.err, second.err); err != nil {
		t.Fatal(err)
	}
	for _, s := range c.members[:2] {
		if got := s.member.machine.Revision(); got != before+3 {
			t.Errorf("member %d has revision %d, want %d", s.id, got, before+3)
		}
	}
}

// A lease's deadline passes during its leader's pause, after a follower forwarded a renewal.
func TestStall_AForwardedRenewalHoldsItsLease(t *testing.T) {
	c, l := withColdValue(t, 3, format.Authors)
	l.apply(grant(7, 3))
	c.run(3*time.Second - 4*tick)
	spoilCold(l)
	c.lose = func(_, _ port.MemberID, p []byte) bool { return wire.Kind(p) == wire.KindValue }
	f := c.testMember(2)
	f.propose(putIf(pb.Compare_EQUAL))
	c.until("the leader stands still", l.member.pause.Active)
	o := f.renew(7)
	c.run(5 * tick)
	if o.come() || !l.member.pause.Active() {
		t.Fatalf("answered: %v; pause: %v", o.come(), l.member.pause.Active())
	}
	c.lose = nil
	c.run(2 * time.Second)
	if o.value != 3 || !f.has(7) {
		t.Errorf("TTL %d, error %v; the lease exists: %v", o.value, o.err, f.has(7))
	}
}
