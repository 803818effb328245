package replicas

import (
	"github.com/detcd/detcd/linearizability"
)

// Leaders holds the promise that a term has one leader at most (Raft thesis, section 3.2), whoever belongs to the cluster by then, and whoever thinks so.
type Leaders struct {
	byTerm map[uint64]process // each term's; looked up, never ranged
}

// process is a member in one run of it.
type process struct{ member, incarnation uint64 }

// Leads notes that a run of a member leads in a term. A later run of the same member counts as another leader: it can only come to lead in the same
// term if its earlier run had led before the vote for itself was durable.
func (l *Leaders) Leads(member, incarnation, term uint64) *linearizability.Violation {
	if l.byTerm == nil {
		l.byTerm = make(map[uint64]process)
	}
	proc := process{member, incarnation}
	if first, known := l.byTerm[term]; known && first != proc {
		return linearizability.Broken("one leader a term", nil, "in term %d both member %x in its run %d and member %x in its run %d lead",
			term, first.member, first.incarnation, member, incarnation).About(subjectOf(member, first.member))
	}
	l.byTerm[term] = proc
	return nil
}
