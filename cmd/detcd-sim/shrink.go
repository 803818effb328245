package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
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

// hungAfter is how long a seed may take before it counts as hung.
const hungAfter = 2 * time.Minute

// shrinkCommand makes the failure of a seed, or of a plan, as small as it can, and writes the plan that is
// left.
func shrinkCommand(args []string, out io.Writer) error {
	set := flag.NewFlagSet("detcd-sim shrink", flag.ContinueOnError)
	var o sim.Options
	set.Uint64Var(&o.Seed, "seed", 0, "shrink the failure of this `seed`")
	path := set.String("plan", "", "shrink the failure of the plan in this `file`")
	to := set.String("o", "", "write the minimized plan to this `file` (default: print it)")
	procs := set.Int("procs", runtime.NumCPU(), procsHelp)
	var within time.Duration
	set.Var(parse.DurationFlag(&within, time.Minute), "within",
		"`time` limit; the smallest plan so far is kept")
	set.BoolVar(&o.Mixed, "mixed", false, mixedHelp)
	set.StringVar(&o.Without, "without", "", withoutHelp)
	if err := parseFlags(set, args); err != nil {
		return err
	}
	if *path != "" {
		var err error
		if o.Plan, err = sim.ReadPlanFile(*path); err != nil {
			return err
		}
	}
	go watchForLoops(hungAfter)
	plan, runs, err := makeSmall(o, *procs, within)
	if err != nil {
		return err
	}
	if *to == "" {
		if _, err := io.WriteString(out, plan.String()); err != nil {
			return err
		}
	} else {
		if err := savePlan(plan, *to); err != nil {
			return err
		}
		fmt.Fprintf(out, "%s: %s; %d runs\n", *to, shrink.Size(plan), runs)
	}
	return tell(plan, o, out)
}

// makeSmall finds the smallest plan that fails as a run does. It says how many runs that took.
func makeSmall(o sim.Options, procs int, within time.Duration) (*plan.Plan, int, error) {
	end := time.Now().Add(within)
	s := &shrinking{}
	for range max(1, procs) {
		flags := []string{"-plans", fmt.Sprintf("-mixed=%v", o.Mixed), "-without=" + o.Without}
		s.workers = append(s.workers, &worker{flags: flags})
	}
	defer s.stop()
	plan, err := shrink.Small(o, func(kind string) shrink.Trial {
		s.promise = kind
		return s.try
	}, func() bool { return s.err != nil || time.Now().After(end) })
	return plan, s.runs, errors.Join(s.err, err)
}

func savePlan(plan *plan.Plan, path string) error {
	plan.Path = path
	return os.WriteFile(path, []byte(plan.String()), 0o644)
}

// tell tells the story of a plan that fails.
func tell(plan *plan.Plan, o sim.Options, out io.Writer) error {
	o.Plan = plan
	r := sim.Simulate(o)
	if r.Failure == nil {
		return fmt.Errorf("it is not deterministic: the plan failed, and does not any more: %s", r.Line())
	}
	_, err := io.WriteString(out, sim.Explain(r, picturesIn(os.TempDir())))
	return err
}

// writePlan writes what a seed decides as a plan.
func writePlan(args []string, out io.Writer) error {
	set := flag.NewFlagSet("detcd-sim plan", flag.ContinueOnError)
	o := sim.Options{Noted: true}
	set.Uint64Var(&o.Seed, "seed", 1, "write the plan of this `seed`")
	to := set.String("o", "", "output `file` (default: print it)")
	if err := parseFlags(set, args); err != nil {
		return err
	}
	go watchForLoops(hungAfter)
	r := sim.Simulate(o)
	r.Noted.Title = r.Line()
	if *to == "" {
		_, err := io.WriteString(out, r.Noted.String())
		return err
	}
	return savePlan(r.Noted, *to)
}

// shrinking tries plans in processes of this program, as there can be only one run at a time in
// each.
type shrinking struct {
	promise string // that has to be broken, as Failure.Kind says it
	workers []*worker
	runs    int
	err     error
}

func (s *shrinking) stop() {
	for _, w := range s.workers {
		w.stop()
	}
}

// try implements shrink.Trial.
func (s *shrinking) try(plans []*plan.Plan) int {
	for from := 0; from < len(plans); from += len(s.workers) {
		now := plans[from:min(len(plans), from+len(s.workers))]
		broken := make([]string, len(now))
		errs := make([]error, len(now))
		var wg sync.WaitGroup
		for i, p := range now {
			wg.Go(func() { broken[i], errs[i] = s.workers[i].run(p) })
		}
		wg.Wait()
		s.runs += len(now)
		if err := errors.Join(errs...); err != nil {
			s.err = err
			return -1
		}
		for i, kind := range broken {
			if kind == s.promise {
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

// planWithin is how long a plan may run. One that takes longer is no smaller than the one before.
const planWithin = 20 * time.Second

// run runs a plan. It returns the kind of its failure; empty: it has none, or takes too long.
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
	kill := func() { _ = w.cmd.Process.Kill() } // it may have ended just now
	late := time.AfterFunc(planWithin, kill)
	defer late.Stop()
	if _, err = w.in.Write(append(text, '\n')); err == nil {
		var line string
		if line, err = w.out.ReadString('\n'); err == nil {
			return strings.TrimSpace(line), nil
		}
	}
	w.stop() // the run has taken too long, or has ended the process: the next plan has another one
	return "", nil
}

func (w *worker) start() (err error) {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	w.cmd = exec.Command(self, w.flags...)
	w.cmd.Stderr = io.Discard
	if w.in, err = w.cmd.StdinPipe(); err != nil {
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

// trial is a plan as a worker gets it, on a line of JSON.
type trial struct {
	Plan  string
	Until time.Duration // as plan.Plan.Until
}

// runPlans runs plans, and answers each with a line: how it has failed, if it has.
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
		if err == nil { // else what is left of it makes no sense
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
