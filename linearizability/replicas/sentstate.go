package replicas

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// SentState is the Raft state that a member has revealed to peers, so it must survive any crash:
// the latest term in which it voted or acknowledged, its vote, and the acknowledged entries.
type SentState struct {
	term, vote uint64
	// ackedIndex is the last entry acknowledged, to the leader of ackedInTerm. terms are the terms
	// of the entries up to it, by index, or 0 if in a snapshot.
	ackedIndex, ackedInTerm uint64
	terms                   []uint64
}

// StoredState is the Raft state that a member reads from disk at startup. Last is its last log
// index.
type StoredState struct {
	Term, Vote, Last uint64
	// TermOf returns an entry's term, or 0 if it is in a snapshot.
	TermOf func(index uint64) uint64
	// PendingConfChanges counts the membership changes beyond the commit index.
	PendingConfChanges int
}

// Started records the state read at startup, which binds the member from then on.
func (p *SentState) Started(s StoredState) {
	p.Voted(s.Term, s.Vote)
	// The current term's leader may still replace entries of earlier terms.
	ackedInTerm := s.Term
	if s.Last > 0 && s.TermOf(s.Last) != 0 && s.TermOf(s.Last) < ackedInTerm {
		ackedInTerm--
	}
	p.Acknowledged(ackedInTerm, s.Last, s.TermOf)
}

// Voted records a vote. A vote of 0 records only a message sent in that term.
func (p *SentState) Voted(term, vote uint64) {
	if term > p.term || term == p.term && vote != 0 {
		p.term = term
		p.vote = vote
	}
}

// Acknowledged records that the member acknowledged the entries up to index to a term's leader.
func (p *SentState) Acknowledged(term, index uint64, termOf func(uint64) uint64) {
	p.Voted(term, 0)
	if term < p.ackedInTerm || term == p.ackedInTerm && index <= p.ackedIndex {
		return
	}
	p.ackedIndex = index
	p.ackedInTerm = term
	p.terms = append(p.terms, make([]uint64, max(0, int(index)+1-len(p.terms)))...)[:index+1]
	for i := index; i > 0; i-- { // by log matching, all entries before a common one match
		t := termOf(i)
		if t == p.terms[i] {
			break
		}
		p.terms[i] = t
	}
}

// Check checks a copy of a running member's disk against p.
func (p *SentState) Check(member uint64, s StoredState) *observed.Violation {
	return p.check(member, s, "what a member has promised is on its disk",
		"if member %x lost power now, it would start ")
}

// CheckRestart checks the state read at a real restart against the previous process's p.
func (p *SentState) CheckRestart(member uint64, s StoredState) *observed.Violation {
	return p.check(member, s, "a restart keeps all votes and acknowledgements",
		"member %x restarts ")
}

func (p *SentState) check(member uint64, s StoredState, invariant, prefix string) *observed.Violation {
	violation := func(format string, args ...any) *observed.Violation {
		return observed.NewViolation(invariant, nil, prefix+format, append([]any{member}, args...)...).
			WithSubject(observed.Subject{Members: []uint64{member}})
	}
	index := min(p.ackedIndex, s.Last)
	var storedTerm, ackedTerm uint64
	if index > 0 {
		storedTerm, ackedTerm = s.TermOf(index), p.terms[index]
	}
	// Only a later leader may replace entries, with its own.
	replaced := storedTerm != 0 && ackedTerm != 0 && storedTerm != ackedTerm
	switch {
	case s.Term < p.term:
		return violation("in term %d, though it has sent messages in term %d", s.Term, p.term)
	case s.Term == p.term && p.vote != 0 && s.Vote != p.vote:
		return violation("with a vote for %x in term %d, though it has voted for %x", s.Vote, s.Term, p.vote)
	case replaced && s.Term <= p.ackedInTerm:
		return violation("with entry %d of term %d, though it has acknowledged one of term %d", index, storedTerm, ackedTerm)
	case !replaced && s.Last < p.ackedIndex:
		return violation("with the entries up to %d, though it has acknowledged entry %d", s.Last, p.ackedIndex)
	case s.PendingConfChanges > 1:
		return violation("with a configuration that is %d changes behind its log",
			s.PendingConfChanges)
	}
	return nil
}
