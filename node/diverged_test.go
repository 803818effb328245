package node

import (
	"errors"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/world"
)

// divergedCluster puts members 1 and 2 back from copies, while 3 has committed more. It returns 3,
// and the copy of its disk from the same moment. Member 3 starts late, when their log is the longer
// one, or else early, with entries of the term that they elect again.
func divergedCluster(t *testing.T, late bool) (c *cluster, ahead *testMember, itsCopy *world.Disk) {
	c = newCluster(t, 3, nil)
	ahead = c.elect(3)
	ahead.fillKeys()
	var copies []*world.Disk
	for _, s := range c.members {
		copies = append(copies, s.disk.Clone())
	}
	if !late {
		c.elect(1)
	}
	ahead.fillKeys()
	for _, s := range c.members {
		s.kill()
	}
	for i, s := range c.members[:2] {
		s.disk = copies[i]
		s.open()
	}
	l := c.leader()
	if late {
		l.fillKeys()
		l.fillKeys()
	}
	c.lose = func(_, _ port.MemberID, b []byte) bool { return wire.Kind(b) == wire.KindAhead }
	ahead.open()
	c.run(time.Second)
	l.fillKeys()
	l.fillKeys() // its log is the longer one now
	c.lose = nil
	c.run(time.Second)
	return c, ahead, copies[2]
}

func TestDiverged_AFollowerThatIsPutBackTooRejoins(t *testing.T) {
	c, ahead, itsCopy := divergedCluster(t, false)
	l := c.leader()
	ahead.kill()
	ahead.disk = itsCopy
	ahead.open()
	l.apply(put("new", 0))
	c.run(time.Minute)
	if !ahead.holds("new") {
		t.Errorf("it lacks the write: error %v, foreign %v", ahead.failed, l.member.Status().ForeignPeers)
	}
}

func TestDiverged_TheFollowerExitsAndTheLeaderStays(t *testing.T) {
	mark.Named("a member acknowledges entries beyond the leader's log").Expect(t)
	c, ahead, _ := divergedCluster(t, false)
	if !errors.Is(ahead.failed, core.ErrStaleData) || c.testMember(1).failed != nil || c.testMember(2).failed != nil {
		t.Errorf("errors %v, %v and %v", c.testMember(1).failed, c.testMember(2).failed, ahead.failed)
	}
	if match := c.leader().member.env.MatchIndex(3); match != 0 {
		t.Errorf("the leader takes %d of its entries for replicated", match)
	}
}

func TestDiverged_AFollowerThatStartsLateExitsToo(t *testing.T) {
	if _, ahead, _ := divergedCluster(t, true); !errors.Is(ahead.failed, core.ErrStaleData) {
		t.Errorf("error %v", ahead.failed)
	}
}
