// Package replicas holds what members promise of the log and of their states, while a run goes on: all have the same, and nothing that was
// committed is lost.
package replicas

import (
	"fmt"

	"github.com/detcd/detcd/linearizability"
)

// Equality holds the promise that all members have the same state once they have applied the same entry: their state hashes are equal at
// every index, through crashes, replays and snapshots. It would miss a difference that the state hash does not cover.
type Equality struct {
	seen map[uint64]hashReport
}

type hashReport struct{ member, hash uint64 }

// At is the hash that the state has after an entry; false: nobody has told yet.
func (r *Equality) At(index uint64) (hash uint64, known bool) {
	s, known := r.seen[index]
	return s.hash, known
}

// Observe notes a member's state hash once it has applied the entry at index, or installed a snapshot up to it.
func (r *Equality) Observe(member, index, hash uint64) *linearizability.Violation {
	if r.seen == nil {
		r.seen = make(map[uint64]hashReport)
	}
	first, known := r.seen[index]
	if !known {
		r.seen[index] = hashReport{member, hash}
		return nil
	}
	if first.hash != hash {
		other := fmt.Sprintf("member %x had", first.member)
		if member == first.member {
			other = "it had there before"
		}
		return linearizability.Broken("equal replicas", nil, "after entry %d member %x has another state than %s", index, member, other).
			About(linearizability.Subject{Entries: []uint64{index}, Members: []uint64{member, first.member}})
	}
	return nil
}
