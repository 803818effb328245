package model

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
)

// This file checks core.GapAfter on every short sequence of writes, pauses and restores. A restore
// continues any state that a cluster has ever had, and sees no trace of the later ones. The clock
// is right, and no cluster writes faster than it counts.

// timeline is all that the clusters of one operator have done.
type timeline struct {
	now time.Time
	// revisions has each revision that a client may have seen. The last is the running cluster's.
	revisions []int64
	steps     []string
}

// firstRevision chooses where a cluster begins whose data ends at a revision.
type firstRevision func(now time.Time, restored int64) int64

// findReuse returns the steps to a revision that is not above all earlier ones, or nil.
func (t timeline) findReuse(first firstRevision, depth int) []string {
	if depth == 0 {
		return nil
	}
	for _, pause := range []time.Duration{time.Millisecond, 3 * time.Hour} {
		now := t.now.Add(pause)
		next := map[string]int64{"write": t.revisions[len(t.revisions)-1] + 1}
		for _, restored := range t.revisions {
			next[fmt.Sprint("restore revision ", restored)] = first(now, restored)
		}
		for step, revision := range next {
			steps := append(slices.Clip(t.steps), fmt.Sprintf("after %v, %s: %d", pause, step, revision))
			if revision <= slices.Max(t.revisions) {
				return steps
			}
			later := timeline{now, append(slices.Clip(t.revisions), revision), steps}
			if found := later.findReuse(first, depth-1); found != nil {
				return found
			}
		}
	}
	return nil
}

func findReuse(first firstRevision) []string {
	depth := 4
	if *full {
		depth = 6
	}
	start := timeline{now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), revisions: []int64{1}}
	return start.findReuse(first, depth)
}

func TestGaps_NoRevisionIsReused(t *testing.T) {
	gap := func(now time.Time, restored int64) int64 { return core.GapAfter(now, restored, 0).Next }
	if steps := findReuse(gap); steps != nil {
		t.Errorf("a revision is reused by:%s", show(steps))
	}
}

func TestGaps_FindsCounterexamples(t *testing.T) {
	for name, first := range map[string]firstRevision{
		"no gap":       func(_ time.Time, restored int64) int64 { return restored + 1 },
		"a fixed bump": func(_ time.Time, restored int64) int64 { return restored + 1e9 },
		"the clock, or a margin": func(now time.Time, restored int64) int64 {
			start, _ := core.StartRevision(now, restored)
			return start
		},
	} {
		steps := findReuse(first)
		if steps == nil {
			t.Errorf("with %s, no revision is reused", name)
		}
		t.Logf("with %s, a revision is reused by:%s", name, show(steps))
	}
}
