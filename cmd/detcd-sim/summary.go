package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/sim"
)

// table is text with a label before each line.
type table struct{ strings.Builder }

func (t *table) row(label, format string, args ...any) {
	fmt.Fprintf(t, "%-13s%s\n", label, fmt.Sprintf(format, args...))
}

// list writes items as one paragraph.
func (t *table) list(label string, items []string) {
	const width = 84
	line := ""
	for _, item := range items {
		if len(line)+len(item) > width {
			t.row(label, "%s", strings.TrimSpace(line))
			label, line = "", ""
		}
		line += item + ", "
	}
	t.row(label, "%s", strings.TrimSuffix(line, ", "))
}

// text returns the human-readable summary.
func (s *summary) text(details bool) string {
	var b table
	if details {
		s.details(&b)
	}
	t := &s.Totals
	w := &t.World
	c := &t.Counts
	b.row("processes", "%d crashes (%d power losses, %d during disk I/O), %d pauses",
		w.Crashes, w.PowerLosses, w.CrashedInDiskWork, w.Pauses)
	b.row("network", "%d partitions; %d messages: %d dropped, %d duplicated, %d corrupted",
		c.Partitions, w.Messages, w.Lost, w.Repeated, w.Garbled)
	b.row("disks", "%d torn writes, %d lost writes, %d failed fsyncs, %d out-of-space errors",
		w.TornWrites, w.LostWrites, w.FailedSyncs, w.DiskFull)
	b.row("corruption", "%d bit flips, %d bad sectors, %d misdirected writes, %d wiped members",
		c.BitFlips, c.Unreadable, w.Misdirected, c.Wiped)
	b.row("raft", "%d elections, %d snapshots installed, %d members added, %d removed",
		c.Leaders, c.Installed, c.Added, c.Removed)
	b.row("recovery", "%d files repaired, %d backups restored, %d recoveries from quorum loss",
		c.Scrubbed, c.Backups+c.Restored, c.LastMemberRecoveries)
	b.row("requests", "%d: %d succeeded, %d rejected, %d indeterminate",
		t.Ops, c.Answered, c.Refused, c.Unknown)
	b.row("porcupine", "%d successful requests linearizable, %d skipped",
		c.PorcupineChecked, c.PorcupineSkipped)
	b.row("services", "%d watch events, %d lease renewals, %d locks acquired, %d campaigns won",
		c.WatchEvents, c.Renewed, c.Locked, c.Elected)
	b.row("load", "%d runs with 50 or more writes/s during faults, %d with over 2,000 keys",
		c.BusyRuns, c.LargeRuns)
	b.row("fault time", "%v, %.1f%% of it after the last request",
		time.Duration(c.FaultMillis/1000)*time.Second,
		100*float64(c.IdleFaultMillis)/float64(max(1, c.FaultMillis)))
	b.list("verdicts", slices.DeleteFunc(t.Verdicts(), func(text string) bool {
		return !details && strings.HasSuffix(text, " 0") // in a large batch, its floor names it
	}))
	b.list("exemptions", t.Exemptions(false))
	b.row("simulated", "%v and %d events in %.1fs (%.0f simulated seconds per CPU second)",
		time.Duration(t.SimulatedSeconds)*time.Second, t.Events, s.Seconds, s.PerCPUSecond)
	var focused []string
	for _, kind := range slices.Sorted(maps.Keys(s.Focused)) {
		focused = append(focused, fmt.Sprintf("%d %s", s.Focused[kind].Runs, kind))
	}
	if len(focused) > 0 {
		b.row("focused runs", "%s", strings.Join(focused, ", "))
		b.row("", "they took %.0f%% of the CPU time; the rows above cover the whole runs",
			100*s.FocusedCPU.Seconds()/max(s.CPU+s.FocusedCPU, 1).Seconds())
	}
	return b.String()
}

