package check

import (
	"fmt"
	"slices"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/cluster"
)

// checkNoDiskReads checks that applying an entry has read no value from disk.
func (ps *processState) checkNoDiskReads() {
	reads := ps.Replica.Host.Disk("snap").Reads() - ps.readsBeforeApply
	if reads == 0 {
		return
	}
	ps.checks.Fail(&cluster.Failure{Invariant: "an entry is applied without a wait for the disk",
		Subject: observed.Subject{Entries: []uint64{ps.applying.Index}},
		Message: fmt.Sprintf("%s reads its disk %d times while it applies entry %d", ps.Replica.Name, reads, ps.applying.Index)})
}

// handleAborted removes requests that were aborted on a conflict from Log. The model then detects
// any effect that they had, and the hashes detect members that disagree.
func (ps *processState) handleAborted(index uint64, positions []int) {
	c := ps.checks
	if ps.Replica.WrongFrom > 0 || index+1 != c.Next {
		return
	}
	first := len(c.Log)
	for first > 0 && c.Log[first-1].Index == index {
		first--
	}
	kept := slices.DeleteFunc(c.Log[first:], func(a observed.Applied) bool {
		if !slices.Contains(positions, int(a.Position)) {
			return false
		}
		c.OnDeferred(a)
		return true
	})
	c.Log = c.Log[:first+len(kept)]
}
