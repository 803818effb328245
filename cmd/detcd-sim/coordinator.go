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
	m := &coordinator{flags: f, executable: self, out: out, next: f.from}
	m.progress = startProgress(f)
	start := time.Now()
	var wg sync.WaitGroup
	for range max(1, f.procs) {
		wg.Go(m.work)
	}
	wg.Wait()
	m.sum.Seconds = time.Since(start).Seconds()
	m.progress.clear()
	missed := m.missedMarks()
	for _, mark := range missed {
		fmt.Fprintf(os.Stderr, "no seed reached this coverage mark (%s): %s\n",
			mark.Where, mark.Name)
	}
	if err := errors.Join(m.writeSummary(), m.writeRareMarks()); err != nil {
		return err
	}
	if len(m.failed) > 0 || len(missed) > 0 || len(m.missedFloors()) > 0 {
		return errFailed
	}
	return nil
}

// missedMarks returns the coverage marks that so many passing seeds should have reached.
func (m *coordinator) missedMarks() sim.Marks {
	if m.flags.seeds < sim.ManySeeds || m.flags.mixed || len(m.failed) > 0 {
		return nil
	}
	return m.sum.Totals.Marks.Missing(true)
}

// missedFloors describes the checks that a batch of passing seeds has skipped too often.
func (m *coordinator) missedFloors() []string {
	if m.flags.mixed || len(m.failed) > 0 {
		return nil
	}
	return m.sum.Totals.MissedFloors()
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

func (m *coordinator) work() {
	for {
		m.mu.Lock()
		remaining := m.flags.from + m.flags.seeds - m.next
		share := remaining / uint64(2*max(1, m.flags.procs))
		from, n := m.next, min(remaining, max(minBatch, min(maxBatch, share)))
		m.next += n
		stop := m.stop
		m.mu.Unlock()
		if n == 0 || stop {
			return
		}
		for n > 0 && !m.stopped() {
			done, err := m.runWorker(from, n)
			from, n = from+done, n-done
			if err != nil {
				m.addMissing(from, err)
				from, n = from+1, max(n, 1)-1
			}
		}
	}
}

func (m *coordinator) stopped() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stop
}

// runWorker runs n seeds in a new process, and returns how many it reported. It kills the process
// if a seed times out.
func (m *coordinator) runWorker(from, n uint64) (done uint64, err error) {
	cmd := exec.Command(m.executable, "-batch", fmt.Sprintf("-from=%d", from), fmt.Sprintf("-seeds=%d", n), "-pictures="+m.flags.outputDir, fmt.Sprintf("-mixed=%v", m.flags.mixed), "-without="+m.flags.without)
	cmd.Args = append(cmd.Args, "-limit="+m.flags.limit.String())
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	var hung atomic.Bool
	watchdog := time.AfterFunc(m.flags.limit, func() {
		hung.Store(true)
		_ = cmd.Process.Kill() // it may have just exited
	})
	dec := json.NewDecoder(bufio.NewReader(pipe))
	for done < n {
		var r report
		if err = dec.Decode(&r); err != nil {
			break
		}
		watchdog.Reset(m.flags.limit)
		done++
		m.addReport(r)
		if m.stopped() {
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
		return done, fmt.Errorf("took more than %v", m.flags.limit)
	}
	return done, errors.Join(err, waitErr)
}

// addReport adds one seed's report to the summary.
func (m *coordinator) addReport(r report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sum.Totals.Add(r.Result)
	m.sum.CPU += r.CPU
	if r.Result.Members == 3 {
		m.threeMembers.add(&r)
	}
	if r.Result.Counts.Posts > 0 {
		m.viaGRPC.add(&r)
	} else {
		m.direct.add(&r)
	}
	if r.Result.Failure != nil {
		m.fail(r.Result.Seed, r.Line+"\n"+r.Story)
	}
	m.progress.advance(len(m.failed))
}

// addMissing counts a seed without a report as failed.
func (m *coordinator) addMissing(seed uint64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := sim.Result{Seed: seed, Mixed: m.flags.mixed}
	m.fail(seed, fmt.Sprintf("seed=%d result=FAILED: its process gave no result: %v\n"+
		"replay it with: %s", seed, err, r.Replay()))
	m.sum.Hung++
	m.progress.advance(len(m.failed))
}

// fail prints the report of a failed seed. The caller holds mu.
func (m *coordinator) fail(seed uint64, report string) {
	m.progress.clear()
	fmt.Fprintln(os.Stderr, report)
	m.failed = append(m.failed, seed)
	m.stop = m.stop || !m.flags.keepGoing
}

func (m *coordinator) writeSummary() error {
	s := &m.sum
	if s.CPU > 0 {
		s.PerCPUSecond = float64(s.Totals.SimulatedSeconds) / s.CPU.Seconds()
	}
	s.PerCPUSecondOfThree = m.threeMembers.ratio()
	s.PerCPUSecondAsBytes, s.PerCPUSecondDirect = m.viaGRPC.ratio(), m.direct.ratio()
	if m.flags.asJSON {
		enc := json.NewEncoder(m.out)
		enc.SetIndent("", "  ")
		return enc.Encode(s)
	}
	_, err := io.WriteString(m.out, s.text(m.flags.marks)+m.verdict())
	return err
}

// writeRareMarks writes the seeds that reached rare marks to the -rare file.
func (m *coordinator) writeRareMarks() error {
	if m.flags.rareFile == "" {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(m.flags.rareFile), 0o777); err != nil {
		return err
	}
	file, err := os.Create(m.flags.rareFile)
	if err != nil {
		return err
	}
	return errors.Join(m.sum.Totals.Marks.WriteRare(file), file.Close())
}
