// Command detcd-sim runs many seeds of the simulator on all cores, each batch of seeds in a process of its own, and adds up what they
// reached.
//
//	detcd-sim                     1,000 seeds from 1 on
//	detcd-sim -from=1 -seeds=50   these
//	detcd-sim -seed=42             one seed, in this process; the line, and on failure the story
//	detcd-sim -seed=42 -story=f    the same, with all that happened in the file f, for a person
//	detcd-sim -seed=42 -trace=f    the same, with a line for each event in the file f
//	detcd-sim diff A B            the first event in which two traces part
//	detcd-sim plan -seed=42 -o f   what the seed decides, written down: a plan (see plan.Plan)
//	detcd-sim -plan=f             the run that a plan tells
//	detcd-sim debug -at=N -seed=42  stops in Delve where the run's N-th event begins; likewise with -plan
//	detcd-sim shrink -seed=42 -o f the smallest plan that fails as the seed does; likewise with -plan
//
// It exits with 1 if any seed has failed, or if 3,000 seeds or more have missed a mark.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"time"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/shrink"
)

var errFailed = errors.New("a seed has failed")

func main() {
	err := run(os.Args[1:], os.Stdout)
	switch {
	case err == nil:
	case errors.Is(err, errFailed):
		os.Exit(1)
	case errors.Is(err, flag.ErrHelp):
		os.Exit(2)
	default:
		fmt.Fprintln(os.Stderr, "detcd-sim:", err)
		os.Exit(1)
	}
}

type flags struct {
	from, seeds uint64
	procs       int
	asJSON      bool
	keepGoing   bool
	limit       time.Duration
	one         uint64
	plan        string
	plans       bool
	shrink      time.Duration
	at          uint64
	trace       string
	story       string
	batch       bool
	untold      bool
	pictures    string
	mixed       bool
	without     string
	marks       bool
	rare        string
	profile     string
}

func run(args []string, out io.Writer) error {
	if len(args) > 0 {
		switch args[0] {
		case "diff":
			return diff(args[1:], out)
		case "plan":
			return writePlan(args[1:], out)
		case "debug":
			return inDebugger(args[1:])
		case "shrink":
			return shrinkCommand(args[1:], out)
		}
	}
	var f flags
	set := flag.NewFlagSet("detcd-sim", flag.ContinueOnError)
	set.Uint64Var(&f.from, "from", 1, "first `seed`")
	set.Uint64Var(&f.seeds, "seeds", 1000, "`number` of seeds")
	set.IntVar(&f.procs, "procs", runtime.NumCPU(), "`processes` at a time")
	set.BoolVar(&f.asJSON, "json", false, "print the summary as JSON")
	set.BoolVar(&f.keepGoing, "keep-going", false, "go on after a seed has failed")
	set.Var(parse.DurationFlag(&f.limit, hungAfter), "limit",
		"`time` that one seed may take before it counts as hung")
	set.Uint64Var(&f.one, "seed", 0, "run this `seed` only, in this process")
	set.StringVar(&f.plan, "plan", "", "run what the plan in this `file` tells, in this process")
	set.BoolVar(&f.plans, "plans", false, "run plans from the standard input for a detcd-sim that started this one")
	set.Var(parse.DurationFlag(&f.shrink, 30*time.Second), "shrink",
		"with -seed: `time` to make a failure small before it is told; 0: it is told as it came")
	set.Uint64Var(&f.at, "at", 0, "the `step` at which the debugger stops that detcd-sim debug has started")
	set.StringVar(&f.trace, "trace", "", "with -seed: write a line for each event to this `file`")
	set.StringVar(&f.story, "story", "", "with -seed: write all that happens, for a person, to this `file`")
	set.StringVar(&f.pictures, "pictures", os.TempDir(), "`directory` for pictures of histories that are wrong, and for plans of failures")
	set.BoolVar(&f.batch, "batch", false, "run seeds in this process and print results for a detcd-sim that started it")
	set.BoolVar(&f.untold, "untold", false, "with -batch: do not explain failures")
	set.BoolVar(&f.mixed, "mixed", false, "begin each run of several members with two builds, of which the older reads one format version less")
	set.StringVar(&f.without, "without", "", "do not hold this `promise`, to see whether another one notices the same")
	set.BoolVar(&f.marks, "marks", false, "list all marks, not only those that few seeds have reached")
	set.StringVar(&f.rare, "rare", "", "write the seeds that have reached rare marks to this `file`, each with the command that runs it again")
	set.StringVar(&f.profile, "profile", "", "with -batch: write a profile of the processor's time to this `file` (make sim-profile)")
	if err := set.Parse(args); err != nil {
		return flag.ErrHelp
	}
	given := false
	set.Visit(func(g *flag.Flag) { given = given || g.Name == "seed" })
	switch {
	case given || f.plan != "":
		return runOne(f, out)
	case f.trace != "" || f.story != "":
		return errors.New("-trace and -story tell of one run: name it with -seed")
	case f.plans:
		return runPlans(f, os.Stdin, out)
	case f.batch:
		return runBatch(f, out)
	}
	return runMany(f, out)
}

