package replicas

import (
	"slices"

	"github.com/detcd/detcd/linearizability/observed"
)

// MembershipChanges checks that an acknowledged membership change is never undone. A removed member
// stays removed, and an added or promoted one stays until another change is requested.
type MembershipChanges struct {
	acknowledged []ackedChange
	removals     map[uint64][]uint64 // indexes of removal entries, by member; never ranged
}

// ackedChange is a member's acknowledged role as of an entry: voter, learner or removed (neither).
type ackedChange struct {
	id, index          uint64
	isVoter, isLearner bool
}

// RemovalRequested records that a committed entry requests a removal.
func (c *MembershipChanges) RemovalRequested(id, index uint64) {
	if c.removals == nil {
		c.removals = make(map[uint64][]uint64)
	}
	c.removals[id] = append(c.removals[id], index)
}

// Acknowledged records that a client learned a member's role as of an entry: voter, learner or
// removed (neither). roster is the membership after that entry.
func (c *MembershipChanges) Acknowledged(id, index uint64, isVoter, isLearner bool, roster Membership) *observed.Violation {
	a := ackedChange{id, index, isVoter, isLearner}
	c.acknowledged = append(c.acknowledged, a)
	return c.check(&a, index, &roster)
}

// Check checks that all acknowledged changes still hold after a later entry.
func (c *MembershipChanges) Check(index uint64, roster Membership) *observed.Violation {
	for i := range c.acknowledged {
		if a := &c.acknowledged[i]; a.index <= index {
			if v := c.check(a, index, &roster); v != nil {
				return v
			}
		}
	}
	return nil
}

func (c *MembershipChanges) check(
	a *ackedChange, index uint64, roster *Membership,
) *observed.Violation {
	isLearner := roster.ListsAsLearner(a.id)
	isVoter := roster.Has(a.id) && !isLearner
	removed := slices.ContainsFunc(c.removals[a.id], func(removedAt uint64) bool { return a.index < removedAt && removedAt <= index })
	switch {
	case isVoter == a.isVoter && isLearner == a.isLearner:
		return nil
	case a.isLearner && isVoter && index > a.index: // promoted since
		return nil
	case (a.isVoter || a.isLearner) && removed && !isVoter && !isLearner:
		return nil
	}
	return observed.NewViolation("an acknowledged change of the members is never undone",
		nil,
		"a change of %x (voter: %v, learner: %v) was acknowledged at entry %d, but after entry %d there are voters %x and learners %x",
		a.id, a.isVoter, a.isLearner, a.index, index, roster.Voters, roster.Learners).WithSubject(observed.Subject{Members: []uint64{a.id}, Entries: []uint64{a.index, index}})
}
