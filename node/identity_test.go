package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// fillKeys writes the keys "0" to "9" and waits until all running members have them.
func (s *testMember) fillKeys() {
	for i := range 10 {
		s.apply(put(fmt.Sprint(i), 0))
	}
	s.c.run(time.Second)
}

// Two members lose their disks, and begin another history while the third is down.
func TestHistory_ASecondBootstrapLeavesTheSurvivorAlone(t *testing.T) {
	for name, upgraded := range map[string]bool{"new cluster": false, "upgraded cluster": true} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, func(c *core.Config) {
				c.CompareInterval = time.Second
				if upgraded {
					format12(c)
				}
			})
			survivor := c.elect(1)
			survivor.fillKeys()
			c.config.KnownFormat = 0
			for _, s := range c.members {
				s.kill()
				s.open()
			}
			c.leader().raised().fillKeys()
			hash := survivor.member.machine.Published().DataHash()

			survivor.kill()
			for _, s := range c.members[1:] {
				s.wipe()
			}
			c.bootstrapWith(c.members[1:]...)
			for range 50 { // a longer log than the survivor's
				c.leader().apply(put("new", 0))
			}
			survivor.open()
			c.run(time.Minute)

			if survivor.failed != nil || survivor.member.machine.Published().DataHash() != hash {
				t.Fatalf("the survivor's data has changed, or it has failed: %v", survivor.failed)
			}
			if got := survivor.member.Status().ForeignPeers; len(got) == 0 ||
				!survivor.saysApart() {
				t.Errorf("the survivor reports the foreign peers %v", got)
			}
			for _, s := range c.members[1:] {
				foreign := s.member.Status().ForeignPeers
				if s.holds("9") || len(s.member.machine.CorruptMembers()) > 0 ||
					!slices.Equal(foreign, []port.MemberID{1}) {
					t.Errorf("member %v mixes with the survivor, or reports %v", s.id, foreign)
				}
			}
		})
	}
}

// A voter is added, an old member fails, and only then the new one starts.
func TestAdmission_AVoterCountsOnlyOnceItHasStarted(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	added := c.addMember()
	l.changed(logentry.AddVoter, added.id)
	if m, _ := l.member.machine.Member(uint64(added.id)); m.Learner || m.Votes() {
		t.Fatalf("the new member is %+v", m)
	}
	l.kill()
	c.leader().fillKeys()
	added.open()
	added.counts()
	if !added.holds("9") || added.member.Status().Learner {
		t.Errorf("it counts without the data, or as a learner: %+v", added.member.Status())
	}
}

// Of the voters that would remain, only one runs. The pending one could never be activated.
func TestAdmission_APendingVoterDoesNotMakeUpForARemovedOne(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	added := c.addMember()
	l.changed(logentry.AddVoter, added.id)
	c.testMember(3).cut = true
	added.open()
	c.until("it is connected", func() bool { return l.ConnectedFor(added.id) > 0 })
	removal := logentry.MemberChange{Kind: logentry.Remove}
	removal.Member.ID = 2
	o := &outcome[core.Applied]{}
	l.turn(func() { l.member.ChangeMembers(membership.Change{MemberChange: removal, Strict: true}, o.is(c)) })
	if c.until("the removal is answered", o.come); o.err != rpctypes.ErrGRPCUnhealthy {
		t.Errorf("error %v", o.err)
	}
}

func TestAdmission_ALateFounderCountsOnceItHasStarted(t *testing.T) {
	c := newSeats(t, 5, nil)
	c.bootstrapWith(c.members[:3]...)
	l := c.elect(1)
	l.changed(logentry.Remove, 3)
	l.fillKeys()
	for _, s := range c.members[3:] {
		s.open()
		s.counts()
	}
	l.kill()
	c.leader().apply(put("without the first", 0))
}

// No peer has heard from the member or seen a request of it, yet each knows its disk.
func TestAdmission_AWipedMemberIsRefusedByAnyPeer(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	laggard, wiped := c.testMember(2), c.testMember(3)
	laggard.cut = true
	l.fillKeys()
	l.kill()
	laggard.kill()
	wiped.wipe()
	laggard.cut = false
	laggard.open()
	wiped.open()
	c.until("the wiped member exits", func() bool { return wiped.failed != nil })
	if !errors.Is(wiped.failed, membership.ErrBootstrapped) {
		t.Errorf("it exits with %v", wiped.failed)
	}
}

func TestAdmission_SurvivesARestartOfTheNewMember(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	added := c.addMember()
	l.changed(logentry.AddVoter, added.id)
	c.lose = func(_, to port.MemberID, _ []byte) bool { return to == added.id }
	added.open()
	c.until("its disk is admitted", func() bool {
		m, _ := l.member.machine.Member(uint64(added.id))
		return m.Disk != 0
	})
	added.kill()
	added.opened = false
	c.lose = nil
	added.open()
	added.counts()
}

