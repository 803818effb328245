//go:build !wasm || detcd_replay

package detcdtest

import (
	"math"
	"regexp"
	"slices"

	"github.com/detcd/detcd/sim/live"
)

const (
	// wholeTimeline is the most events that are shown without a selection.
	wholeTimeline = 30
	// These bound the events whose consequences an excerpt follows.
	maxErrors, maxRepeated, maxExpiries = 8, 6, 6
	// reactions are the calls of a host after its error, which show how the program handled it.
	reactions = 2
	// writesAfterExpiry is how many writes of a host are shown after its lease has expired.
	writesAfterExpiry = 3
)

// excerpt selects the faults, and follows their consequences. Those are errors, lease expiries and
// writes that took effect twice, the next calls and writes of their hosts, and the neighboring
// writes of the same keys. The last events show the test's checks.
type excerpt struct {
	events []live.Event
	keep   []bool
}

func selectExcerpt(events []live.Event) (keep []bool) {
	x := excerpt{events, slices.Repeat([]bool{len(events) <= wholeTimeline}, len(events))}
	for _, i := range append(distinctErrors(events), repeatedWrites(events)...) {
		host := events[i].Host
		isCall := func(e live.Event) bool { return e.Kind == live.CallEvent && e.Host == host }
		isWrite := func(e live.Event) bool { return isCall(e) && e.Key != "" }
		x.take(i, 1, reactions, isCall)
		x.takeWithNeighbors(append(x.take(i, 1, 1, isWrite), i)...)
	}
	// A host that does not know of its lease's end may overwrite the work of its successor.
	for _, i := range expiries(events) {
		x.keep[i] = true
		writes := func(e live.Event) bool { return e.Host == events[i].Host && e.Key != "" }
		x.takeWithNeighbors(x.take(i, 1, writesAfterExpiry, writes)...)
	}
	// Faults have no bound, as any may be the cause.
	for kind, n := range map[live.EventKind]int{
		live.FaultEvent: math.MaxInt, live.ClusterEvent: 3, live.NoteEvent: 8, live.CallEvent: 4,
	} {
		x.take(len(events), -1, n, func(e live.Event) bool { return e.Kind == kind })
	}
	return x.keep
}

// take keeps up to n matching events after (step 1) or before (step -1) an index, and returns them.
func (x excerpt) take(from, step, n int, matches func(live.Event) bool) (taken []int) {
	for i := from + step; i >= 0 && i < len(x.events) && len(taken) < n; i += step {
		if matches(x.events[i]) {
			x.keep[i] = true
			taken = append(taken, i)
		}
	}
	return taken
}

// takeWithNeighbors keeps events, and the previous and next write of the key of each.
func (x excerpt) takeWithNeighbors(indexes ...int) {
	for _, i := range indexes {
		x.keep[i] = true
		if key := x.events[i].Key; key != "" {
			writes := func(e live.Event) bool { return e.Key == key }
			x.take(i, -1, 1, writes)
			x.take(i, 1, 1, writes)
		}
	}
}

func expiries(events []live.Event) (indexes []int) {
	for i, e := range events {
		if e.Kind == live.ExpiryEvent {
			indexes = append(indexes, i)
		}
	}
	return bothEnds(indexes, maxExpiries)
}

// numbers matches what differs between the attempts of a retry loop: members, ids and revisions.
var numbers = regexp.MustCompile(`[0-9a-f]*[0-9][0-9a-f]*`)

// distinctErrors returns the first and the last of each series of like errors.
func distinctErrors(events []live.Event) (indexes []int) {
	type series struct{ host, text string }
	first, last := map[series]int{}, map[series]int{}
	for i, e := range events {
		if e.Kind != live.ErrorEvent {
			continue
		}
		s := series{e.Host, numbers.ReplaceAllString(e.Text, "")}
		if _, seen := first[s]; !seen {
			first[s] = i
		}
		last[s] = i
	}
	for s := range first {
		indexes = append(indexes, first[s], last[s])
	}
	slices.Sort(indexes)
	return bothEnds(slices.Compact(indexes), maxErrors)
}

// repeatedWrites returns the unacknowledged writes that took effect twice: their host's next
// successful write has the same key.
func repeatedWrites(events []live.Event) (indexes []int) {
	pending := map[string]int{} // by host
	for i, e := range events {
		if e.Key == "" || e.Kind != live.CallEvent && !e.Unacknowledged {
			continue
		}
		if first, ok := pending[e.Host]; ok && events[first].Key == e.Key {
			indexes = append(indexes, first)
		}
		delete(pending, e.Host)
		if e.Unacknowledged {
			pending[e.Host] = i
		}
	}
	return bothEnds(indexes, maxRepeated)
}

// bothEnds drops the middle of a list, to leave at most n items.
func bothEnds(indexes []int, n int) []int {
	if len(indexes) <= n {
		return indexes
	}
	return slices.Delete(indexes, n/2, len(indexes)-n/2)
}
