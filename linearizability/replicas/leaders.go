package replicas

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// Leaders checks that a term has at most one leader (Raft thesis, section 3.2), regardless of any
// member's view of the membership.
type Leaders struct {
	byTerm map[uint64]process // never ranged
}

// process is one incarnation of a member.
type process struct{ member, incarnation uint64 }

// Elected records that a process leads a term. A later process of the same member counts as another
// leader. It can win the same term only if the earlier one led before its own vote was durable.
func (l *Leaders) Elected(member, incarnation, term uint64) *observed.Violation {
	if l.byTerm == nil {
		l.byTerm = make(map[uint64]process)
	}
	proc := process{member, incarnation}
	if first, known := l.byTerm[term]; known && first != proc {
		return observed.NewViolation("one leader a term", nil, "term %d has two leaders: member %x (incarnation %d) and member %x (incarnation %d)",
			term, first.member, first.incarnation, member, incarnation).WithSubject(subjectOf(member, first.member))
	}
	l.byTerm[term] = proc
	return nil
}
