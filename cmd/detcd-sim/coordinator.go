package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/cmd/internal/parse"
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
	c.sum.Focused = map[string]*sim.Totals{}
	c.progress = startProgress(f)
	start := time.Now()
	if f.duration > 0 {
		c.deadline = start.Add(f.duration)
	}
	var wg sync.WaitGroup
	for range max(1, f.procs) {
		wg.Go(c.work)
	}
	wg.Wait()
	c.sum.Seconds = time.Since(start).Seconds()
	if f.duration > 0 && !c.stop {
		c.flags.seeds = c.next - f.from
	}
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

// missedMarks returns the coverage marks that the runs of so many seeds should have reached.
func (c *coordinator) missedMarks() sim.Marks {
	if c.sum.Totals.Runs < sim.ManySeeds || len(c.flags.kinds()) == 1 || !c.flags.overrides.IsZero() {
		return nil
	}
	missed := c.sum.Totals.Marks.Missing(true)
	for _, focused := range c.sum.Focused {
		missed = slices.DeleteFunc(missed, func(m sim.MarkTotal) bool {
			return slices.ContainsFunc(focused.Marks, func(other sim.MarkTotal) bool {
				return other.Name == m.Name && other.Seeds > 0
			})
		})
	}
	return missed
}

// missedFloors describes the checks that the batch has skipped or exempted too often. A failed run
// does not turn them off, or a large batch would hardly ever evaluate them.
func (c *coordinator) missedFloors() (missed []string) {
	kinds := c.flags.kinds()
	if c.flags.mixed || !c.flags.overrides.IsZero() { // the floors are for drawn runs
		return nil
	}
	missed = c.sum.Totals.MissedFloorsOf(kinds[len(kinds)-1])
	for _, kind := range slices.Sorted(maps.Keys(c.sum.Focused)) {
		missed = append(missed, c.sum.Focused[kind].MissedFloorsOf(kind)...)
	}
	return missed
}

// summary is the result of all seeds, as -json prints it.
type summary struct {
	// Totals covers the whole runs, or those of -kind. Focused has the other runs, by kind, and
	// FocusedCPU their CPU time. It is not part of CPU.
	Totals     sim.Totals
	Focused    map[string]*sim.Totals `json:",omitempty"`
	FocusedCPU time.Duration          `json:",omitempty"`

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
	deadline   time.Time // of -for, or zero

	mu       sync.Mutex
	next     uint64
	stop     bool
	failed   []sim.Result // including the runs without a result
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

// takeSeeds returns the next seeds for a worker, or none at the end. Seeds that were taken before
// the deadline still run, so the batch leaves no holes.
func (c *coordinator) takeSeeds() (from, n uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	timed := !c.deadline.IsZero()
	if c.stop || timed && c.next > c.flags.from && time.Now().After(c.deadline) {
		return 0, 0
	}
	remaining := c.flags.from + c.flags.seeds - c.next
	n = min(maxBatch, remaining/uint64(2*max(1, c.flags.procs)))
	if timed || n < minBatch {
		n = min(remaining, minBatch)
	}
	from = c.next
	c.next += n
	return from, n
}

func (c *coordinator) work() {
	for {
		from, n := c.takeSeeds()
		if n == 0 {
			return
		}
		for n > 0 && !c.stopped() {
			runs, err := c.runWorker(from, n)
			kinds := c.flags.kinds()
			done := runs / uint64(len(kinds))
			from, n = from+done, n-done
			if err != nil {
				c.addMissing(from, kinds[runs%uint64(len(kinds))], err)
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

// runWorker runs n seeds in a new process, and returns how many runs it reported. It kills the
// process if a run times out.
func (c *coordinator) runWorker(from, n uint64) (done uint64, err error) {
	cmd := exec.Command(c.executable, "-batch", fmt.Sprintf("-from=%d", from), fmt.Sprintf("-seeds=%d", n), "-pictures="+c.flags.outputDir, fmt.Sprintf("-mixed=%v", c.flags.mixed), "-without="+c.flags.without)
	cmd.Args = append(cmd.Args, "-limit="+parse.FormatDuration(c.flags.limit), "-kind="+c.flags.kind)
	cmd.Args = append(cmd.Args, c.flags.overrides.Args()...)
	if kinds := uint64(len(c.flags.kinds())); kinds > 1 {
		cmd.Args = append(cmd.Args, "-kind="+allKinds)
		n *= kinds
	}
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

// addReport adds one run's report to the summary.
func (c *coordinator) addReport(r report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Result.Failure != nil {
		c.fail(r.Result, r.Line+"\n"+r.Story)
	}
	if kind := r.Result.Kind; kind != "" && len(c.flags.kinds()) > 1 {
		if c.sum.Focused[kind] == nil {
			c.sum.Focused[kind] = new(sim.Totals)
		}
		c.sum.Focused[kind].Add(r.Result)
		c.sum.FocusedCPU += r.CPU
		return
	}
	c.sum.Totals.Add(r.Result)
	c.sum.CPU += r.CPU
	if r.Result.Members == 3 {
		c.threeMembers.add(&r)
	}
	if r.Result.Counts.HTTP2Calls > 0 {
		c.viaGRPC.add(&r)
	} else {
		c.direct.add(&r)
	}
	c.progress.advance(len(c.failed))
}

// addMissing counts a run without a report as failed.
func (c *coordinator) addMissing(seed uint64, kind string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := sim.Result{Seed: seed, Kind: kind, Mixed: c.flags.mixed, Without: c.flags.without,
		Overrides: c.flags.overrides}
	c.fail(r, fmt.Sprintf("seed=%d result=FAILED: its process gave no result: %v\n"+
		"replay it with: %s", seed, err, r.Replay()))
	c.sum.Hung++
	c.progress.advance(len(c.failed))
}

// fail prints the report of a failed run. The caller holds mu.
func (c *coordinator) fail(r sim.Result, report string) {
	c.progress.clear()
	fmt.Fprintln(os.Stderr, report)
	c.failed = append(c.failed, r)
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
