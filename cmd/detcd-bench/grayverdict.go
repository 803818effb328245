package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// confirmingRuns is the number of runs in which a cell must be worse. Until then it is a suspect.
const confirmingRuns = 3

// clusterCell holds the findings that belong to no client.
const clusterCell = "cluster"

// findings has the ways in which a contender is worse than a reference, by cell.
type findings map[string][]string

// judge pairs the runs of one row. It returns the cells that are worse in every pair, with the
// reasons of the last.
func judge(runs, referenceRuns []grayResult) (worse findings, pairs int) {
	pairs = min(len(runs), len(referenceRuns), confirmingRuns)
	for i := range pairs {
		found := compareResults(runs[i], referenceRuns[i])
		maps.DeleteFunc(found, func(cell string, reasons []string) bool {
			return len(reasons) == 0 || i > 0 && worse[cell] == nil
		})
		worse = found
	}
	return worse, pairs
}

func compareResults(r, reference grayResult) findings {
	found := findings{}
	for client, cell := range reference.Cells {
		if hasLeader, checked := reference.Checks[checkLeader]; checked && !hasLeader {
			// Without a leader its watches had no events to miss, so they prove nothing.
			cell.Lost = map[string][]int{lostLease: cell.Lost[lostLease],
				lostBusy: r.Cells[client].Lost[lostBusy], lostQuiet: r.Cells[client].Lost[lostQuiet]}
		}
		found[client] = compareCells(r.Cells[client], cell)
	}
	for _, check := range slices.Sorted(maps.Keys(reference.Checks)) {
		if reference.Checks[check] && !r.Checks[check] {
			found[clusterCell] = append(found[clusterCell], fmt.Sprintf("fails %q", check))
		}
	}
	return found
}

func compareCells(c, reference grayCell) (reasons []string) {
	const margin = 1 + 1e-9 // percentage points; rounding must not turn exactly 1 into more
	failed := c.Settled.failedPercent()
	referenceFailed := reference.Settled.failedPercent()
	// A poller is worse at under half the throughput, unless both complete few polls.
	slow := 2*c.Polls < reference.Polls && 5*(reference.Polls-c.Polls) > c.PollsDue
	if failed-referenceFailed > margin {
		reasons = append(reasons, fmt.Sprintf("%.3g%% fail vs %.3g%%", failed, referenceFailed))
	} else if slow {
		reasons = append(reasons, fmt.Sprintf("%d polls vs %d", c.Polls, reference.Polls))
	}
	for _, kind := range slices.Sorted(maps.Keys(c.Lost)) {
		keptThere := func(member int) bool { return !slices.Contains(reference.Lost[kind], member) }
		if slices.ContainsFunc(c.Lost[kind], keptThere) {
			reasons = append(reasons, "loses "+kind)
		}
	}
	return reasons
}

// failedPercent takes a client that could not send any request for a complete failure.
func (c grayCounts) failedPercent() float64 {
	if c.Requests == 0 {
		return 100
	}
	return 100 * float64(c.failed()) / float64(c.Requests)
}

// passRate returns the share of a probe's rounds after graySettle that passed.
func passRate(outcomes string) float64 {
	if len(outcomes) < 2 {
		return 0
	}
	return float64(strings.Count(outcomes[1:], string(probePassed))) / float64(len(outcomes)-1)
}

// probesWorse returns a member's probes that fail in at least half of the rounds more than the
// reference's. A smaller difference is usually one of timing.
func probesWorse(probes, reference map[string]string) (names []string) {
	for _, p := range grayProbes {
		if passRate(reference[p.name])-passRate(probes[p.name]) >= 0.5 {
			names = append(names, p.name)
		}
	}
	return names
}
