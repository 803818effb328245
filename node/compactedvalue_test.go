package node

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

// withDamagedVersion makes a cluster whose last member has lost the first version of the key "hot",
// and does not know it yet. Member 1 leads.
func withDamagedVersion(t *testing.T, members int) (c *cluster, damaged *testMember) {
	t.Helper()
	c = newCluster(t, members, func(c *core.Config) { c.Limits.ValueMemory = 1 })
	l, s := c.elect(1).raised(), c.members[members-1]
	l.apply(putValue("hot", fmt.Sprintf("%2000d", 0)))
	c.until("the value has left the memory", func() bool {
		return s.member.machine.Revision() == 2 && s.member.machine.ValuesInMemory() == 0
	})
	if n := s.spoil(1); n != 1 {
		t.Fatalf("%d values are damaged", n)
	}
	return c, s
}

// findDamage reads all values, as the scrub does.
func (s *testMember) findDamage() {
	s.c.t.Helper()
	if _, err := s.member.machine.Published().CheckValues(0, math.MaxInt64); err == nil {
		s.c.t.Fatal("no value is damaged")
	}
	s.c.until("the value is wanted", func() bool { return s.damagedValues() == 1 })
}

// compactHot gives "hot" so many versions that links pass over them, and removes all but the last.
func (s *testMember) compactHot() {
	s.c.t.Helper()
	for i := range 500 {
		s.apply(putValue("hot", fmt.Sprintf("%2000d", i)))
	}
	s.apply(compact(s.member.machine.Revision()-50, false))
	s.c.until("the compaction is over", func() bool { return !s.member.machine.Compacting() })
}

// A member that lags asks for a damaged value which the others have compacted. They say so.
func TestValueRepair_AsksForACompactedVersion(t *testing.T) {
	c, s := withDamagedVersion(t, 3)
	l := c.testMember(1)
	s.cut = true
	l.compactHot()
	s.findDamage()
	gone := map[port.MemberID]bool{}
	c.lose = func(from, to port.MemberID, payload []byte) bool {
		if wire.Kind(payload) == wire.KindValue && payload[1] == integrity.ValueGone {
			gone[from] = true
		}
		return to == s.id && isAppend(payload)
	}
	s.cut = false
	c.until("both say that it is gone", func() bool { return len(gone) == 2 })
	c.lose = nil
	c.until("it has caught up", level(l, s))
	c.until("it wants the value no more", func() bool { return s.damagedValues() == 0 })
}

// A member that is alone has lost a value. The key is put again, as its log advises, and compacted.
func TestValueRepair_EndsWhenTheVersionIsCompacted(t *testing.T) {
	c, s := withDamagedVersion(t, 1)
	s.findDamage()
	s.compactHot()
	for range 50 { // into the memory that was given back
		s.apply(put("other", 0))
	}
	c.run(time.Second)
	if n := s.damagedValues(); n != 0 || s.failed != nil {
		t.Errorf("%d values are wanted, error %v", n, s.failed)
	}
}
