package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/sim/setup"
)

const usage = `detcd-sim runs detcd clusters in a deterministic simulator, injects faults, and
checks invariants. On a given commit, a seed reproduces its run exactly.

Usage:
  detcd-sim -seed=42 -timeline       run one seed, and show what happened
  detcd-sim -seed=42                 print its result; minimize and explain a failure
  detcd-sim -seed=42 -kind=disk      run a short one that stresses one subsystem
  detcd-sim -seed=7 -members=9 -faults=partition,crash -duration=5m -clients=20
                                     override what the seed draws; also for many seeds
  detcd-sim [-from=1] [-seeds=1000]  run every kind for many seeds, on all CPUs
  detcd-sim -for=1h -keep-going      the same for an hour; group failures by invariant
  detcd-sim -plan=FILE               run a plan

Commands (add -h for their flags):
  detcd-sim shrink -seed=42 -o FILE  minimize a failing seed or plan
  detcd-sim plan -seed=42 -o FILE    write a seed's setup and faults as an editable plan
  detcd-sim diff A B                 find the first event at which two traces differ
  detcd-sim debug -seed=42 -at=N     stop in Delve at event N

To test your own program (docs/detcdtest.md):
  detcd-sim serve -seed=42           serve a cluster with faults on loopback ports
  detcd-sim replay -seed=42 ./pkg    run a Go test of package detcdtest exactly, in WebAssembly

In the result line, fingerprint is a hash of all events, and ops counts client
requests. members= also counts every member that was added later, and faults= how
often each fault of -faults was injected.

The exit code is 1 if a seed fails, if 500 or more seeds miss a floor of verdicts or
exceed a ceiling of exemptions, or if 3,000 or more miss a coverage mark. It is 2 for an
unknown flag or argument.

Flags:
`

// The help of flags that several commands share.
const (
	mixedHelp   = "start clusters with mixed builds, one format version apart"
	withoutHelp = "disable this `invariant`, to see whether another one catches the same bug"
	procsHelp   = "`number` of parallel processes"
	runsHelp    = "`number` of runs to spend minimizing a failure"
)

type flags struct {
	from, seeds uint64
	duration    time.Duration
	procs       int
	asJSON      bool
	keepGoing   bool
	limit       time.Duration
	seed        uint64
	plan        string
	plans       bool
	shrinkTime  time.Duration
	shrinkRuns  int
	stopAt      uint64
	trace       string
	story       string
	timeline    bool
	batch       bool
	noExplain   bool
	outputDir   string
	kind        string
	overrides   setup.Overrides
	mixed       bool
	without     string
	marks       bool
	rareFile    string
	profile     string
}

