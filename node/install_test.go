package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Two changes of the members wait at member 3, behind an entry that needs a damaged value. The value
// comes after raft has taken a later snapshot, and before the log records that.
func TestInstall_WaitingChangesAreNotAppliedToTheSnapshot(t *testing.T) {
	c := newCluster(t, 3, inFiles)
	l, f := c.elect(1).raised(), c.seat(3)
	l.apply(putValue("k", strings.Repeat("value ", 100)))
	c.run(time.Second)
	if f.spoil(1) != 1 {
		t.Fatal("the value is not in the first file")
	}
	c.lose = func(_, to port.MemberID, p []byte) bool { return to == 3 && p[0] == kindValue }
	l.apply(keepValue("k"))
	l.changed(statemachine.AddLearner, 4)
	l.changed(statemachine.AddLearner, 5)
	c.run(5 * hop)
	f.cut = true
	c.addSeat().open()
	c.addSeat().open()
	c.run(3 * time.Second)
	l.changed(statemachine.Promote, 4)
	l.changed(statemachine.Promote, 5)
	l.outpace()

	f.cut = false
	c.until("a snapshot comes", f.member.transfers.receiver.Installing)
	log := f.hang(&f.member.ports.WALLane)
	c.until("raft has taken it", f.member.writer.installing)
	c.lose = nil
	c.run(time.Second)
	log.release()
	c.until("3 is level", level(l, f))
	if got, want := f.voters(), []uint64{1, 2, 3, 4, 5}; !slices.Equal(got, want) {
		t.Errorf("raft's voters at 3 are %v, want %v", got, want)
	}
}
