package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/statemachine/format"
)

// A follower whose disk is slower than its log must not run out of memory. It lags, and catches up.
func TestValues_AFollowerTakesEntriesNoFasterThanItWritesThem(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	const each, swampedBytes, values = 1 << 20, 40 << 20, 52
	c, l := withColdValue(t, 3, format.Newest)
	slow := c.testMember(2)
	writing := slow.hang(&slow.member.ports.SnapshotLane)
	value := incompressible(0, each)
	for i := range values {
		l.apply(putValue(fmt.Sprint("v/", i), value))
	}
	c.run(time.Second)
	if held := slow.member.machine.ValuesInMemory(); held < swampedBytes || held > swampedBytes+4*each {
		t.Errorf("%d MiB of values are in its memory", held>>20)
	}
	writing.release()
	c.until("it has caught up", func() bool { return slow.member.machine.Revision() == l.member.machine.Revision() })
}

// Values that cannot be written stay in memory. Backpressure would then never end, and the follower
// would miss even the deletions that free its disk.
func TestValues_AFollowerWithAFullDiskKeepsReplicating(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	const each, values = 1 << 20, 56
	c, l := withColdValue(t, 3, format.Newest)
	full := c.testMember(2)
	full.valuesMost = 1
	value := incompressible(0, each)
	for i := range values {
		l.apply(putValue(fmt.Sprint("v/", i), value))
	}
	c.until("it has caught up", func() bool {
		return full.member.machine.Revision() == l.member.machine.Revision()
	})
	if held := full.member.machine.ValuesInMemory(); held < values*each {
		t.Errorf("only %d MiB of values are in memory, so the disk was not full", held>>20)
	}
}
