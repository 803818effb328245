package replicas

import (
	"slices"

	"github.com/detcd/detcd/linearizability"
)

// Members checks the membership invariants:
//
//   - Raft's configuration matches the replicated state, on every member and after every entry.
//   - A removed member never rejoins.
type Members struct {
	rosters map[uint64]Roster // after each change, by index; never ranged
	changes []uint64          // the indexes of the changes, in order
	removed map[uint64]uint64 // index of each member's removal; never ranged
}

// Roster is a membership: the sorted ids of voters and learners.
type Roster struct {
	Voters, Learners []uint64
	// Pending are the Learners that clients see as voters, and that count once they have caught up.
	Pending []uint64
}

// Has reports whether id is a voter or a learner.
func (r *Roster) Has(id uint64) bool {
	return slices.Contains(r.Voters, id) || slices.Contains(r.Learners, id)
}

// ListsAsLearner reports whether clients see a member as a learner.
func (r *Roster) ListsAsLearner(id uint64) bool {
	return slices.Contains(r.Learners, id) && !slices.Contains(r.Pending, id)
}

func (r *Roster) equal(o *Roster) bool {
	return slices.Equal(r.Voters, o.Voters) && slices.Equal(r.Learners, o.Learners)
}

// Observe checks the membership in a member's state and in its Raft configuration after an entry.
// newest reports whether the index is the highest observed so far.
func (m *Members) Observe(member, index uint64, state, raft Roster) (newest bool, _ *linearizability.Violation) {
	violation := func(format string, args ...any) *linearizability.Violation {
		return linearizability.Broken("who belongs to the cluster", nil, "after entry %d member %x has voters %x and learners %x: "+format,
			append([]any{index, member, state.Voters, state.Learners}, args...)...).About(linearizability.Subject{Members: []uint64{member}, Entries: []uint64{index}})
	}
	if m.rosters == nil {
		m.rosters = make(map[uint64]Roster)
		m.removed = make(map[uint64]uint64)
	}
	if !state.equal(&raft) {
		return false, violation("its Raft configuration has voters %x and learners %x", raft.Voters, raft.Learners)
	}
	if recorded := m.At(index); len(m.changes) > 0 && index <= m.changes[len(m.changes)-1] {
		if !recorded.equal(&state) {
			return false, violation("another member had voters %x and learners %x", recorded.Voters, recorded.Learners)
		}
		return false, nil
	}
	before := m.Now()
	for _, id := range slices.Concat(before.Voters, before.Learners) {
		if !state.Has(id) {
			m.removed[id] = index
		}
	}
	for _, id := range slices.Concat(state.Voters, state.Learners) {
		if removedAt := m.removed[id]; removedAt != 0 {
			return false, violation("%x was removed by entry %d", id, removedAt)
		}
	}
	m.rosters[index], m.changes = state, append(m.changes, index)
	return true, nil
}

// Refounded records a forced new cluster from the state after an entry. If that entry changed the
// membership, the new cluster's membership replaces it.
func (m *Members) Refounded(index uint64) {
	if last := len(m.changes) - 1; last >= 0 && m.changes[last] == index {
		m.changes = m.changes[:last]
	}
}

// At returns the membership after an entry.
func (m *Members) At(index uint64) Roster {
	n, exact := slices.BinarySearch(m.changes, index)
	if exact {
		n++
	}
	if n == 0 {
		return Roster{}
	}
	return m.rosters[m.changes[n-1]]
}

// Now returns the membership after the last change.
func (m *Members) Now() Roster {
	if len(m.changes) == 0 {
		return Roster{}
	}
	return m.rosters[m.changes[len(m.changes)-1]]
}

// Previous returns the membership before the last change.
func (m *Members) Previous() Roster {
	if len(m.changes) < 2 {
		return Roster{}
	}
	return m.rosters[m.changes[len(m.changes)-2]]
}

// RemovedBy returns the index of the entry that removed a member, or 0.
func (m *Members) RemovedBy(id uint64) uint64 { return m.removed[id] }
