package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/sim"
)

// A batch must amortize its process's start, when the kernel zeroes memory. Later batches are
// smaller, so that all workers finish together.
const minBatch, maxBatch = 20, 500

// runMany distributes the seeds over worker processes.
func runMany(f flags, out io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	c := &coordinator{flags: f, executable: self, out: out, next: f.from}
	c.progress = startProgress(f)
	start := time.Now()
	var wg sync.WaitGroup
	for range max(1, f.procs) {
		wg.Go(c.work)
	}
	wg.Wait()
	c.sum.Seconds = time.Since(start).Seconds()
	c.progress.clear()
	missed := c.missedMarks()
	for _, mark := range missed {
		fmt.Fprintf(os.Stderr, "no seed reached this coverage mark (%s): %s\n",
			mark.Where, mark.Name)
	}
	if err := errors.Join(c.writeSummary(), c.writeRareMarks()); err != nil {
		return err
	}
	if len(c.failed) > 0 || len(missed) > 0 || len(c.missedFloors()) > 0 {
		return errFailed
	}
	return nil
}

// missedMarks returns the coverage marks that so many passing seeds should have reached.
func (c *coordinator) missedMarks() sim.Marks {
	if c.flags.seeds < sim.ManySeeds || !c.flags.wholeRuns() || len(c.failed) > 0 {
		return nil
	}
	return c.sum.Totals.Marks.Missing(true)
}

// missedFloors describes the checks that a batch of passing seeds has skipped too often.
func (c *coordinator) missedFloors() []string {
	if !c.flags.wholeRuns() || len(c.failed) > 0 {
		return nil
	}
	return c.sum.Totals.MissedFloors()
}

// summary is the result of all seeds, as -json prints it.
type summary struct {
	Totals  sim.Totals
	Hung    uint64 // workers that crashed or timed out
	CPU     time.Duration
	Seconds float64 // of wall-clock time
	// PerCPUSecond is the simulated seconds per CPU second. PerCPUSecondOfThree counts only seeds
	// with three members.
	PerCPUSecond, PerCPUSecondOfThree float64
	// PerCPUSecondAsBytes counts only seeds whose calls use gRPC over HTTP/2, and
	// PerCPUSecondDirect the others.
	PerCPUSecondAsBytes, PerCPUSecondDirect float64
}

type coordinator struct {
	flags      flags
	executable string
	out        io.Writer

	mu       sync.Mutex
	next     uint64
	stop     bool
	failed   []uint64 // seeds, including those without a result
	progress *progress
	sum      summary
	// These speeds feed the PerCPUSecond fields of sum.
	threeMembers, viaGRPC, direct speed
}

// speed accumulates simulated time and CPU time.
type speed struct{ simulated, cpu time.Duration }

func (s *speed) add(r *report) {
	s.simulated += r.Result.Simulated
	s.cpu += r.CPU
}

// ratio returns simulated seconds per CPU second, or 0 without data.
func (s speed) ratio() float64 {
	if s.cpu == 0 {
		return 0
	}
	return s.simulated.Seconds() / s.cpu.Seconds()
}

func (c *coordinator) work() {
	for {
		c.mu.Lock()
		remaining := c.flags.from + c.flags.seeds - c.next
		share := remaining / uint64(2*max(1, c.flags.procs))
		from, n := c.next, min(remaining, max(minBatch, min(maxBatch, share)))
		c.next += n
		stop := c.stop
		c.mu.Unlock()
		if n == 0 || stop {
			return
		}
		for n > 0 && !c.stopped() {
			done, err := c.runWorker(from, n)
			from, n = from+done, n-done
			if err != nil {
				c.addMissing(from, err)
				from, n = from+1, max(n, 1)-1
			}
		}
	}
}

func (c *coordinator) stopped() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stop
}

// runWorker runs n seeds in a new process, and returns how many it reported. It kills the process
// if a seed times out.
func (c *coordinator) runWorker(from, n uint64) (done uint64, err error) {
	cmd := exec.Command(c.executable, "-batch", fmt.Sprintf("-from=%d", from), fmt.Sprintf("-seeds=%d", n), "-pictures="+c.flags.outputDir, fmt.Sprintf("-mixed=%v", c.flags.mixed), "-without="+c.flags.without)
	cmd.Args = append(cmd.Args, "-limit="+c.flags.limit.String(), "-kind="+c.flags.kind)
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	var hung atomic.Bool
	watchdog := time.AfterFunc(c.flags.limit, func() {
		hung.Store(true)
		_ = cmd.Process.Kill() // it may have just exited
	})
	dec := json.NewDecoder(bufio.NewReader(pipe))
	for done < n {
		var r report
		if err = dec.Decode(&r); err != nil {
			break
		}
		watchdog.Reset(c.flags.limit)
		done++
		c.addReport(r)
		if c.stopped() {
			watchdog.Stop()
			_ = cmd.Process.Kill() // it may have just exited
			_ = cmd.Wait()
			return done, nil
		}
	}
	if watchdog.Stop() && done == n {
		return done, cmd.Wait()
	}
	waitErr := cmd.Wait()
	if hung.Load() {
		return done, fmt.Errorf("took more than %v", c.flags.limit)
	}
	return done, errors.Join(err, waitErr)
}

// addReport adds one seed's report to the summary.
func (c *coordinator) addReport(r report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sum.Totals.Add(r.Result)
	c.sum.CPU += r.CPU
	if r.Result.Members == 3 {
		c.threeMembers.add(&r)
	}
	if r.Result.Counts.Posts > 0 {
		c.viaGRPC.add(&r)
	} else {
		c.direct.add(&r)
	}
	if r.Result.Failure != nil {
		c.fail(r.Result.Seed, r.Line+"\n"+r.Story)
	}
	c.progress.advance(len(c.failed))
}

// addMissing counts a seed without a report as failed.
func (c *coordinator) addMissing(seed uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := sim.Result{Seed: seed, Kind: c.flags.kind, Mixed: c.flags.mixed, Without: c.flags.without}
	c.fail(seed, fmt.Sprintf("seed=%d result=FAILED: its process gave no result: %v\n"+
		"replay it with: %s", seed, err, r.Replay()))
	c.sum.Hung++
	c.progress.advance(len(c.failed))
}

// fail prints the report of a failed seed. The caller holds mu.
func (c *coordinator) fail(seed uint64, report string) {
	c.progress.clear()
	fmt.Fprintln(os.Stderr, report)
	c.failed = append(c.failed, seed)
	c.stop = c.stop || !c.flags.keepGoing
}

func (c *coordinator) writeSummary() error {
	s := &c.sum
	if s.CPU > 0 {
		s.PerCPUSecond = float64(s.Totals.SimulatedSeconds) / s.CPU.Seconds()
	}
	s.PerCPUSecondOfThree = c.threeMembers.ratio()
	s.PerCPUSecondAsBytes, s.PerCPUSecondDirect = c.viaGRPC.ratio(), c.direct.ratio()
	if c.flags.asJSON {
		enc := json.NewEncoder(c.out)
		enc.SetIndent("", "  ")
		return enc.Encode(s)
	}
	_, err := io.WriteString(c.out, s.text(c.flags.marks)+c.verdict())
	return err
}

// writeRareMarks writes the seeds that reached rare marks to the -rare file.
func (c *coordinator) writeRareMarks() error {
	if c.flags.rareFile == "" {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(c.flags.rareFile), 0o777); err != nil {
		return err
	}
	file, err := os.Create(c.flags.rareFile)
	if err != nil {
		return err
	}
	return errors.Join(c.sum.Totals.Marks.WriteRare(file), file.Close())
}
