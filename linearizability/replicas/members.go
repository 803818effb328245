package replicas

import (
	"slices"

	"github.com/detcd/detcd/linearizability/observed"
)

// Members checks the membership invariants:
//
//   - Raft's configuration matches the replicated state, on every member and after every entry.
//   - A removed member never rejoins.
type Members struct {
	memberships map[uint64]Membership // after each change, by index; never ranged
	changes     []uint64              // the indexes of the changes, in order
	removed     map[uint64]uint64     // index of each member's removal; never ranged
}

// Membership is a membership: the sorted ids of voters and learners.
type Membership struct {
	Voters, Learners []uint64
	// Pending are the Learners that clients see as voters, and that count once they have caught up.
	Pending []uint64
}

// Has reports whether id is a voter or a learner.
func (r *Membership) Has(id uint64) bool {
	return slices.Contains(r.Voters, id) || slices.Contains(r.Learners, id)
}

// ListsAsLearner reports whether clients see a member as a learner.
func (r *Membership) ListsAsLearner(id uint64) bool {
	return slices.Contains(r.Learners, id) && !slices.Contains(r.Pending, id)
}

func (r *Membership) equal(o *Membership) bool {
	return slices.Equal(r.Voters, o.Voters) && slices.Equal(r.Learners, o.Learners)
}

// Observe checks the membership in a member's state and in its Raft configuration after an entry.
// newest reports whether the index is the highest observed so far.
func (m *Members) Observe(member, index uint64, state, raft Membership) (newest bool, _ *observed.Violation) {
	violation := func(format string, args ...any) *observed.Violation {
		return observed.NewViolation("who belongs to the cluster", nil, "after entry %d member %x has voters %x and learners %x: "+format,
			append([]any{index, member, state.Voters, state.Learners}, args...)...).WithSubject(observed.Subject{Members: []uint64{member}, Entries: []uint64{index}})
	}
	if m.memberships == nil {
		m.memberships = make(map[uint64]Membership)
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
	before := m.Current()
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
	m.memberships[index], m.changes = state, append(m.changes, index)
	return true, nil
}

// ForcedNewCluster records a forced new cluster from the state after an entry. If that entry
// changed the membership, the new cluster's membership replaces it.
func (m *Members) ForcedNewCluster(index uint64) {
	if last := len(m.changes) - 1; last >= 0 && m.changes[last] == index {
		m.changes = m.changes[:last]
	}
}

// At returns the membership after an entry.
func (m *Members) At(index uint64) Membership {
	n, exact := slices.BinarySearch(m.changes, index)
	if exact {
		n++
	}
	if n == 0 {
		return Membership{}
	}
	return m.memberships[m.changes[n-1]]
}

// Current returns the membership after the last change.
func (m *Members) Current() Membership {
	if len(m.changes) == 0 {
		return Membership{}
	}
	return m.memberships[m.changes[len(m.changes)-1]]
}

// Previous returns the membership before the last change.
func (m *Members) Previous() Membership {
	if len(m.changes) < 2 {
		return Membership{}
	}
	return m.memberships[m.changes[len(m.changes)-2]]
}

// RemovedBy returns the index of the entry that removed a member, or 0.
func (m *Members) RemovedBy(id uint64) uint64 { return m.removed[id] }