func (f *flags) define() *flag.FlagSet {
	set := flag.NewFlagSet("detcd-sim", flag.ContinueOnError)
	set.Usage = func() {
		fmt.Fprint(set.Output(), usage)
		set.PrintDefaults()
	}
	set.Uint64Var(&f.from, "from", 1, "first `seed`")
	set.Uint64Var(&f.seeds, "seeds", 1000, "`number` of seeds")
	set.Var(parse.DurationFlag(&f.duration, 0), "for",
		"start no more seeds after this `time`; without -seeds, that is the only limit")
	set.IntVar(&f.procs, "procs", runtime.NumCPU(), procsHelp)
	set.BoolVar(&f.asJSON, "json", false, "print the summary of many seeds as JSON")
	set.BoolVar(&f.keepGoing, "keep-going", false, "continue after a seed fails")
	set.Var(parse.DurationFlag(&f.limit, defaultRunTimeout), "limit",
		"`timeout` for each run; one event may take a quarter of it")
	set.BoolVar(&f.marks, "marks", false, "add coverage marks and detailed counts to the summary")
	set.StringVar(&f.rareFile, "rare", "", "list the seeds that reached rare marks in this `file`")

	set.Uint64Var(&f.seed, "seed", 0, "run only this `seed`")
	set.StringVar(&f.plan, "plan", "", "run the plan in this `file`")
	set.BoolVar(&f.timeline, "timeline", false,
		"with -seed or -plan: print the setup, main events, checks and verdict")
	set.StringVar(&f.story, "story", "", "with -seed or -plan: write a readable log to this `file`")
	set.StringVar(&f.trace, "trace", "", "with -seed or -plan: write every event to this `file`")
	set.IntVar(&f.shrinkRuns, "runs", 300, "with -seed: "+runsHelp)
	set.Var(parse.DurationFlag(&f.shrinkTime, noTimeLimit), "shrink",
		"with -seed: minimize for this `time` instead of -runs; 0 skips it")

	set.StringVar(&f.outputDir, "pictures", os.TempDir(),
		"`directory` for minimized plans and diagrams of non-linearizable histories")
	defineKind(set, &f.kind)
	f.overrides.Define(set)
	set.BoolVar(&f.mixed, "mixed", false, mixedHelp)
	set.StringVar(&f.without, "without", "", withoutHelp)

	set.BoolVar(&f.batch, "batch", false, "internal: run seeds as a worker, and print JSON lines")
	set.BoolVar(&f.plans, "plans", false, "internal: run plans from standard input as a worker")
	set.BoolVar(&f.noExplain, "untold", false, "with -batch: do not explain failures")
	set.StringVar(&f.profile, "profile", "", "with -batch: write a CPU profile to this `file`")
	set.Uint64Var(&f.stopAt, "at", 0, "internal: the `event` at which detcd-sim debug stops")
	return set
}

// The values of -kind that name no focused run.
const wholeRun, allKinds = setup.KindWhole, "all"

// kinds returns the sim.Options.Kind of each run of a seed, the cheap ones first. It leaves out
// the kinds that cannot have the overrides.
func (f *flags) kinds() []string {
	switch {
	case f.kind == allKinds || f.kind == "" && !f.mixed && !f.batch:
		return slices.DeleteFunc(append(slices.Clone(setup.Kinds), ""),
			func(kind string) bool { return f.overrides.Check(kind) != nil })
	case f.kind == wholeRun:
		return []string{""}
	}
	return []string{f.kind}
}

// defineKind defines the flag -kind.
func defineKind(set *flag.FlagSet, kind *string) {
	help := "run only this `kind`: " + wholeRun + ", " + strings.Join(setup.Kinds, ", ") +
		". One seed defaults to " + wholeRun + ", and many to " + allKinds
	set.Func("kind", help, func(value string) error {
		*kind = value
		return checkOverrides(setup.Overrides{}, value, "")
	})
}

// checkOverrides refuses overrides that contradict each other, -kind or -plan.
func checkOverrides(o setup.Overrides, kind, plan string) error {
	if plan != "" && !o.IsZero() {
		return errors.New("-members, -faults, -duration and -clients change a seed's run: " +
			"remove them, and edit the plan instead")
	}
	if kind == allKinds {
		kind = wholeRun
	}
	return o.Check(kind)
}

// parseFlags refuses positional arguments. Package flag ignores them and every flag after them, so
// a typo would start 1,000 seeds. An error has been printed already.
func parseFlags(set *flag.FlagSet, args []string) error {
	if err := set.Parse(args); err != nil {
		return flag.ErrHelp
	}
	if set.NArg() > 0 {
		fmt.Fprintf(set.Output(), "%s: unexpected argument %q. Select a seed with -seed=N, "+
			"or see detcd-sim help\n", set.Name(), set.Arg(0))
		return flag.ErrHelp
	}
	return nil
}

// help prints the usage of the program, or of the command that args name.
func help(args []string, out io.Writer) error {
	commands := []string{"shrink", "plan", "debug", "serve", "replay"}
	if len(args) > 0 && slices.Contains(commands, args[0]) {
		_ = run([]string{args[0], "-h"}, out) // always flag.ErrHelp
		return nil
	}
	set := new(flags).define()
	set.SetOutput(out)
	set.Usage()
	return nil
}
