package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"time"
)

// chunkSeeds is how many seeds a process runs: few, as most mutants are caught by one of the first.
const chunkSeeds = 8

// seedLimit is how long one seed may take before it counts as hung.
const seedLimit = time.Minute

// found is what came of running seeds one after the other until one fails.
type found struct {
	wrong     string        // the promise that was broken; empty: none
	ran       uint64        // seeds, up to the first that failed
	simulated time.Duration // in these
}

// seedReport is what of the simulator's report on a seed counts here.
type seedReport struct {
	Result struct {
		Seed      uint64
		Simulated time.Duration
		Failure   *struct{ Promise string }
	}
	Line string
}

// race runs n seeds in several processes at a time, and tells of the first that fails, in the order of seeds. The promise without is not held, if one is named.
func race(program string, from, n uint64, procs int, twice bool, without string) (found, error) {
	r := &racing{program: program, next: from, end: from + n, twice: twice, without: without, simulated: make(map[uint64]time.Duration)}
	r.failed = r.end
	var all sync.WaitGroup
	for range max(1, procs) {
		all.Go(r.work)
	}
	all.Wait()
	f := found{wrong: r.wrong, ran: min(r.failed+1, r.end) - from}
	for seed := from; seed < from+f.ran; seed++ {
		f.simulated += r.simulated[seed]
	}
	return f, r.err
}

type racing struct {
	program string
	twice   bool
	without string

	mu        sync.Mutex
	next, end uint64
	failed    uint64 // the first seed known to fail; end: none
	wrong     string
	simulated map[uint64]time.Duration
	err       error
}

// chunk takes the next seeds to run. Seeds behind one that has failed are not run any more.
func (r *racing) chunk() (from, n uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil || r.next >= r.failed {
		return 0, 0
	}
	from, n = r.next, min(chunkSeeds, r.end-r.next)
	r.next += n
	return from, n
}

func (r *racing) work() {
	for {
		from, n := r.chunk()
		if n == 0 {
			return
		}
		lines, ok := r.run(from, n)
		if !r.twice || !ok {
			continue
		}
		again, _ := r.run(from, n)
		for i := range lines {
			if i >= len(again) || again[i] != lines[i] {
				r.fails(from+uint64(i), "determinism")
				break
			}
		}
	}
}

// run has a process run seeds, until one fails. ok says that none did.
func (r *racing) run(from, n uint64) (lines []string, ok bool) {
	cmd := exec.Command(r.program, "-batch", "-untold", fmt.Sprintf("-from=%d", from), fmt.Sprintf("-seeds=%d", n), "-without="+r.without)
	cmd.Dir = filepath.Dir(r.program)
	pipe, err := cmd.StdoutPipe()
	if err = cmp.Or(err, cmd.Start()); err != nil {
		r.mu.Lock()
		r.err = err
		r.mu.Unlock()
		return nil, false
	}
	stop := func() { _ = cmd.Process.Kill() } // it may have ended just now
	watchdog := time.AfterFunc(seedLimit, stop)
	defer watchdog.Stop()
	reports := json.NewDecoder(bufio.NewReader(pipe))
	for seed := from; seed < from+n; seed++ {
		var report seedReport
		if err := reports.Decode(&report); err != nil {
			r.fails(seed, "no panic, no hang")
			ok = false
			break
		}
		watchdog.Reset(seedLimit)
		r.mu.Lock()
		r.simulated[seed] = report.Result.Simulated
		r.mu.Unlock()
		lines = append(lines, report.Line)
		if ok = report.Result.Failure == nil; !ok {
			r.fails(seed, report.Result.Failure.Promise)
			break
		}
	}
	stop()
	_ = cmd.Wait() // it was killed, or has said all
	return lines, ok
}

func (r *racing) fails(seed uint64, promise string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if seed < r.failed {
		r.failed, r.wrong = seed, promise
	}
}
