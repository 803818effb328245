package node

import (
	"testing"
	"time"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Before format 13, an added voter counts at once. A second change in the log would lock it out.
func TestChange_WaitsForTheSecondVoter(t *testing.T) {
	c := newSeats(t, 1, nil)
	c.testMember(1).known = format.FileNames - 1
	c.testMember(1).open()
	l := c.leader()
	c.run(3 * time.Second)
	l.changed(logentry.AddVoter, 2)
	last := l.member.log.LastIndex()
	l.change(logentry.AddLearner, 3)
	c.run(2 * tick)
	if !l.leads() || l.member.log.LastIndex() != last {
		t.Errorf("the log has grown from %d to %d", last, l.member.log.LastIndex())
	}
}
