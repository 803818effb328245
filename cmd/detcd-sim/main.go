// Command detcd-sim runs the deterministic simulator: one seed, or many in parallel processes. It
// also minimizes and debugs failures. See "detcd-sim help".
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"time"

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

func run(args []string, out io.Writer) error {
	if len(args) > 0 {
		switch args[0] {
		case "help":
			return help(args[1:], out)
		case "diff":
			return diff(args[1:], out)
		case "plan":
			return writePlan(args[1:], out)
		case "debug":
			return debugCommand(args[1:])
		case "shrink":
			return shrinkCommand(args[1:], out)
		case "serve":
			return serveCommand(args[1:], out)
		case "replay":
			return replayCommand(args[1:], out)
		}
	}
	var f flags
	set := f.define()
	if err := parseFlags(set, args); err != nil {
		return err
	}
	if err := checkOverrides(f.overrides, f.kind, f.plan); err != nil {
		return err
	}
	if f.stopAt == 0 { // a debugger may pause indefinitely
		go watchForLoops(f.limit)
	}
	given := map[string]bool{}
	set.Visit(func(g *flag.Flag) { given[g.Name] = true })
	if f.duration > 0 && !given["seeds"] {
		f.seeds = math.MaxInt32
	}
	if given["shrink"] && !given["runs"] {
		f.shrinkRuns = math.MaxInt
	}
	switch {
	case f.duration > 0 && (given["seed"] || f.plan != "" || f.batch):
		return errors.New("-for bounds a batch of seeds: use it with -from, not -seed or -plan")
	case given["seed"] || f.plan != "":
		return runOne(f, out)
	case f.trace != "" || f.story != "" || f.timeline:
		return errors.New("-timeline, -story and -trace describe one run: add -seed=N or -plan=FILE")
	case f.plans:
		return runPlans(f, os.Stdin, out)
	case f.batch:
		return runBatch(f, out)
	}
	return runMany(f, out)
}

// runOne runs one seed or plan in this process.
func runOne(f flags, out io.Writer) error {
	o := sim.Options{Seed: f.seed, Kind: f.kind, Mixed: f.mixed, Without: f.without,
		StopAt: f.stopAt, Timeline: f.timeline, Overrides: f.overrides}
	if f.plan != "" {
		var err error
		o.Plan, err = sim.ReadPlanFile(f.plan)
		if err != nil {
			return err
		}
	}
	for _, output := range []struct {
		path string
		out  *io.Writer
	}{{f.trace, &o.Trace}, {f.story, &o.Story}} {
		if output.path == "" {
			continue
		}
		file, err := os.Create(output.path)
		if err != nil {
			return err
		}
		defer file.Close()
		*output.out = file
	}
	r := sim.Simulate(o)
	for _, warning := range r.Warnings {
		fmt.Fprintln(os.Stderr, "warning:", warning)
	}
	fmt.Fprintln(out, r.Timeline+r.Line())
	if r.Failure == nil {
		return nil
	}
	if r.Timeline != "" {
		return errFailed // the timeline names the command for the full report
	}
	if f.shrinkTime > 0 && o.Plan == nil && o.Story == nil && o.Trace == nil && o.StopAt == 0 {
		if err := explainMinimized(o, f, out); err == nil {
			return errFailed
		}
	}
	fmt.Fprint(out, sim.Explain(r, fileCreator(f.outputDir)))
	return errFailed
}

// explainMinimized minimizes a failure, and reports on the resulting plan. Minimizing can fail.
func explainMinimized(o sim.Options, f flags, out io.Writer) error {
	fmt.Fprintln(out, "minimizing the failure (-shrink=0 skips this, and -runs=N bounds it)")
	plan, _, err := minimize(o, shrinkBound{procs: f.procs, runs: f.shrinkRuns, time: f.shrinkTime})
	if err == nil {
		err = savePlan(plan, filepath.Join(f.outputDir, fmt.Sprintf("detcd-seed-%d.plan", o.Seed)))
	}
	if err != nil {
		fmt.Fprintln(out, err)
		return err
	}
	fmt.Fprintf(out, "minimized plan saved to %s: %s\n", plan.Path, shrink.Size(plan))
	return explainPlan(plan, sim.Options{Mixed: o.Mixed, Without: o.Without}, f.outputDir, out)
}

func fileCreator(dir string) func(string) (string, io.WriteCloser, error) {
	return func(name string) (string, io.WriteCloser, error) {
		path := filepath.Join(dir, name)
		file, err := os.Create(path)
		return path, file, err
	}
}

// report is the JSON line that a worker prints for each run.
type report struct {
	Result sim.Result
	Line   string
	Story  string        // of a failure
	CPU    time.Duration // including the checks
}

// runBatch runs seeds sequentially, and prints a report for each run.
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
		for _, kind := range f.kinds() {
			before := cpuTime()
			r := sim.Simulate(sim.Options{Seed: seed, Kind: kind, Mixed: f.mixed, Without: f.without,
				Overrides: f.overrides})
			rep := report{Result: r, Line: r.Line(), CPU: cpuTime() - before}
			if r.Failure != nil && !f.noExplain {
				rep.Story = sim.Explain(r, fileCreator(f.outputDir))
			}
			rep.Result.Visualize = nil
			if err := enc.Encode(rep); err != nil {
				return err
			}
		}
	}
	return nil
}

func diff(args []string, out io.Writer) error {
	if len(args) != 2 {
		return errors.New("diff compares two files written by -trace: detcd-sim diff A B")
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
	event, lineA, lineB, err := sim.FirstDifference(a, b)
	switch {
	case err != nil:
		return err
	case event == 0:
		fmt.Fprintln(out, "the traces are equal")
		return nil
	}
	fmt.Fprintf(out, "the traces first differ at event %d\n%s\n%s\n", event, orEnd(lineA), orEnd(lineB))
	return errFailed
}

func orEnd(line string) string {
	if line == "" {
		return "(the trace ends here)"
	}
	return line
}
