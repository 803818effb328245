//go:build !wasm || detcd_replay

package detcdtest

import (
	"math"
	"slices"

	"github.com/detcd/detcd/sim/live"
)

// quotas bound a short timeline by kind, so that thousands of calls cannot hide the errors. Faults
// have no bound, as the first may be the cause.
var quotas = map[live.EventKind]int{
	live.FaultEvent: math.MaxInt, live.ClusterEvent: 3, live.ErrorEvent: 8, live.NoteEvent: 8,
	live.CallEvent: 12,
}

const (
	// reactionCalls after an error show how the program handled it.
	reactionCalls = 2
	// finalCalls show the test's last responses.
	finalCalls = 4
)

// condense selects the events that most likely explain a failure at their end: the latest of each
// kind, except that calls which follow an error come before other calls.
func condense(events []live.Event) (keep []bool) {
	keep = make([]bool, len(events))
	used := map[live.EventKind]int{}
	take := func(i int) {
		if kind := events[i].Kind; !keep[i] && used[kind] < quotas[kind] {
			keep[i] = true
			used[kind]++
		}
	}
	lastError := ""
	var reactions []int
	for i, e := range slices.Backward(events) {
		switch {
		case e.Kind == live.CallEvent && used[e.Kind] >= finalCalls:
			reactions = append([]int{i}, reactions[:min(len(reactions), reactionCalls-1)]...)
		case e.Kind != live.ErrorEvent:
			take(i)
		case e.Text != lastError: // a retry loop repeats one error
			lastError = e.Text
			take(i)
			if keep[i] {
				for _, call := range reactions {
					take(call)
				}
			}
		}
	}
	for i := range slices.Backward(events) {
		if events[i].Kind == live.CallEvent {
			take(i)
		}
	}
	return keep
}
