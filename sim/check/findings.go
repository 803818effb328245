package check

import (
	"fmt"
	"slices"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// checkNoDiskReads holds a member to the promise that it reads no value as it applies an entry. Only
// those of older formats need that.
func (ps *processState) checkNoDiskReads() {
	reads := ps.Seat.Host.Disk("snap").Reads() - ps.readsBeforeApply
	if reads == 0 || statemachine.Needs(ps.applying.Data) < format.Findings {
		return
	}
	ps.checks.Fail(&cluster.Failure{Promise: "an entry is applied without a wait for the disk",
		Subject: linearizability.Subject{Entries: []uint64{ps.applying.Index}},
		Story:   fmt.Sprintf("%s reads its disk %d times while it applies entry %d", ps.Seat.Name, reads, ps.applying.Index)})
}

// handleAborted is told of requests that are put off. They count as if they were not in the log. So the model
// tells if one has had an effect all the same, and the hashes tell if members don't agree on them.
func (ps *processState) handleAborted(index uint64, positions []int) {
	c := ps.checks
	if ps.Seat.WrongFrom > 0 || index+1 != c.Next {
		return
	}
	first := len(c.Log)
	for first > 0 && c.Log[first-1].Index == index {
		first--
	}
	c.Log = c.Log[:first+len(slices.DeleteFunc(c.Log[first:], func(a linearizability.Applied) bool {
		if !slices.Contains(positions, int(a.Position)) {
			return false
		}
		c.OnPutOff(a)
		return true
	}))]
}
