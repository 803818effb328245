package node

import (
	"testing"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Before format 13, an added voter counts at once. A second change in the log would lock it out.
func TestChange_WaitsForTheSecondVoter(t *testing.T) {
	mark.Named("a membership change waits for the second of two voters to start").Expect(t)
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

// The format version cannot be raised without the second voter, which has never started.
func TestFloor_TheOnlyOtherVoterIsAdmittedFirst(t *testing.T) {
	mark.Named("the only other voter of a cluster of two admits an uninitialized member").Expect(t)
	c := newSeats(t, 1, nil)
	first := c.testMember(1)
	first.known = format.Floor - 1
	first.open()
	c.leader().apply(put("a", 0))
	first.changed(logentry.AddVoter, 2)
	first.kill()
	first.known = 0
	first.open()
	c.run(3 * time.Second)
	second := c.addMember()
	second.open()
	second.apply(put("b", 0))
	if got := second.member.machine.Format(); got < format.Floor || !second.holds("a") {
		t.Errorf("format %d; it has the old data: %v", got, second.holds("a"))
	}
}
