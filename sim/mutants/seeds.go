package main

import (
	"encoding/json"
	"fmt"
	"sync"
	"time"
)

const (
	// batchSeeds is the number of seeds per process. It is small because one of the first seeds
	// catches most mutants.
	batchSeeds = 8
	// seedTimeout is the time after which a seed counts as hung, if it had the CPU meanwhile.
	seedTimeout = time.Minute
	// starvedTimeout replaces seedTimeout for a process that got little CPU time.
	starvedTimeout = 15 * time.Minute
	// crashed stands for the violated invariant if a seed gives no result.
	crashed = "no panic, no hang"
)

// seedSearch looks for the first seed that fails.
type seedSearch struct {
	program program
	procs   int
	twice   bool   // run each seed twice, and compare
	without string // an invariant to disable
}

// seedFailure is a failed seed. Its zero value means that none failed.
type seedFailure struct {
	seed    uint64
	promise string
}

// run runs n seeds in parallel processes, and returns the lowest one that fails.
func (s seedSearch) run(from, n uint64) (seedFailure, error) {
	var (
		mu       sync.Mutex
		next     = from
		end      = from + n // lowered to the first seed that fails
		first    seedFailure
		firstErr error
	)
	take := func() (from, n uint64) {
		mu.Lock()
		defer mu.Unlock()
		if firstErr != nil || next >= end {
			return 0, 0
		}
		n = min(batchSeeds, end-next)
		next += n
		return next - n, n
	}
	var workers sync.WaitGroup
	for range max(1, s.procs) {
		workers.Go(func() {
			for from, n := take(); n > 0; from, n = take() {
				failed, err := s.checkBatch(from, n)
				mu.Lock()
				if err != nil {
					firstErr = err
				} else if failed.promise != "" && failed.seed < end {
					first = failed
					end = failed.seed
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return first, firstErr
}

func (s seedSearch) checkBatch(from, n uint64) (seedFailure, error) {
	lines, failed, err := s.runBatch(from, n, seedTimeout)
	if err != nil || failed.promise != "" || !s.twice {
		return failed, err
	}
	again, _, err := s.runBatch(from, n, seedTimeout)
	for i := range lines {
		if i >= len(again) || again[i] != lines[i] {
			return seedFailure{from + uint64(i), "determinism"}, err
		}
	}
	return seedFailure{}, err
}

// seedReport is a part of a line that detcd-sim -batch prints.
type seedReport struct {
	Result struct{ Failure *struct{ Promise string } }
	Line   string
}

// runBatch runs seeds in one process until one fails. It returns the result lines of those that
// passed.
func (s seedSearch) runBatch(from, n uint64, timeout time.Duration) ([]string, seedFailure, error) {
	cmd := s.program.command("-batch", "-untold", "-without="+s.without,
		fmt.Sprint("-from=", from), fmt.Sprint("-seeds=", n))
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, seedFailure{}, err
	}
	if err := cmd.Start(); err != nil {
		return nil, seedFailure{}, err
	}
	kill := func() { _ = cmd.Process.Kill() } // it may have exited already
	watchdog := time.AfterFunc(timeout, kill)
	var lines []string
	var failed seedFailure
	reports := json.NewDecoder(stdout)
	for seed := from; seed < from+n && failed.promise == ""; seed++ {
		var report seedReport
		if err := reports.Decode(&report); err != nil {
			failed = seedFailure{seed, crashed}
		} else if report.Result.Failure != nil {
			failed = seedFailure{seed, report.Result.Failure.Promise}
		} else {
			lines = append(lines, report.Line)
			watchdog.Reset(timeout)
		}
	}
	timedOut := !watchdog.Stop()
	kill()
	_ = cmd.Wait() // the reports have the outcome
	// On a busy machine a timeout proves no hang, and must not count as a catch.
	cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	if timedOut && timeout == seedTimeout && cpu < seedTimeout/2 {
		return s.runBatch(from, n, starvedTimeout)
	}
	return lines, failed, nil
}