// Each message is lost with probability one half, and members restart, so that proposals compete.
// That takes restored members, as empty ones all propose the same founders.
func TestBootstrap_CompetingProposalsEndInOneHistory(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	mark.Named("an uninitialized member votes for a higher bootstrap proposal").Expect(t)
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		c := newSeats(t, 3+int(seed%3), nil)
		for _, s := range c.members {
			if seed < 40 {
				s.restore("backup")
			}
			s.open()
		}
		for range 12 {
			var blocked [6][6]bool
			for from := range blocked {
				for to := range blocked {
					blocked[from][to] = random.IntN(2) == 0
				}
			}
			c.lose = func(from, to port.MemberID, _ []byte) bool { return blocked[from][to] }
			c.run(time.Duration(random.IntN(1500)) * time.Millisecond)
			s := c.members[random.IntN(len(c.members))]
			s.kill()
			s.open()
		}
		c.lose = nil
		l := c.leader()
		for _, s := range c.members {
			s.counts()
			if got, want := s.member.Status().HistoryID, l.member.Status().HistoryID; got != want {
				t.Fatalf("seed %d: member %v has history %x, the leader %x", seed, s.id, got, want)
			}
		}
	}
}

// One initial member runs an older build, so the cluster must be one that it can take part in.
func TestBootstrap_WithAnOlderBuild(t *testing.T) {
	c := newSeats(t, 3, nil)
	c.testMember(3).known = format.Newest - 1
	for _, s := range c.members {
		s.open()
	}
	c.elect(3).fillKeys()
	for _, s := range c.members {
		st := s.member.Status()
		if !s.holds("9") || st.HistoryID == 0 || st.Format != format.Newest-1 {
			t.Errorf("member %v has history %x and format %d", s.id, st.HistoryID, st.Format)
		}
	}
}

// The same backup is restored a second time on two members, while the third goes on.
func TestHistory_EachRestoreIsAnotherHistory(t *testing.T) {
	c := newSeats(t, 3, nil)
	for _, s := range c.members {
		s.restore("backup")
		s.open()
	}
	c.leader().putK("later")
	c.run(time.Second)
	for _, s := range c.members[:2] {
		s.restore("backup")
		s.open()
		c.run(5 * time.Second)
	}
	c.run(time.Minute)
	third := c.testMember(3)
	if third.failed != nil || third.tellK() != "later, version 2" {
		t.Fatalf("the third has %q, and has failed with %v", third.tellK(), third.failed)
	}
	third.restore("backup")
	third.open()
	third.counts()
	for _, s := range c.members {
		if s.failed != nil || s.tellK() != "backup, version 1" {
			t.Errorf("member %v has %q, and has failed with %v", s.id, s.tellK(), s.failed)
		}
	}
}

// Before the first election, such a snapshot differs from the restored one only by its term.
func TestHistory_AFounderThatSnapshotsAtOnceDoesNotFoundAgain(t *testing.T) {
	c := newSeats(t, 3, func(c *core.Config) { c.SnapshotEntries = 1 })
	c.lose = func(_, _ port.MemberID, p []byte) bool { return wire.Kind(p) == wire.KindRaft }
	for _, s := range c.members {
		s.restore("backup")
		s.open()
	}
	c.run(5 * time.Second)
	s := c.testMember(1)
	founded := s.member.Progress().Last
	s.kill()
	s.open()
	c.run(5 * time.Second)
	if last := s.member.Progress().Last; last != founded {
		t.Errorf("the log ended at %d after the bootstrap, and ends at %d now", founded, last)
	}
}

func TestRepair_IsOneChangeThatTheStateRemembers(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	c.testMember(3).wipe()
	successor := c.addMember()
	replace := func(old, id port.MemberID) error {
		o := &outcome[core.Applied]{}
		member := logentry.MemberInfo{
			ID: uint64(id), PeerURLs: c.peer(old).PeerURLs, Replaces: uint64(old),
		}
		change := logentry.MemberChange{Kind: logentry.Replace, Member: member}
		l.turn(func() { l.member.ChangeMembers(membership.Change{MemberChange: change}, o.is(c)) })
		c.until("the repair is answered", o.come)
		return o.err
	}
	err := errors.Join(replace(3, successor.id), replace(3, 99))
	members := l.member.machine.Members()
	if err != nil || len(members) != 3 || !members[2].Pending || members[2].Replaces != 3 {
		t.Fatalf("after two requests the members are %+v: %v", members, err)
	}
	l.changed(logentry.Remove, successor.id)
	if err := replace(3, 99); !errors.Is(err, rpctypes.ErrGRPCMemberNotFound) {
		t.Errorf("after the operator's removal, the repair is answered %v", err)
	}
}

// Clients see a voter, so they get etcd's answer for one. Tools retry "not in sync" forever.
func TestPromote_APendingVoterIsNoLearner(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	added := c.addMember()
	l.changed(logentry.AddVoter, added.id)
	for _, at := range c.members[:2] {
		o := at.change(logentry.Promote, added.id)
		c.until("the promotion is answered", o.come)
		if !errors.Is(o.err, rpctypes.ErrGRPCMemberNotLearner) {
			t.Errorf("at member %v: error %v", at.id, o.err)
		}
	}
}
