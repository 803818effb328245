package sim

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/report/counts"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
)

// Line returns the run's one-line summary.
func (r *Result) Line() string {
	result := "ok"
	if r.Failure != nil {
		result = "FAILED(" + strings.ReplaceAll(r.Failure.Invariant, " ", "-") + ")"
	}
	if r.Kind != "" {
		result += " kind=" + r.Kind
	}
	return fmt.Sprintf("seed=%d fingerprint=%016x members=%d simulated=%ds events=%d ops=%d crashes=%d partitions=%d result=%s",
		r.Seed, r.Fingerprint, r.Members, int64(r.Simulated.Seconds()), r.Events, r.Ops, r.World.Crashes, r.Counts.Partitions, result+r.overridden())
}

// overridden shows what has come of the overrides: the measured length of the fault phase, and how
// often each selected fault was injected.
func (r *Result) overridden() (text string) {
	o := r.Overrides
	if o.Clients > 0 {
		text += fmt.Sprint(" clients=", o.Clients)
	}
	if o.Duration > 0 {
		text += fmt.Sprint(" duration=", time.Duration(r.Counts.FaultMillis)*time.Millisecond)
	}
	var faults []string
	for _, name := range o.Faults {
		switch name {
		case setup.NoFaults:
		case setup.MembershipFault:
			name += fmt.Sprint(":", r.Counts.Changes)
		default:
			name += fmt.Sprint(":", r.Counts.Injected[strings.ReplaceAll(name, "-", " ")])
		}
		faults = append(faults, name)
	}
	if len(faults) > 0 {
		text += " faults=" + strings.Join(faults, ",")
	}
	return text
}

// NeverInjected returns the kinds of faults that were never injected. The fixed seeds inject all.
func (t *Totals) NeverInjected() (never []string) {
	for _, name := range planNames().Faults {
		if t.Counts.Injected[name] == 0 {
			never = append(never, name)
		}
	}
	return never
}

// Totals sums the results of many runs.
type Totals struct {
	Runs, Failed uint64
	// These count the runs with crashes, partitions, torn writes, installed snapshots, full disks.
	WithCrashes, WithPartitions, WithTornWrites, WithInstalled, WithFull uint64
	// WithChanges counts the runs with membership changes.
	WithChanges      uint64
	Events, Ops      uint64
	SimulatedSeconds uint64
	World            world.Counts
	Counts           counts.Counts
	Marks            Marks
}

// Add adds one run.
func (t *Totals) Add(r Result) {
	t.Runs++
	if r.Failure != nil {
		t.Failed++
	}
	for _, counter := range []struct {
		n  uint64
		to *uint64
	}{
		{r.World.Crashes, &t.WithCrashes}, {r.Counts.Partitions, &t.WithPartitions}, {r.World.TornWrites, &t.WithTornWrites},
		{r.Counts.Installed, &t.WithInstalled}, {r.World.DiskFull, &t.WithFull}, {r.Counts.Changes, &t.WithChanges},
	} {
		if counter.n > 0 {
			*counter.to++
		}
	}
	t.Events += r.Events
	t.Ops += uint64(r.Ops)
	t.SimulatedSeconds += uint64(r.Simulated.Seconds())
	t.World.Add(r.World)
	t.Counts.Add(r.Counts)
	t.Marks.add(r.Seed, r.Marks)
}

// Verdicts lists each check with the number of its verdicts and skips.
func (t *Totals) Verdicts() (all []string) {
	for _, f := range skips.Reported(&t.Counts) {
		verdicts, skipped := t.Counts.Verdicts[string(f.Check)], t.Counts.Skips[string(f.Check)]
		text := fmt.Sprintf("%s %d", skips.Term(string(f.Check)), verdicts)
		if skipped > 0 {
			text += fmt.Sprintf(" (%d%%; %d skipped)", 100*verdicts/(verdicts+skipped), skipped)
		}
		all = append(all, text)
	}
	return all
}

// Exemptions lists those that applied, each with its number of runs; or all, with their reasons.
func (t *Totals) Exemptions(reasons bool) (all []string) {
	for _, e := range skips.Exemptions {
		if runs := t.Counts.Exemptions[e.Name]; reasons {
			all = append(all, fmt.Sprintf("%s %d: %s", e.Name, runs, e.Reason))
		} else if runs > 0 {
			all = append(all, fmt.Sprintf("%s %d", e.Name, runs))
		}
	}
	return all
}

// MissedFloors is MissedFloorsOf for whole runs.
func (t *Totals) MissedFloors() []string { return t.MissedFloorsOf("") }

// MissedFloorsOf describes the checks that gave too few verdicts in runs of one kind, and the
// exemptions that applied too often. It needs 500 runs or more.
func (t *Totals) MissedFloorsOf(kind string) []string {
	return skips.Missed(kind, &t.Counts, t.Runs-t.Failed)
}

// FirstDifference compares two traces, ignoring comments. It returns the number of the first
// differing line, or 0 if they are equal, and both lines. An empty line means that its trace has
// ended.
func FirstDifference(a, b io.Reader) (line int, lineA, lineB string, err error) {
	sa, sb := bufio.NewScanner(a), bufio.NewScanner(b)
	next := func(s *bufio.Scanner) (string, bool) {
		for s.Scan() {
			if l := s.Text(); !strings.HasPrefix(l, "#") {
				return l, true
			}
		}
		return "", false
	}
	for n := 1; ; n++ {
		la, oka := next(sa)
		lb, okb := next(sb)
		switch {
		case sa.Err() != nil:
			return 0, "", "", sa.Err()
		case sb.Err() != nil:
			return 0, "", "", sb.Err()
		case !oka && !okb:
			return 0, "", "", nil
		case la != lb:
			return n, la, lb, nil
		}
	}
}
