package check

import (
	"fmt"
	"slices"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// checkNoDiskReads checks that applying an entry has read no value from disk. Entries in older
// formats are exempt.
func (ps *processState) checkNoDiskReads() {
	reads := ps.Seat.Host.Disk("snap").Reads() - ps.readsBeforeApply
	if reads == 0 || statemachine.Needs(ps.applying.Data) < format.Findings {
		return
	}
	ps.checks.Fail(&cluster.Failure{Promise: "an entry is applied without a wait for the disk",
		Subject: linearizability.Subject{Entries: []uint64{ps.applying.Index}},
		Story:   fmt.Sprintf("%s reads its disk %d times while it applies entry %d", ps.Seat.Name, reads, ps.applying.Index)})
}

// handleAborted removes requests that were aborted on a conflict from Log. The model then detects
// any effect that they had, and the hashes detect members that disagree.
func (ps *processState) handleAborted(index uint64, positions []int) {
	c := ps.checks
	if ps.Seat.WrongFrom > 0 || index+1 != c.Next {
		return
	}
	first := len(c.Log)
	for first > 0 && c.Log[first-1].Index == index {
		first--
	}
	kept := slices.DeleteFunc(c.Log[first:], func(a linearizability.Applied) bool {
		if !slices.Contains(positions, int(a.Position)) {
			return false
		}
		c.OnPutOff(a)
		return true
	})
	c.Log = c.Log[:first+len(kept)]
}
