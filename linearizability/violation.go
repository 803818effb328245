package linearizability

import (
	"fmt"
	"slices"
	"strings"
)

// Violation is a promise that was broken.
type Violation struct {
	Promise string
	// Story says in a sentence or two how it was broken.
	Story string
	Subject
	// Differences are the fields of a wrong answer that are not as they had to be.
	Differences []Difference
}

// Subject is what a violation is about. Whoever tells the story of a run looks for these, and leaves out the rest. What is empty does not matter.
type Subject struct {
	Ops     []int    // in the history
	Keys    []Range  // that are not right
	Leases  []int64  // by id
	Watches []int    // in the list of watches
	Clients []int    // other clients than those of Ops and Watches
	Members []uint64 // by id
	Entries []uint64 // of the log, by index
	// Revisions stand for the entries that made them.
	Revisions []int64
	// From and Until are the stamps between which it happened; 0: as the rest says.
	From, Until uint64
}

// Range is a range of keys, as the API has it: see InSpan.
type Range struct{ Key, End []byte }

// Broken makes a Violation.
func Broken(invariant string, ops []int, format string, args ...any) *Violation {
	return &Violation{Promise: invariant, Story: fmt.Sprintf(format, args...), Subject: Subject{Ops: ops}}
}

// About adds to what a violation is about, and returns it.
func (v *Violation) About(s Subject) *Violation {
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
	b.WriteString(v.Promise + ": " + v.Story)
	for _, d := range v.Differences {
		b.WriteString("\n  " + d.String())
	}
	return b.String()
}
