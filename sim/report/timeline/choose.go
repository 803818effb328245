package timeline

import (
	"math"
	"slices"
	"strings"
	"time"
)

const (
	maxRows  = 19
	maxAlike = 3 // rows of one kind of fault
	// These get their rows first. Faults fill the rest.
	electionRows = 3
	scenarioRows = 3
	failureRows  = 6 // the last events before a failure
)

// selection is the events that have a row so far.
type selection struct {
	events []event
	chosen []int
	limit  int
}

// choose returns at most limit of the events, in order. A run has up to hundreds, so it prefers
// kinds and times that are not shown yet.
func choose(events []event, failed bool, limit int) []event {
	s := &selection{events: events, limit: limit}
	for i, e := range events {
		if e.class == milestone || failed && i >= len(events)-failureRows {
			s.take(i)
		}
	}
	s.take(slices.IndexFunc(events, func(e event) bool { return e.class == election }))
	// Show the scenario before the latest recovery, as its cause.
	recovery := lastIndex(events, func(e event) bool { return e.class == milestone })
	s.take(lastIndex(events[:recovery+1], func(e event) bool { return e.class == scenario }))
	for range electionRows - 1 {
		s.take(s.best(election))
	}
	for range scenarioRows - 1 {
		s.take(s.best(scenario))
	}
	for range maxRows {
		s.take(s.best(fault, election))
	}
	for range maxRows {
		s.take(s.best(scenario))
	}
	for i, e := range events {
		if e.kind == electedFormat {
			s.take(i)
		}
	}
	slices.Sort(s.chosen)
	var rows []event
	for _, i := range s.chosen {
		rows = append(rows, events[i])
	}
	return rows
}

// take gives an event a row if one is left. An election brings along the fault that most likely
// caused it.
func (s *selection) take(i int) {
	if i < 0 || len(s.chosen) == s.limit || slices.Contains(s.chosen, i) {
		return
	}
	s.chosen = append(s.chosen, i)
	if s.events[i].class == election {
		s.take(s.cause(i))
	}
}

// cause returns the last event that hit the previous leader while it still led, or -1.
func (s *selection) cause(elected int) int {
	for i := elected - 1; i > 0 && s.events[i].class != election; i-- {
		if s.events[i].names(s.events[i-1].leader) {
			return i
		}
	}
	return -1
}

// best returns the event of these classes whose kind has the fewest rows, and among those the one
// that is furthest from any row. It returns -1 if none is left.
func (s *selection) best(classes ...class) int {
	best := -1
	fewest := math.MaxInt
	var widest time.Duration
	for i, e := range s.events {
		if !slices.Contains(classes, e.class) || slices.Contains(s.chosen, i) {
			continue
		}
		alike := 0
		gap := time.Duration(math.MaxInt64)
		for _, j := range s.chosen {
			gap = min(gap, (e.at - s.events[j].at).Abs())
			if s.events[j].kind == e.kind {
				alike++
			}
		}
		if e.class == fault && alike >= maxAlike {
			continue
		}
		if alike < fewest || alike == fewest && gap > widest {
			best = i
			fewest = alike
			widest = gap
		}
	}
	return best
}

func lastIndex(events []event, match func(event) bool) int {
	for i, e := range slices.Backward(events) {
		if match(e) {
			return i
		}
	}
	return -1
}

// names reports whether the event's text mentions a member.
func (e *event) names(member string) bool {
	words := strings.FieldsFunc(e.text,
		func(r rune) bool { return strings.ContainsRune(" ',:;", r) })
	return slices.Contains(words, member)
}
