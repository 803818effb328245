package replicas

import "github.com/detcd/detcd/linearizability"

// Commits holds raft's own invariants (LogInv and LeaderCompletenessInv of its specification,
// tla/etcdraft.tla) at the moment at which a commit index moves, or a leader is
// elected. Durability sees the same only when the entries are applied, which may be never.
type Commits struct {
	// terms are those of the committed entries, by index; 0: nobody has told.
	terms []uint64
	// commitTerm is the term in which a member has first known the last of them to be committed.
	commitTerm uint64
}

// Moved looks at a member, in a term, whose commit index has moved from one entry to another.
func (c *Commits) Moved(member, term, from, to uint64, termOf func(uint64) uint64) *linearizability.Violation {
	if missing := int(to) + 1 - len(c.terms); missing > 0 {
		c.terms, c.commitTerm = append(c.terms, make([]uint64, missing)...), term
	}
	for i := to; i > from; i-- {
		entryTerm := termOf(i)
		switch {
		case entryTerm == 0 || entryTerm == c.terms[i]: // and so are all before it
			return nil
		case c.terms[i] != 0:
			return linearizability.Broken("what is committed is the same everywhere", nil,
				"member %x takes entry %d of term %d for committed, and another one that of term %d",
				member, i, entryTerm, c.terms[i]).About(linearizability.Subject{Members: []uint64{member}, Entries: []uint64{i}})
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

// Elected looks at a member that has come to lead a term.
func (c *Commits) Elected(member, term, last uint64, termOf func(uint64) uint64) *linearizability.Violation {
	if len(c.terms) == 0 || term <= c.commitTerm {
		return nil // a leader of the past
	}
	i := uint64(len(c.terms) - 1)
	if entryTerm := termOf(i); last < i || entryTerm != 0 && c.terms[i] != 0 && entryTerm != c.terms[i] {
		return linearizability.Broken("a leader has all that was committed", nil,
			"member %x leads term %d without entry %d of term %d", member, term, i, c.terms[i]).
			About(linearizability.Subject{Members: []uint64{member}, Entries: []uint64{i}})
	}
	return nil
}
