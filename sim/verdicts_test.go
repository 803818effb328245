package sim

import (
	"crypto/rand"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/report/counts"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
)

// A wrong exemption hides bugs, so each must stand in the table that the summary counts.
func TestAllowedExits_AreExemptions(t *testing.T) {
	defer func(was io.Reader) { rand.Reader = was }(rand.Reader)
	for _, e := range scenario.New(setup.Draw(1, nil), nil, false).AllowedExits {
		named := func(x skips.Exemption) bool { return x.Name == e.Exemption }
		if !slices.ContainsFunc(skips.Exemptions, named) {
			t.Errorf("sim/check/skips lacks the exemption %q", e.Exemption)
		}
	}
}

// An exemption that may apply in every run cannot be seen to spread.
func TestCeilings_LimitAllButTheExemptionsOfTheSetup(t *testing.T) {
	const runs = 1000
	for _, kind := range []string{"", setup.KindDisk} {
		for _, e := range skips.Exemptions {
			var n counts.Counts
			n.Exemptions.Add(e.Name, runs-runs/20)
			missed := strings.Join(skips.Missed(kind, &n, runs), "\n")
			limited := strings.Contains(missed, `"`+e.Name+`"`)
			if !limited && e != skips.BeyondPorcupine {
				t.Errorf("%q may apply in nearly all runs of the kind %q", e.Name, kind)
			}
		}
	}
}

func TestFloors_CoverEveryScenario(t *testing.T) {
	all := slices.Concat(steadyChecks, restChecks, scenarios, dataChecks, disasters, migrations)
	for _, p := range all {
		covers := func(f skips.Floor) bool { return string(f.Check) == p.Name && f.Verdicts > 0 }
		if !slices.ContainsFunc(skips.Floors, covers) {
			t.Errorf("the scenario %q has no floor", p.Name)
		}
	}
}

func TestFloors_FailABatchThatChecksTooLittle(t *testing.T) {
	for want, weaken := range map[string]func(*counts.Counts){
		"":                         func(*counts.Counts) {},
		"steady state: 0 verdicts": func(n *counts.Counts) { delete(n.Verdicts, "calm") },
		"1000000 skips, below 80%": func(n *counts.Counts) { n.Skips.Add("lease deadlines", 1e6) },
		"busy":                     func(n *counts.Counts) { n.BusyRuns = 333 },
		"large":                    func(n *counts.Counts) { n.LargeRuns = 99 },
		"no workload":              func(n *counts.Counts) { n.IdleFaultMillis = 5 },
		`"late term" applied`:      func(n *counts.Counts) { n.Exemptions.Add("late term", 999) },
	} {
		batch := Totals{Runs: 1000}
		batch.Counts = counts.Counts{BusyRuns: 334, LargeRuns: 100, FaultMillis: 100}
		for _, f := range skips.Floors {
			batch.Counts.Verdicts.Add(string(f.Check), f.Verdicts)
		}
		weaken(&batch.Counts)
		got := strings.Join(batch.MissedFloors(), "; ")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("missed floors: %q, want %q", got, want)
		}
	}
}
