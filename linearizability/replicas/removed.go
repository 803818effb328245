package replicas

import (
	"github.com/detcd/detcd/linearizability"
)

// Removed holds the promise that a removed member changes nothing any more: what it has proposed leaves the state as it was, where that comes into the log after its removal.
type Removed struct {
	lateProposers map[uint64]uint64 // entries that come too late, and who has proposed them; looked up, never ranged
}

// Proposed notes who has proposed an entry. removedBy is the entry that has removed them; 0: none has.
func (r *Removed) Proposed(index, proposer, removedBy uint64) {
	if removedBy == 0 || removedBy >= index {
		return
	}
	if r.lateProposers == nil {
		r.lateProposers = make(map[uint64]uint64)
	}
	r.lateProposers[index] = proposer
}

// Applied notes that a member has applied an entry. The hashes are those of its state before and after it.
func (r *Removed) Applied(member, index, before, after uint64) *linearizability.Violation {
	if proposer, late := r.lateProposers[index]; late && before != after {
		return linearizability.Broken("a removed member changes nothing any more", nil, "entry %d was proposed by %x, who had been removed before, and it has changed the state of member %x",
			index, proposer, member).About(subjectOf(member, proposer, index))
	}
	return nil
}
