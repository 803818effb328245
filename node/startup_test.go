package node

import (
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// join has the member join, and returns how often it says that it has.
func (s *testMember) join() *int {
	times := new(int)
	s.member.env.Config().Name, s.member.env.Config().ClientURLs = "moved", []string{"http://elsewhere"}
	s.member.ports.Joined = func() { *times++ }
	return times
}

func TestJoining_IsTriedUntilThereIsAQuorum(t *testing.T) {
	c := newCluster(t, 3, nil)
	s := c.testMember(1)
	s.cut = true
	joined := s.join()
	if c.run(20 * time.Second); *joined != 0 {
		t.Fatal("a member that is cut off has joined")
	}
	s.cut = false
	c.until("it has joined", func() bool { return *joined > 0 })
	v := s.member.machine.Published()
	if m, _ := v.Member(1); m.Name != "moved" || len(m.ClientURLs) != 1 || v.ClusterVersion() == "" {
		t.Errorf("it has joined as %+v, with the cluster version %q", m, v.ClusterVersion())
	}
	if c.run(time.Second); *joined != 1 {
		t.Errorf("it has joined %d times", *joined)
	}
}

func TestJoining_ALearnerClaimsItsVoteUntilItHasIt(t *testing.T) {
	mark.Named("a repaired member's request for its own promotion fails").Expect(t)
	c := newCluster(t, 3, nil)
	l := c.leader().raised()
	learner := l.addLearner()
	joined := learner.join()
	if c.run(5 * time.Second); *joined == 0 || len(l.voters()) != 3 {
		t.Fatalf("joined %d times, and the voters are %v", *joined, l.voters())
	}
	serves := false
	learner.member.env.Config().ClaimVote, learner.member.ports.Serves = true, func() bool { return serves }
	if c.run(5 * time.Second); len(l.voters()) != 3 {
		t.Fatal("it votes, and may yet fail the check of its keys")
	}
	learner.cut, serves = true, true
	c.run(10 * time.Second)
	learner.cut = false
	c.until("it votes", func() bool { return slices.Contains(l.voters(), uint64(learner.id)) })
	c.run(time.Second)
	last := l.changed(logentry.AddLearner, 9).Index
	if c.run(5 * time.Second); l.member.Status().Applied != last {
		t.Error("it goes on asking")
	}
}

func TestJoining_DoesNotWarnDuringASnapshotTransfer(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) {
		keepLittle(c)
		c.ChunkBytes = 64
	})
	l, f := c.elect(1), c.testMember(3)
	f.cut = true
	l.outpace()
	f.stall(time.Second)
	f.cut = false
	installing := f.member.storage.Transfers().Installing
	c.until("the transfer begins", installing)
	joined := f.join()
	c.run(30 * time.Second)
	warnings := f.lines[port.Warn]
	if !installing() || slices.Contains(warnings, "failed to publish local member to cluster") {
		t.Errorf("installing: %t, warnings: %q", installing(), warnings)
	}
	f.stall(0)
	c.until("it has joined", func() bool { return *joined > 0 })
}

// Once a new voter is ready, the cluster must survive the loss of another member. A restart that
// forgot the activation would leave the new voter a learner, and the other one without a quorum.
func TestJoining_ANewVoterDoesNotForgetItsActivation(t *testing.T) {
	c := newCluster(t, 2, nil)
	l, old := c.elect(1).raised(), c.testMember(2)
	l.changed(logentry.AddVoter, 3)
	added := c.addMember()
	added.open()
	old.slowWAL(30 * time.Millisecond) // so the commit follows the new voter's write of the entry
	joined := added.join()
	c.until("it has joined", func() bool { return *joined > 0 })
	l.kill()
	for _, s := range []*testMember{old, added} {
		s.kill()
		s.open()
	}
	c.leader().apply(put("k", 0))
}
