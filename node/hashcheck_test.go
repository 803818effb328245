package node

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// compared is a cluster whose members compare their states each second, and whose format version lets them.
func compared(t *testing.T, n int) *cluster {
	t.Helper()
	c := newCluster(t, n, func(c *core.Config) { c.CompareInterval = time.Second })
	c.leader().apply(put("before", 0))
	c.until("the format version is the newest", func() bool {
		return !slices.ContainsFunc(c.members, func(s *testMember) bool { return s.member.machine.Format() != format.Newest })
	})
	return c
}

// mishear has a follower take the value of a put for another one, after all checksums were looked at: a fault of its memory.
func (c *cluster) mishear(followers ...port.MemberID) {
	c.lose = func(_, to port.MemberID, payload []byte) bool {
		if at := bytes.Index(payload, []byte("misheard")); at >= 0 && wire.Kind(payload) == wire.KindRaft && slices.Contains(followers, to) {
			payload[at] = 'M'
		}
		return false
	}
}

func (s *testMember) corrupt() []uint64 { return s.member.machine.CorruptMembers() }

// ended says whether these members have ended, as their state differs, and no others.
func (c *cluster) ended(ids ...port.MemberID) bool {
	for _, s := range c.members {
		if slices.Contains(ids, s.id) != (s.failed != nil) || s.failed != nil && !errors.Is(s.failed, integrity.ErrDiffers) {
			return false
		}
	}
	return true
}

func TestComparison_NamesTheMinority(t *testing.T) {
	for _, test := range []struct {
		members int
		wrong   []port.MemberID
	}{{3, []port.MemberID{2}}, {3, []port.MemberID{1}}, {5, []port.MemberID{3, 5}}} {
		t.Run(fmt.Sprint(test.members, " members, wrong ", test.wrong), func(t *testing.T) {
			c := compared(t, test.members)
			l := c.elect(test.wrong[0]%3 + 1) // another one
			c.run(5 * time.Second)
			if !c.ended() {
				t.Fatal("a member has ended before anything is wrong")
			}
			c.mishear(test.wrong...)
			l.apply(put("misheard", 0))
			if test.wrong[0] == 1 {
				c.elect(1) // who is wrong leads now
			}
			c.until("all who are wrong have ended", func() bool { return c.ended(test.wrong...) })
			l = c.leader()
			l.apply(put("after", 0))
			var named []uint64
			for _, id := range test.wrong {
				named = append(named, uint64(id))
			}
			if got := l.corrupt(); !slices.Equal(got, named) {
				t.Errorf("the alarm names %v, want %v", got, named)
			}
			c.run(30 * time.Second)
			if !c.ended(test.wrong...) {
				t.Error("others have ended, too")
			}
		})
	}
}

// Two members can't know which of them is right: then neither changes anything, until somebody has decided.
func TestComparison_WithoutAMajorityTheClusterRefusesChanges(t *testing.T) {
	mark.Named("the members' state hashes differ, and none has a majority").Expect(t)
	c := compared(t, 2)
	l := c.elect(1)
	c.mishear(2)
	l.apply(put("misheard", 0))
	c.until("the alarm is up for all", func() bool { return slices.Equal(l.corrupt(), []uint64{0}) })
	o := l.propose(put("refused", 0))
	c.until("there is an answer", o.come)
	if o.err == nil {
		t.Error("a put is taken")
	}
	if !c.ended() {
		t.Error("a member has ended, though nobody knows which one is wrong")
	}
}

// A member that lags answers when it comes to the entry in question.
func TestComparison_FindsAMemberThatLags(t *testing.T) {
	c := compared(t, 3)
	l, s := c.elect(1), c.testMember(3)
	c.mishear(3)
	s.host.Pause()
	l.apply(put("misheard", 0))
	for i := range 2 * integrity.HashRingSize {
		l.apply(put(fmt.Sprint("k", i%10), 0))
	}
	s.host.Resume()
	c.until("the member that was away has ended", func() bool { return c.ended(3) })
}

// The alarm for a member ends when that one was removed for good.
func TestComparison_TheAlarmEndsWithTheMember(t *testing.T) {
	mark.Named("the CORRUPT alarm of a removed member is cleared").Expect(t)
	c := compared(t, 3)
	l := c.elect(1)
	l.apply(&pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 3, Alarm: pb.AlarmType_CORRUPT}})
	c.run(5 * time.Second)
	if !slices.Equal(l.corrupt(), []uint64{3}) || !c.testMember(3).member.Status().Corrupt || l.member.Status().Corrupt {
		t.Fatalf("the alarm names %v", l.corrupt())
	}
	l.change(logentry.Remove, 3)
	c.until("no alarm is up", func() bool { return len(l.corrupt()) == 0 })
}

// At rest nothing is said, as nothing can have changed.
func TestComparison_IsSilentAtRest(t *testing.T) {
	c := compared(t, 3)
	c.run(10 * time.Second)
	c.lose = func(_, _ port.MemberID, payload []byte) bool {
		if wire.Kind(payload) == wire.KindHash {
			t.Error("a member asks, or answers")
		}
		return false
	}
	c.run(10 * time.Second)
}

// An older version of a key that differs is not in the state hash any more. The hash of the next compaction has it.
func TestComparison_OfTheHistory(t *testing.T) {
	for _, wrong := range []port.MemberID{1, 3} {
		c := compared(t, 3)
		for _, s := range c.members {
			s.member.env.Config().CompareInterval, s.member.env.Config().CompareHistory = time.Hour, time.Second
		}
		l := c.elect(2)
		c.run(2 * time.Second)
		c.mishear(wrong)
		l.apply(putValue("k", "misheard"))
		if wrong == 1 {
			c.elect(1)
			l = c.leader()
		}
		l.apply(putValue("k", "newer"))
		at := l.member.machine.Revision()
		l.apply(put("newest", 0))
		c.run(5 * time.Second)
		if !c.ended() {
			t.Fatal("it is found without a compaction, so this tests nothing")
		}
		l.apply(compact(at, false))
		c.until("the member whose history differs has ended", func() bool { return c.ended(wrong) })
	}
}

// A leader that differs halts once its alarm is answered. Another halt answers that alarm too.
func TestComparison_ALeaderThatDiffersHaltsOnce(t *testing.T) {
	c := compared(t, 3)
	c.mishear(1)
	c.elect(2).apply(put("misheard", 0))
	l := c.elect(1)
	c.until("it proposes the alarm", func() bool { return l.member.Status().PendingProposals > 0 })
	l.turn(func() { l.member.ReportedRemoved(2) })
	if !errors.Is(l.failed, membership.ErrRemoved) ||
		!errors.Is(l.member.Status().Failed, membership.ErrRemoved) {
		t.Errorf("the member halted again, with %v", l.failed)
	}
}
