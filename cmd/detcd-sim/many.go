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

// A process runs enough seeds to be worth its start: the system has to clear its memory. Towards
// the end batches get smaller, so that all processes end at about the same time.
const batchLeast, batchMost = 20, 500

// runMany spreads the seeds over processes of this program.
func runMany(f flags, out io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	m := &many{flags: f, self: self, out: out, next: f.from}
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
	if err := errors.Join(m.summary(), m.keepRare()); err != nil {
		return err
	}
	if len(m.failed) > 0 || len(missed) > 0 || len(m.missedFloors()) > 0 {
		return errFailed
	}
	return nil
}

// missedMarks returns the coverage marks that so many passing seeds should have reached.
func (m *many) missedMarks() sim.Marks {
	if m.flags.seeds < sim.ManySeeds || m.flags.mixed || len(m.failed) > 0 {
		return nil
	}
	return m.sum.Totals.Marks.Missing(true)
}

// missedFloors describes the checks that a batch of passing seeds has skipped too often.
func (m *many) missedFloors() []string {
	if m.flags.mixed || len(m.failed) > 0 {
		return nil
	}
	return m.sum.Totals.MissedFloors()
}

// summary is what all seeds came to, as -json prints it.
type summary struct {
	Totals  sim.Totals
	Hung    uint64 // processes that died or took too long for a seed
	CPU     time.Duration
	Seconds float64 // of wall-clock time
	// PerCPUSecond is how many seconds are simulated in a second of a processor, for all seeds and for those of three members.
	PerCPUSecond, PerCPUSecondOfThree float64
	// PerCPUSecondAsBytes is the same for seeds whose calls go through the code of a connection, and
	// PerCPUSecondDirect for the others.
	PerCPUSecondAsBytes, PerCPUSecondDirect float64
}

type many struct {
	flags flags
	self  string
	out   io.Writer

	mu       sync.Mutex
	next     uint64
	stop     bool
	failed   []uint64 // seeds, including those without a result
	progress *progress
	sum      summary
	// Of the seeds with three members; of those whose calls go as bytes, and of the others.
	three, asBytes, direct speed
}

// speed is how much was simulated in how much time of a processor.
type speed struct{ simulated, cpu time.Duration }

func (s *speed) add(r *report) {
	s.simulated += r.Result.Simulated
	s.cpu += r.CPU
}

// ratio is 0 where nothing was measured.
func (s speed) ratio() float64 {
	if s.cpu == 0 {
		return 0
	}
	return s.simulated.Seconds() / s.cpu.Seconds()
}

func (m *many) work() {
	for {
		m.mu.Lock()
		left := m.flags.from + m.flags.seeds - m.next
		share := left / uint64(2*max(1, m.flags.procs))
		from, n := m.next, min(left, max(batchLeast, min(batchMost, share)))
		m.next += n
		stop := m.stop
		m.mu.Unlock()
		if n == 0 || stop {
			return
		}
		for n > 0 && !m.stopped() {
			done, err := m.batch(from, n)
			from, n = from+done, n-done
			if err != nil {
				m.lost(from, err)
				from, n = from+1, max(n, 1)-1
			}
		}
	}
}

func (m *many) stopped() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stop
}

// batch has a process run seeds. It returns how many were reported; the process is killed when one takes too long.
func (m *many) batch(from, n uint64) (done uint64, err error) {
	cmd := exec.Command(m.self, "-batch", fmt.Sprintf("-from=%d", from), fmt.Sprintf("-seeds=%d", n), "-pictures="+m.flags.pictures, fmt.Sprintf("-mixed=%v", m.flags.mixed), "-without="+m.flags.without)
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
		_ = cmd.Process.Kill() // it may have ended just now
	})
	dec := json.NewDecoder(bufio.NewReader(pipe))
	for done < n {
		var r report
		if err = dec.Decode(&r); err != nil {
			break
		}
		watchdog.Reset(m.flags.limit)
		done++
		if m.take(r); m.stopped() {
			watchdog.Stop()
			_ = cmd.Process.Kill() // it may have ended just now
			_ = cmd.Wait()
			return done, nil
		}
	}
	if watchdog.Stop() && done == n {
		return done, cmd.Wait()
	}
	waited := cmd.Wait()
	if hung.Load() {
		return done, fmt.Errorf("took more than %v", m.flags.limit)
	}
	return done, errors.Join(err, waited)
}

// take adds up one seed's report.
func (m *many) take(r report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sum.Totals.Add(r.Result)
	m.sum.CPU += r.CPU
	if r.Result.Members == 3 {
		m.three.add(&r)
	}
	if r.Result.Counts.Posts > 0 {
		m.asBytes.add(&r)
	} else {
		m.direct.add(&r)
	}
	if r.Result.Failure != nil {
		m.fail(r.Result.Seed, r.Line+"\n"+r.Story)
	}
	m.progress.advance(len(m.failed))
}

// lost notes a seed of which there is no report.
func (m *many) lost(seed uint64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := sim.Result{Seed: seed, Mixed: m.flags.mixed}
	m.fail(seed, fmt.Sprintf("seed=%d result=FAILED: its process gave no result: %v\n"+
		"replay it with: %s", seed, err, r.Replay()))
	m.sum.Hung++
	m.progress.advance(len(m.failed))
}

// fail prints the report of a failed seed. The caller holds mu.
func (m *many) fail(seed uint64, report string) {
	m.progress.clear()
	fmt.Fprintln(os.Stderr, report)
	m.failed = append(m.failed, seed)
	m.stop = m.stop || !m.flags.keepGoing
}

func (m *many) summary() error {
	s := &m.sum
	if s.CPU > 0 {
		s.PerCPUSecond = float64(s.Totals.SimulatedSeconds) / s.CPU.Seconds()
	}
	s.PerCPUSecondOfThree = m.three.ratio()
	s.PerCPUSecondAsBytes, s.PerCPUSecondDirect = m.asBytes.ratio(), m.direct.ratio()
	if m.flags.asJSON {
		enc := json.NewEncoder(m.out)
		enc.SetIndent("", "  ")
		return enc.Encode(s)
	}
	_, err := io.WriteString(m.out, s.text(m.flags.marks)+m.verdict())
	return err
}

// keepRare writes the seeds that have reached rare marks to the file that was asked for.
func (m *many) keepRare() error {
	if m.flags.rare == "" {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(m.flags.rare), 0o777); err != nil {
		return err
	}
	file, err := os.Create(m.flags.rare)
	if err != nil {
		return err
	}
	return errors.Join(m.sum.Totals.Marks.WriteRare(file), file.Close())
}