// runOne runs one seed here.
func runOne(f flags, out io.Writer) error {
	o := sim.Options{Seed: f.one, Mixed: f.mixed, Without: f.without, StopAt: f.at}
	if f.plan != "" {
		var err error
		if o.Plan, err = sim.ReadPlanFile(f.plan); err != nil {
			return err
		}
	}
	for _, to := range []struct {
		path string
		out  *io.Writer
	}{{f.trace, &o.Trace}, {f.story, &o.Story}} {
		if to.path == "" {
			continue
		}
		file, err := os.Create(to.path)
		if err != nil {
			return err
		}
		defer file.Close()
		*to.out = file
	}
	r := sim.Simulate(o)
	fmt.Fprintln(out, r.Line())
	if r.Failure == nil {
		return nil
	}
	if f.shrink > 0 && o.Plan == nil && o.Story == nil && o.Trace == nil && o.StopAt == 0 {
		if err := tellSmall(o, f, out); err == nil {
			return errFailed
		}
	}
	fmt.Fprint(out, sim.Explain(r, picturesIn(f.pictures)))
	return errFailed
}

// tellSmall tells a failure by the smallest plan that has it, too. There may be none.
func tellSmall(o sim.Options, f flags, out io.Writer) error {
	fmt.Fprintf(out, "making the failure small, for up to %v (-shrink=0 tells it as it came)\n", f.shrink)
	plan, _, err := makeSmall(o, f.procs, f.shrink)
	if err == nil {
		err = savePlan(plan, filepath.Join(f.pictures, fmt.Sprintf("detcd-seed-%d.plan", o.Seed)))
	}
	if err != nil {
		fmt.Fprintln(out, err)
		return err
	}
	fmt.Fprintf(out, "made small, it is in %s: %s\n", plan.Path, shrink.Size(plan))
	return tell(plan, sim.Options{Mixed: o.Mixed, Without: o.Without}, out)
}

func picturesIn(dir string) func(string) (string, io.WriteCloser, error) {
	return func(name string) (string, io.WriteCloser, error) {
		path := filepath.Join(dir, name)
		file, err := os.Create(path)
		return path, file, err
	}
}

// report is what a batch prints of each seed, a line of JSON.
type report struct {
	Result sim.Result
	Line   string
	Story  string        // of a failure
	CPU    time.Duration // that the seed took, checks and all
}

// runBatch runs seeds one after the other, and prints a report of each.
func runBatch(f flags, out io.Writer) error {
	defer runtime.KeepAlive(tuneRuntime())
	if f.profile != "" {
		file, err := os.Create(f.profile)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	enc := json.NewEncoder(out)
	for seed := f.from; seed < f.from+f.seeds; seed++ {
		before := cpuTime()
		r := sim.Simulate(sim.Options{Seed: seed, Mixed: f.mixed, Without: f.without})
		rep := report{Result: r, Line: r.Line(), CPU: cpuTime() - before}
		if r.Failure != nil && !f.untold {
			rep.Story = sim.Explain(r, picturesIn(f.pictures))
		}
		rep.Result.Picture = nil
		if err := enc.Encode(rep); err != nil {
			return err
		}
	}
	return nil
}

func diff(args []string, out io.Writer) error {
	if len(args) != 2 {
		return errors.New("diff wants two files")
	}
	a, err := os.Open(args[0])
	if err != nil {
		return err
	}
	defer a.Close()
	b, err := os.Open(args[1])
	if err != nil {
		return err
	}
	defer b.Close()
	at, lineA, lineB, err := sim.FirstDifference(a, b)
	switch {
	case err != nil:
		return err
	case at == 0:
		fmt.Fprintln(out, "the traces are equal")
		return nil
	}
	fmt.Fprintf(out, "the traces part in line %d\n%s\n%s\n", at, orEnd(lineA), orEnd(lineB))
	return errFailed
}

func orEnd(line string) string {
	if line == "" {
		return "(the trace ends here)"
	}
	return line
}