// details adds the rows about the simulator's own coverage and speed.
func (s *summary) details(b *table) {
	t := &s.Totals
	c := &t.Counts
	b.row("marks", "%s", t.Marks.Table(true))
	b.row("faults", "by their names in plans: %v", c.Injected)
	b.row("seeds with", "crashes %d, partitions %d, torn writes %d, snapshots installed %d, "+
		"full disks %d, membership changes %d", t.WithCrashes, t.WithPartitions, t.WithTornWrites,
		t.WithInstalled, t.WithFull, t.WithChanges)
	for _, e := range t.Exemptions(true) {
		b.row("exemption", "%s", e)
	}
	b.row("auth", "allowed/denied: %v", c.Access)
	b.row("speed", "simulated seconds per CPU second: %.0f with 3 members, %.0f with gRPC, "+
		"%.0f without", s.PerCPUSecondOfThree, s.PerCPUSecondAsBytes, s.PerCPUSecondDirect)
	b.row("", "-json has all counters\n")
}

// maxFailedListed is how many failed seeds the verdict names. Each has its own report above.
const maxFailedListed = 10

// verdict returns the last lines of the output.
func (c *coordinator) verdict() string {
	ran := c.sum.Totals.Runs + c.sum.Hung
	text, subject := "", fmt.Sprintf("all %d seeds passed, but", ran)
	if len(c.failed) > 0 {
		subject = fmt.Sprintf("the %d seeds also", ran)
	}
	if missed := len(c.missedMarks()); missed > 0 {
		text += fmt.Sprintf("\nFAIL: %s missed %d of the coverage marks. "+
			"See \"What the seeds reach\" in sim/DESIGN.md\n", subject, missed)
	}
	if missed := c.missedFloors(); len(missed) > 0 {
		text += fmt.Sprintf("\nFAIL: %s checked too little:\n  %s\n", subject,
			strings.Join(missed, "\n  "))
	}
	switch {
	case len(c.failed) > 0:
		return text + c.failures(ran)
	case ran == 0:
		return "\nNo seeds were run.\n"
	case text != "":
		return text
	}
	return fmt.Sprintf("\nPASS: %d of %d seeds (%d to %d)\n",
		ran, c.flags.seeds, c.flags.from, c.flags.from+ran-1)
}

// listRuns names the first runs, as SEED or SEED/KIND.
func listRuns(runs []sim.Result) string {
	var names []string
	for _, r := range runs[:min(len(runs), maxFailedListed)] {
		names = append(names, strings.TrimSuffix(fmt.Sprint(r.Seed, "/", r.Kind), "/"))
	}
	if len(runs) > maxFailedListed {
		names = append(names, "…")
	}
	return strings.Join(names, " ")
}

// groupByInvariant lists failed runs by what they violate, the largest group first. One bug often
// fails many runs, and would hide the others.
func groupByInvariant(failed []sim.Result) (text string) {
	groups := map[string][]sim.Result{}
	for _, r := range failed {
		kind := "no result"
		if r.Failure != nil {
			kind = r.Failure.Kind()
		}
		groups[kind] = append(groups[kind], r)
	}
	kinds := slices.SortedFunc(maps.Keys(groups), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(groups[b]), len(groups[a])), cmp.Compare(a, b))
	})
	text = "\nFailed runs by invariant:\n"
	for _, kind := range kinds {
		text += fmt.Sprintf("%6d  %s: %s\n", len(groups[kind]), kind, listRuns(groups[kind]))
	}
	return text
}

// failures lists the failed runs of so many seeds.
func (c *coordinator) failures(ran uint64) string {
	slices.SortStableFunc(c.failed, func(a, b sim.Result) int { return cmp.Compare(a.Seed, b.Seed) })
	text := groupByInvariant(c.failed) + fmt.Sprintf("\nReproduce: %s\n", c.failed[0].Replay())
	if c.stop && c.flags.duration > 0 {
		text += "Stopped early; -keep-going continues after a failure.\n"
	} else if ran < c.flags.seeds {
		text += fmt.Sprintf("Stopped early; -keep-going runs all %d seeds.\n", c.flags.seeds)
	}
	seeds := map[uint64]bool{}
	for _, r := range c.failed {
		seeds[r.Seed] = true
	}
	list := listRuns(c.failed)
	if c.sum.Hung > 0 {
		list += fmt.Sprintf(" (%d timed out or crashed)", c.sum.Hung)
	}
	// A batch that stops at a focused run has not finished that seed.
	ran = max(ran, uint64(len(seeds)))
	return text + fmt.Sprintf("FAIL: %d of %d seeds failed: %s\n", len(seeds), ran, list)
}
