// Package replicas checks the members' logs and states during a run: all members agree, and no
// committed entry is lost. Its checkers are not safe for concurrent use.
package replicas

import (
	"fmt"

	"github.com/detcd/detcd/linearizability/observed"
)

// Equality checks that all members have equal state hashes at every applied index, across crashes,
// replays and snapshots. It misses differences that the state hash does not cover.
type Equality struct {
	seen map[uint64]hashReport
}

type hashReport struct{ member, hash uint64 }

// At returns the state hash after an entry, if a member has reported it.
func (e *Equality) At(index uint64) (hash uint64, known bool) {
	report, known := e.seen[index]
	return report.hash, known
}

// Forget drops the state hash after an entry, as a recovery has rewritten that state.
func (e *Equality) Forget(index uint64) { delete(e.seen, index) }

// Observe checks a member's state hash after it applies the entry at index, or installs a snapshot
// up to it.
func (e *Equality) Observe(member, index, hash uint64) *observed.Violation {
	if e.seen == nil {
		e.seen = make(map[uint64]hashReport)
	}
	first, known := e.seen[index]
	if !known {
		e.seen[index] = hashReport{member, hash}
		return nil
	}
	if first.hash != hash {
		other := fmt.Sprintf("member %x had", first.member)
		if member == first.member {
			other = "it had at that entry before"
		}
		return observed.NewViolation("equal replicas", nil, "after entry %d member %x has a different state than %s", index, member, other).
			WithSubject(observed.Subject{Entries: []uint64{index}, Members: []uint64{member, first.member}})
	}
	return nil
}
