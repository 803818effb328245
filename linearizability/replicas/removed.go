package replicas

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// RemovedProposers checks that a removed member's proposals do not change the state if they follow
// its removal in the log.
type RemovedProposers struct {
	lateProposers map[uint64]uint64 // by index of such an entry; never ranged
}

// Proposed records an entry's proposer. removedBy is the index of its removal, or 0.
func (r *RemovedProposers) Proposed(index, proposer, removedBy uint64) {
	if removedBy == 0 || removedBy >= index {
		return
	}
	if r.lateProposers == nil {
		r.lateProposers = make(map[uint64]uint64)
	}
	r.lateProposers[index] = proposer
}

// Applied checks an applied entry, given the member's state hashes before and after it.
func (r *RemovedProposers) Applied(member, index, before, after uint64) *observed.Violation {
	if proposer, late := r.lateProposers[index]; late && before != after {
		return observed.NewViolation("a removed member changes nothing any more", nil, "entry %d was proposed by %x, which was already removed, but it changed the state of member %x",
			index, proposer, member).WithSubject(subjectOf(member, proposer, index))
	}
	return nil
}
