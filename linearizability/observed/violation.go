package observed

import (
	"fmt"
	"slices"
	"strings"
)

// Violation is a broken invariant. Invariant is the invariant's name.
type Violation struct {
	Invariant string
	// Message describes the violation in a sentence or two.
	Message string
	Subject
	// Differences are the wrong fields of a response.
	Differences []Difference
}

// Subject lists the things that a violation involves. The failure report shows these and omits the
// rest. Empty fields are ignored.
type Subject struct {
	Ops     []int    // indexes in the history
	Keys    []Range  // keys that are wrong
	Leases  []int64  // by id
	Watches []int    // indexes in the list of watches
	Clients []int    // besides those of Ops and Watches
	Members []uint64 // by id
	Entries []uint64 // Raft log indexes
	// Revisions stand for the entries that created them.
	Revisions []int64
	// From and Until are the stamps that bound the violation. If 0, the other fields decide.
	From, Until uint64
}

// Range is an API key range: see InRange.
type Range struct{ Key, End []byte }

// NewViolation returns a Violation of an invariant.
func NewViolation(invariant string, ops []int, format string, args ...any) *Violation {
	return &Violation{Invariant: invariant, Message: fmt.Sprintf(format, args...), Subject: Subject{Ops: ops}}
}

// WithSubject adds s to the violation's subject, and returns v.
func (v *Violation) WithSubject(s Subject) *Violation {
	v.Subject.add(s)
	return v
}

func (s *Subject) add(o Subject) {
	s.Ops = append(slices.Clip(s.Ops), o.Ops...)
	s.Keys = append(slices.Clip(s.Keys), o.Keys...)
	s.Leases = append(slices.Clip(s.Leases), o.Leases...)
	s.Watches = append(slices.Clip(s.Watches), o.Watches...)
	s.Clients = append(slices.Clip(s.Clients), o.Clients...)
	s.Members = append(slices.Clip(s.Members), o.Members...)
	s.Entries = append(slices.Clip(s.Entries), o.Entries...)
	s.Revisions = append(slices.Clip(s.Revisions), o.Revisions...)
	if o.From != 0 && (s.From == 0 || o.From < s.From) {
		s.From = o.From
	}
	s.Until = max(s.Until, o.Until)
}

func (v *Violation) Error() string {
	var b strings.Builder
	b.WriteString(v.Invariant + ": " + v.Message)
	for _, d := range v.Differences {
		b.WriteString("\n  " + d.String())
	}
	return b.String()
}
