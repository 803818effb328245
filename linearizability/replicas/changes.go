package replicas

import (
	"slices"

	"github.com/detcd/detcd/linearizability"
)

// Changes holds the promise that an acknowledged change of the members is never undone: who was removed stays away, and who was added or promoted stays, until
// somebody asks for another change.
type Changes struct {
	acknowledged []acknowledged
	removals     map[uint64][]uint64 // who is to be removed by which entries; looked up, never ranged
}

// acknowledged is what a client was told of a member: that it votes, learns, or was removed (neither), by an entry.
type acknowledged struct {
	id, index     uint64
	votes, learns bool
}

// Removes notes that a committed entry asks for a removal.
func (c *Changes) Removes(id, index uint64) {
	if c.removals == nil {
		c.removals = make(map[uint64][]uint64)
	}
	c.removals[id] = append(c.removals[id], index)
}

// Acknowledged notes that a client was told that somebody votes, learns, or was removed (neither), by an entry. now says who the members were after it.
func (c *Changes) Acknowledged(id, index uint64, votes, learns bool, now Roster) *linearizability.Violation {
	a := acknowledged{id, index, votes, learns}
	c.acknowledged = append(c.acknowledged, a)
	return c.holds(&a, index, &now)
}

// Now wants everything that was acknowledged to hold still, after a later entry.
func (c *Changes) Now(index uint64, now Roster) *linearizability.Violation {
	for i := range c.acknowledged {
		if a := &c.acknowledged[i]; a.index <= index {
			if v := c.holds(a, index, &now); v != nil {
				return v
			}
		}
	}
	return nil
}

func (c *Changes) holds(a *acknowledged, index uint64, now *Roster) *linearizability.Violation {
	learns := now.ListsAsLearner(a.id)
	votes := now.Has(a.id) && !learns
	removed := slices.ContainsFunc(c.removals[a.id], func(by uint64) bool { return a.index < by && by <= index })
	switch {
	case votes == a.votes && learns == a.learns:
		return nil
	case a.learns && votes && index > a.index: // promoted since
		return nil
	case (a.votes || a.learns) && removed && !votes && !learns:
		return nil
	}
	return linearizability.Broken("an acknowledged change of the members is never undone", nil,
		"a client was told that %x votes: %v, learns: %v, by entry %d, and after entry %d there are voters %x and learners %x",
		a.id, a.votes, a.learns, a.index, index, now.Voters, now.Learners).About(linearizability.Subject{Members: []uint64{a.id}, Entries: []uint64{a.index, index}})
}
