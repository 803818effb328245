package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/shrink"
)

// defaultRunTimeout is the time after which a run counts as hung.
const defaultRunTimeout = 2 * time.Minute

// shrinkBound limits the effort of a minimization.
type shrinkBound struct {
	procs, runs int
	time        time.Duration
}

// noTimeLimit leaves a minimization bounded by its runs.
const noTimeLimit = 24 * time.Hour

// shrinkCommand minimizes the failure of a seed or plan, and writes the resulting plan.
func shrinkCommand(args []string, out io.Writer) error {
	set := flag.NewFlagSet("detcd-sim shrink", flag.ContinueOnError)
	var o sim.Options
	set.Uint64Var(&o.Seed, "seed", 0, "shrink the failure of this `seed`")
	path := set.String("plan", "", "shrink the failure of the plan in this `file`")
	output := set.String("o", "", "write the minimized plan to this `file` (default: print it)")
	var bound shrinkBound
	set.IntVar(&bound.procs, "procs", runtime.NumCPU(), procsHelp)
	set.IntVar(&bound.runs, "runs", 3000, runsHelp)
	set.Var(parse.DurationFlag(&bound.time, noTimeLimit), "within",
		"minimize for this `time` instead of -runs; the plan then depends on the machine")
	defineKind(set, &o.Kind)
	o.Overrides.Define(set)
	set.BoolVar(&o.Mixed, "mixed", false, mixedHelp)
	set.StringVar(&o.Without, "without", "", withoutHelp)
	if err := parseFlags(set, args); err != nil {
		return err
	}
	if err := checkOverrides(o.Overrides, o.Kind, *path); err != nil {
		return err
	}
	given := map[string]bool{}
	set.Visit(func(g *flag.Flag) { given[g.Name] = true })
	if given["within"] && !given["runs"] {
		bound.runs = math.MaxInt
	}
	if *path != "" {
		var err error
		o.Plan, err = sim.ReadPlanFile(*path)
		if err != nil {
			return err
		}
	}
	go watchForLoops(defaultRunTimeout)
	plan, runs, err := minimize(o, bound)
	if err != nil {
		return err
	}
	if *output == "" {
		if _, err := io.WriteString(out, plan.String()); err != nil {
			return err
		}
	} else {
		if err := savePlan(plan, *output); err != nil {
			return err
		}
		fmt.Fprintf(out, "%s: %s; %d runs\n", *output, shrink.Size(plan), runs)
	}
	return explainPlan(plan, o, os.TempDir(), out)
}

// minimize returns a minimized plan that fails like the run of o, and the number of runs used.
func minimize(o sim.Options, bound shrinkBound) (*plan.Plan, int, error) {
	deadline := time.Now().Add(bound.time)
	pool := &workerPool{}
	for range max(1, bound.procs) {
		flags := []string{"-plans", fmt.Sprintf("-mixed=%v", o.Mixed), "-without=" + o.Without}
		pool.workers = append(pool.workers, &worker{flags: flags})
	}
	defer pool.stop()
	plan, err := shrink.Bounded(o, bound.runs, func(kind string) shrink.Trial {
		pool.failureKind = kind
		return pool.try
	}, func() bool { return pool.err != nil || time.Now().After(deadline) })
	return plan, pool.runs, errors.Join(pool.err, err)
}

func savePlan(plan *plan.Plan, path string) error {
	plan.Path = path
	return os.WriteFile(path, []byte(plan.String()), 0o644)
}

// explainPlan runs a failing plan, and prints its failure report. Diagrams go to dir.
func explainPlan(plan *plan.Plan, o sim.Options, dir string, out io.Writer) error {
	o.Plan = plan
	r := sim.Simulate(o)
	if r.Failure == nil {
		return fmt.Errorf("nondeterministic run: the plan failed before, but now passes: %s", r.Line())
	}
	_, err := io.WriteString(out, sim.Explain(r, fileCreator(dir)))
	return err
}

