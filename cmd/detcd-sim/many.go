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
	start := time.Now()
	var wg sync.WaitGroup
	for range max(1, f.procs) {
		wg.Go(m.work)
	}
	wg.Wait()
	m.sum.Seconds = time.Since(start).Seconds()
	if err := errors.Join(m.summary(), m.keepRare()); err != nil {
		return err
	}
	if m.err != nil {
		return m.err
	}
	if m.sum.Totals.Failed > 0 || m.sum.Hung > 0 {
		return errFailed
	}
	if f.seeds >= sim.ManySeeds && !f.mixed {
		for _, missing := range m.sum.Totals.Marks.Missing(true) {
			err = errors.Join(err, fmt.Errorf("no seed has reached this mark (%s): %s. "+
				"See \"What the seeds reach\" in sim/DESIGN.md", missing.Where, missing.Name))
		}
	}
	return err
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

	mu   sync.Mutex
	next uint64
	stop bool
	err  error
	sum  summary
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
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	var hung bool
	watchdog := time.AfterFunc(m.flags.limit, func() {
		hung = true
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
	if hung {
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
		fmt.Fprintf(os.Stderr, "%s\n%s\n", r.Line, r.Story)
		m.stop = m.stop || !m.flags.keepGoing
	}
}

// lost notes a seed of which there is no report.
func (m *many) lost(seed uint64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := sim.Result{Seed: seed, Mixed: m.flags.mixed}
	fmt.Fprintf(os.Stderr, "seed=%d result=FAILED: its process gave no result: %v\nreplay it with: %s\n", seed, err, r.Replay())
	m.sum.Hung++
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
	t, w, c := &s.Totals, &s.Totals.World, &s.Totals.Counts
	_, err := fmt.Fprintf(m.out, `seeds        %d ok, %d failed, %d without a result
seeds with   crashes %d, partitions %d, torn writes %d, snapshots installed %d, full disks %d
faults       %d crashes (%d with loss of power, %d in the middle of disk work), %d partitions, %d pauses, %d graceful stops
struck       %v
damage       %d starts refused for it (%d where power went while at rest), %d in spite of it with nothing lost
disks        %d torn writes, %d lost writes, %d names undone, %d times full, %d failed syncs, %d members stopped by them
defects      %d bits flipped on disks, %d sectors could not be read, %d writes missed their place; running members met them %d times, %d starts refused for them
scrubs       %d files found damaged and mended by running members, %d times in calm, on the disks of a minority; %d members whose state went wrong found out
network      %d messages: %d lost, %d blocked, %d repeated, %d with flipped bits, %d long after or to another member
members      %d changes of leader, %d snapshots installed, %d batches twice in the log, %d compactions carried out
membership   changed in %d seeds: %d changes acknowledged, %d members added, %d removed; %d leaders died within one
what if      %d copies of a member's disks were started, and %d of a cluster without one member
empty disks  %d members started late; %d lost their disks: %d times one was refused, %d began anew as nobody knew them
two builds   %d members upgraded, %d stepped back, %d of them after their cluster had gone on
repairs      %d members with damaged data were replaced
last ones    %d clusters went on from one member, as all others were lost
floods       %d clients asked for more than a member could do
catching up  %d snapshots and %d times old entries of the log sent; %d members away under load, %d of them level by a snapshot
requests     %d: %d answered, %d refused, %d unknown; porcupine judged %d, could not decide %d
bytes        %d calls went as bytes; %d of them lost their connection
services     %d watch events told, %d watches overtaken by compactions; %d renewals of leases, %d locks, %d elections won, %d backups taken and restored
users        allowed/refused: %v
marks        %sevents       %d
speed        %d simulated seconds in %.1f CPU seconds, %.1f s of wall clock
             %.0f simulated seconds per CPU second, %.0f with 3 members
             %.0f where calls go as bytes, %.0f where they do not
`,
		t.Runs-t.Failed, t.Failed, s.Hung,
		t.WithCrashes, t.WithPartitions, t.WithTornWrites, t.WithInstalled, t.WithFull,
		w.Crashes, w.PowerLosses, w.CrashedInDiskWork, c.Partitions, w.Pauses, c.Stops,
		c.Struck,
		c.Damaged, c.AtRest, c.Stood,
		w.TornWrites, w.LostWrites, w.UndoneNames, w.DiskFull, w.FailedSyncs, c.Failed,
		c.Rotten, c.Unreadable, w.Misdirected, w.DefectsMet, c.DefectsRefused, c.Scrubbed, c.Scrubs, c.Twisted,
		w.Messages, w.Lost, w.Blocked, w.Repeated, w.Garbled, w.Strays,
		c.Leaders, c.Installed, c.Duplicates, c.Removals,
		t.WithChanges, c.Changes, c.Added, c.Removed, c.MidChanges,
		c.WhatIfs, c.WhatIfElections,
		c.Late, c.Wiped, c.Barred, c.LetIn,
		c.Upgraded, c.SteppedBack, c.TooOld,
		c.Repaired,
		c.LastOnes,
		c.Floods,
		c.SnapshotsSent, c.LogsSent, c.Lags, c.LagSnapshots,
		t.Ops, c.Answered, c.Refused, c.Unknown, c.Judged, c.Undecided,
		c.Posts, c.PostsLost,
		c.Told, c.Overtaken, c.Renewed, c.Locked, c.Elected, c.Backups,
		c.Access,
		t.Marks.Table(m.flags.marks),
		t.Events,
		t.SimulatedSeconds, s.CPU.Seconds(), s.Seconds, s.PerCPUSecond, s.PerCPUSecondOfThree,
		s.PerCPUSecondAsBytes, s.PerCPUSecondDirect)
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
