package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/sim/setup"
)

const (
	// runTimeout is the time after which a run counts as hung, if it had the CPU meanwhile.
	runTimeout = time.Minute
	// starvedTimeout replaces runTimeout for a process that got little CPU time.
	starvedTimeout = 15 * time.Minute
	// crashed stands for the violated invariant if a run gives no result.
	crashed = "no panic, no hang"
)

// The values of detcd-sim's -kind that name no focused run.
const wholeRun, allKinds = setup.KindWhole, "all"

// simRun identifies a run of the simulator.
type simRun struct {
	seed uint64
	kind string
}

// batch is the runs of one process of the simulator.
type batch struct {
	simRun
	seeds   uint64
	without string // an invariant to disable
	twice   bool   // run it twice, and compare
}

// outcome is the result of a batch, which ends at its first failure.
type outcome struct {
	passed []simRun
	lines  []string // of the passed runs
	// invariant is the invariant that failed has violated, or "".
	failed    simRun
	invariant string
	cpu       time.Duration
}

// runReport is a part of a line that detcd-sim -batch prints.
type runReport struct {
	Result struct{ Failure *struct{ Invariant string } }
	Line   string
}

// runs lists the batch's runs, in the order of detcd-sim.
func (b batch) runs() (all []simRun) {
	kinds := []string{b.kind}
	if b.kind == allKinds {
		kinds = append(slices.Clone(setup.Kinds), wholeRun)
	}
	for seed := b.seed; seed < b.seed+b.seeds; seed++ {
		for _, kind := range kinds {
			all = append(all, simRun{seed, kind})
		}
	}
	return all
}

func (b batch) run(sim program) (outcome, error) {
	first, err := b.runOnce(sim, runTimeout)
	if err != nil || first.invariant != "" || !b.twice {
		return first, err
	}
	again, err := b.runOnce(sim, runTimeout)
	first.cpu += again.cpu
	for i, line := range first.lines {
		if i >= len(again.lines) || again.lines[i] != line {
			first.failed = first.passed[i]
			first.invariant = "determinism"
			first.passed = first.passed[:i]
			break
		}
	}
	return first, err
}

func (b batch) runOnce(sim program, timeout time.Duration) (o outcome, err error) {
	cmd := sim.command("-batch", "-untold", "-without="+b.without, "-kind="+b.kind,
		fmt.Sprint("-from=", b.seed), fmt.Sprint("-seeds=", b.seeds))
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return o, err
	}
	if err := cmd.Start(); err != nil {
		return o, err
	}
	kill := func() { _ = cmd.Process.Kill() } // it may have exited already
	watchdog := time.AfterFunc(timeout, kill)
	reports := json.NewDecoder(stdout)
	for _, run := range b.runs() {
		var report runReport
		if err := reports.Decode(&report); err != nil {
			o.invariant = crashed
		} else if report.Result.Failure != nil {
			o.invariant = report.Result.Failure.Invariant
		}
		if o.invariant != "" {
			o.failed = run
			break
		}
		o.passed = append(o.passed, run)
		o.lines = append(o.lines, report.Line)
		watchdog.Reset(timeout)
	}
	timedOut := !watchdog.Stop()
	kill()
	_ = cmd.Wait() // the reports have the outcome
	o.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	// On a busy machine a timeout proves no hang, and must not count as a catch.
	if timedOut && timeout == runTimeout && o.cpu < runTimeout/2 {
		return b.runOnce(sim, starvedTimeout)
	}
	return o, nil
}