// writePlan writes a seed's choices as a plan.
func writePlan(args []string, out io.Writer) error {
	set := flag.NewFlagSet("detcd-sim plan", flag.ContinueOnError)
	o := sim.Options{RecordPlan: true}
	set.Uint64Var(&o.Seed, "seed", 1, "write the plan of this `seed`")
	defineKind(set, &o.Kind)
	o.Overrides.Define(set)
	output := set.String("o", "", "output `file` (default: print it)")
	if err := parseFlags(set, args); err != nil {
		return err
	}
	if err := o.Overrides.Check(o.Kind); err != nil {
		return err
	}
	go watchForLoops(defaultRunTimeout)
	r := sim.Simulate(o)
	r.RecordedPlan.Title = r.Line()
	if *output == "" {
		_, err := io.WriteString(out, r.RecordedPlan.String())
		return err
	}
	return savePlan(r.RecordedPlan, *output)
}

// workerPool runs plans in worker processes, as a process can simulate only one run at a time.
type workerPool struct {
	failureKind string // the Failure.Kind to reproduce
	workers     []*worker
	runs        int
	err         error
}

func (wp *workerPool) stop() {
	for _, w := range wp.workers {
		w.stop()
	}
}

// try implements shrink.Trial.
func (wp *workerPool) try(plans []*plan.Plan) int {
	for from := 0; from < len(plans); from += len(wp.workers) {
		batch := plans[from:min(len(plans), from+len(wp.workers))]
		kinds := make([]string, len(batch))
		errs := make([]error, len(batch))
		var wg sync.WaitGroup
		for i, p := range batch {
			wg.Go(func() { kinds[i], errs[i] = wp.workers[i].run(p) })
		}
		wg.Wait()
		wp.runs += len(batch)
		if err := errors.Join(errs...); err != nil {
			wp.err = err
			return -1
		}
		for i, kind := range kinds {
			if kind == wp.failureKind {
				return from + i
			}
		}
	}
	return -1
}

// worker is a process that runs plans (runPlans).
type worker struct {
	flags []string
	cmd   *exec.Cmd
	in    io.WriteCloser
	out   *bufio.Reader
}

// run runs a plan, and returns its Failure.Kind, or "" if it passes or times out.
func (w *worker) run(p *plan.Plan) (kind string, err error) {
	if w.cmd == nil {
		if err := w.start(); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(trial{p.String(), p.Until})
	if err != nil {
		return "", err
	}
	process := w.cmd.Process              // stop clears w.cmd while the timer may still fire
	kill := func() { _ = process.Kill() } // it may have just exited
	timer := time.AfterFunc(defaultRunTimeout, kill)
	defer timer.Stop()
	if _, err = w.in.Write(append(text, '\n')); err == nil {
		var line string
		if line, err = w.out.ReadString('\n'); err == nil {
			return strings.TrimSpace(line), nil
		}
	}
	w.stop() // it timed out or crashed; the next plan starts a new process
	return "", nil
}

func (w *worker) start() (err error) {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	w.cmd = exec.Command(self, w.flags...)
	w.cmd.Stderr = io.Discard
	w.in, err = w.cmd.StdinPipe()
	if err != nil {
		return err
	}
	pipe, err := w.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	w.out = bufio.NewReader(pipe)
	return w.cmd.Start()
}

func (w *worker) stop() {
	if w.cmd == nil {
		return
	}
	_ = w.in.Close()
	_ = w.cmd.Process.Kill()
	_ = w.cmd.Wait() // it was killed
	w.cmd = nil
}

// trial is the JSON line that carries a plan to a worker.
type trial struct {
	Plan  string
	Until time.Duration // as plan.Plan.Until
}

// runPlans runs the plans from in, and prints a line for each: its Failure.Kind, if any.
func runPlans(f flags, in io.Reader, out io.Writer) error {
	defer runtime.KeepAlive(tuneRuntime())
	dec := json.NewDecoder(in)
	for {
		var t trial
		if err := dec.Decode(&t); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		plan, err := sim.ReadPlan(strings.NewReader(t.Plan))
		kind := ""
		if err == nil { // an invalid plan counts as passing
			plan.Until = t.Until
			o := sim.Options{Plan: plan, Mixed: f.mixed, Without: f.without}
			if r := sim.Simulate(o); r.Failure != nil {
				kind = r.Failure.Kind()
			}
		}
		if _, err := fmt.Fprintln(out, kind); err != nil {
			return err
		}
	}
}
