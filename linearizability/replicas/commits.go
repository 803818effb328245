package replicas

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// Commits checks Raft's LogInv and LeaderCompletenessInv (tla/etcdraft.tla) whenever a commit index
// advances or a leader is elected. Durability detects the same violations only when the entries are
// applied, which may never happen.
type Commits struct {
	// terms are the committed entries' terms by index, or 0 if unreported.
	terms []uint64
	// commitTerm is the term in which a member first knew the last of them to be committed.
	commitTerm uint64
}

// Advanced checks the newly committed entries (from, to] of a member whose current term is term.
func (c *Commits) Advanced(member, term, from, to uint64, termOf func(uint64) uint64) *observed.Violation {
	if missing := int(to) + 1 - len(c.terms); missing > 0 {
		c.terms = append(c.terms, make([]uint64, missing)...)
		c.commitTerm = term
	}
	for i := to; i > from; i-- {
		entryTerm := termOf(i)
		switch {
		case entryTerm == 0 || entryTerm == c.terms[i]: // the earlier entries match too
			return nil
		case c.terms[i] != 0:
			return observed.NewViolation("what is committed is the same everywhere", nil,
				"member %x commits entry %d with term %d, but another member committed it with term %d",
				member, i, entryTerm, c.terms[i]).WithSubject(observed.Subject{Members: []uint64{member}, Entries: []uint64{i}})
		}
		c.terms[i] = entryTerm
	}
	return nil
}

// Highest returns the highest index that any member has committed.
func (c *Commits) Highest() uint64 { return uint64(max(len(c.terms), 1) - 1) }

// TermOf returns the term of a committed entry, or 0 if no member has reported it.
func (c *Commits) TermOf(index uint64) uint64 {
	if index >= uint64(len(c.terms)) {
		return 0
	}
	return c.terms[index]
}

// Elected checks that a new leader has all committed entries.
func (c *Commits) Elected(member, term, last uint64, termOf func(uint64) uint64) *observed.Violation {
	if len(c.terms) == 0 || term <= c.commitTerm {
		return nil // a stale leader
	}
	i := uint64(len(c.terms) - 1)
	if entryTerm := termOf(i); last < i || entryTerm != 0 && c.terms[i] != 0 && entryTerm != c.terms[i] {
		return observed.NewViolation("a leader has all that was committed", nil,
			"member %x leads term %d without entry %d of term %d", member, term, i, c.terms[i]).
			WithSubject(observed.Subject{Members: []uint64{member}, Entries: []uint64{i}})
	}
	return nil
}
