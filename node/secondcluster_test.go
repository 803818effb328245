package node

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/logentry"
)

// grownCluster returns three voters, of which the first has bootstrapped alone and follows.
func grownCluster(t *testing.T) (c *cluster, first *testMember) {
	c = newCluster(t, 1, func(c *core.Config) { c.BootstrapDelay = time.Second })
	first = c.elect(1)
	for range 2 {
		added := c.addMember()
		first.changed(logentry.AddVoter, added.id)
		added.open()
		added.counts()
	}
	c.elect(2).fillKeys()
	return c, first
}

func TestBootstrap_AWipedFirstMemberIsRefused(t *testing.T) {
	c, first := grownCluster(t)
	first.wipe()
	first.open()
	c.run(5 * time.Second)
	if !errors.Is(first.failed, membership.ErrBootstrapped) || first.member.log.LastIndex() > 0 {
		t.Errorf("it has %d entries, and the error %v", first.member.log.LastIndex(), first.failed)
	}
}

func TestBootstrap_OnlyTheFirstStartListens(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) { c.BootstrapDelay = time.Second })
	s := c.leader()
	s.kill()
	s.open()
	c.run(3 * tick)
	if !s.leads() {
		t.Error("the restarted member waits")
	}
}

func TestHistory_ALoneMemberYieldsOnlyToALeader(t *testing.T) {
	c, first := grownCluster(t)
	for _, s := range c.members {
		s.kill()
	}
	first.wipe()
	first.open()
	c.leader().apply(put("second", 0))
	c.testMember(2).open()
	c.run(time.Minute)
	if first.failed != nil {
		t.Fatalf("one returning member stops it: %v", first.failed)
	}
	c.testMember(3).open()
	c.until("it exits", func() bool { return first.failed != nil })
	if !errors.Is(first.failed, core.ErrStaleData) || !first.holds("second") {
		t.Errorf("it exits with %v, or lacks its data", first.failed)
	}
}

func TestHistory_AMemberWithASecondVoterDoesNotYield(t *testing.T) {
	c, first := grownCluster(t)
	old := c.members[1:]
	for _, s := range old {
		s.kill()
	}
	first.wipe()
	first.open()
	added := c.addMember()
	c.leader().changed(logentry.AddVoter, added.id)
	added.open()
	added.counts()
	for _, s := range old {
		s.open()
	}
	c.run(10 * time.Second)
	first.kill()
	first.open()
	c.run(10 * time.Second)
	if first.failed != nil || len(first.member.Status().ForeignPeers) == 0 {
		t.Errorf("error %v, foreign peers %v", first.failed, first.member.Status().ForeignPeers)
	}
}

// timesLogged counts the warnings and errors that contain all parts.
func (s *testMember) timesLogged(parts ...string) (n int) {
	for _, line := range slices.Concat(s.lines[port.Warn], s.lines[port.Error]) {
		if !slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(line, p) }) {
			n++
		}
	}
	return n
}

// Remove 3, add 4, 2 dies, 4 starts: two of the three listed voters run.
func TestAdmission_WaitingMembersRepeatTheWayOut(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.QuorumAdvice = "more advice" })
	l := c.elect(1)
	c.testMember(3).kill()
	l.changed(logentry.Remove, 3)
	added := c.addMember()
	l.changed(logentry.AddVoter, added.id)
	c.testMember(2).kill()
	added.open()
	c.run(time.Hour / 4)
	for _, s := range []*testMember{l, added} {
		n := s.timesLogged("does not count", "reconnect 2 (http://2)", "#recover-from-quorum-loss")
		if n < 15 {
			t.Errorf("member %v logs the way out %d times: %q", s.id, n, s.lines[port.Warn])
		}
	}
	if l.timesLogged("more advice") < 15 {
		t.Error("Config.QuorumAdvice is not repeated")
	}
	c.testMember(2).open()
	added.counts()
}

func TestBootstrap_AJoinerThatNoPeerListsSaysSo(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1)
	joiner := c.addMember()
	joiner.open()
	c.run(10 * time.Second)
	if joiner.timesLogged("add the member again") == 0 {
		t.Errorf("it logs %q", joiner.lines[port.Warn])
	}
}

func TestLineage_ItsLossIsDamage(t *testing.T) {
	for _, snapshotEntries := range []uint64{0, 5} {
		c := newCluster(t, 3, func(c *core.Config) { c.SnapshotEntries = snapshotEntries })
		s := c.elect(1)
		s.fillKeys()
		s.kill()
		if err := s.disk.Remove(identity.Name); err != nil {
			t.Fatal(err)
		}
		if err := s.tryOpen(); !errors.Is(err, wal.ErrCorrupt) {
			t.Errorf("a snapshot every %d entries: the start ends with %v", snapshotEntries, err)
		}
	}
}
