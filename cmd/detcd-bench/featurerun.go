package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"
)

const (
	// largeFactor is the ratio of a scenario's two sizes.
	largeFactor = 10
	// A step that reads is repeated for featureRound, in each of featureRounds.
	featureRound  = 150 * time.Millisecond
	featureRounds = 2
	// minSettle is how long a write's deferred work is awaited at least. detcd moves values to
	// files within 4 s, and may take a snapshot after 5 s.
	minSettle = 7 * time.Second
	maxSettle = 30 * time.Second
	// maxIdleShare is the share of a core above which a process is not idle.
	maxIdleShare = 0.025
	// overlappingScenarios run at a time, so that one measures while the others wait to settle.
	overlappingScenarios = 4
	stepTimeout          = 5 * time.Minute
)

// featureRun is one run of -ops=features.
type featureRun struct {
	options
	programs map[string]map[string]string // paths, by contender and program
	// gate is held while a step runs, so that it has the machine to itself.
	gate sync.Mutex
}

// runFeatures prints all rows. It fails if a step does, or if the servers' results differ.
func (o options) runFeatures(ctx context.Context, w io.Writer) error {
	if runtime.GOOS != "linux" {
		return errors.New("-ops=features needs Linux, for the CPU clocks of other processes")
	}
	scenarios, err := o.selectScenarios()
	if err != nil {
		return err
	}
	if o.features.seed == 0 {
		o.features.seed = 1 + rand.Uint64N(1e9)
	}
	fmt.Fprintf(w, "Seed %d. Repeat this run with -seed=%[1]d.\n\n", o.features.seed)
	r := &featureRun{options: o}
	r.programs, err = o.findPrograms(ctx, scenarios)
	if err != nil {
		return err
	}
	rows := make([][]featureRow, len(scenarios))
	errs := make([]error, len(scenarios))
	inParallel(overlappingScenarios, len(scenarios), func(i int) {
		rows[i], errs[i] = r.runScenario(ctx, scenarios[i])
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	writeFeatures(w, slices.Concat(rows...), o.contenders())
	return errors.Join(errs...)
}

// runScenario runs each step on all contenders at both sizes, before it begins the next.
func (r *featureRun) runScenario(ctx context.Context, sc scenario) (rows []featureRow, err error) {
	sessions, err := r.startSessions(ctx, sc)
	for _, s := range sessions {
		defer s.close()
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", sc.name, err)
	}
	settled := false
	for _, st := range sc.steps {
		active := slices.DeleteFunc(slices.Clone(sessions), func(s *session) bool {
			return st.detcdOnly && s.name == nameEtcd
		})
		if st.name != "" && !settled {
			r.settle(ctx, active)
		}
		settled = st.name != ""
		row := featureRow{name: sc.rowName(st), unit: st.unit, uncounted: st.uncounted}
		samples, stepErr := r.measure(ctx, st, row.name, active)
		if stepErr != nil {
			return rows, errors.Join(err, fmt.Errorf("%s: %w", row.name, stepErr))
		}
		if st.name == "" {
			continue
		}
		row.usual = samples[:len(samples)/2]
		row.large = samples[len(samples)/2:]
		rows = append(rows, row)
		fmt.Fprintln(os.Stderr, row.progress())
		if row.differs() {
			err = errors.Join(err, fmt.Errorf("%s: the servers' results differ", row.name))
		}
	}
	return rows, err
}

// startSessions starts all contenders at the usual size, and then at the large one.
func (r *featureRun) startSessions(ctx context.Context, sc scenario) (all []*session, _ error) {
	r.gate.Lock()
	defer r.gate.Unlock()
	sh := sc.draw(r.features.seed)
	sh.n = max(r.scaled(sh.n), 2)
	fmt.Fprintf(os.Stderr, "%s: %v\n", sc.name, sh)
	if !r.short {
		// Otherwise the first contender's clients build the values. Their calls then arrive more
		// slowly, in smaller batches, which costs that server up to half as much again.
		sh.values.prepare()
	}
	for range 2 {
		for _, c := range r.contenders() {
			s := &session{contender: c, shape: sh, opts: r.options, programs: r.programs[c.name]}
			all = append(all, s)
			if err := s.start(ctx, sc); err != nil {
				return all, err
			}
		}
		sh.n *= largeFactor
	}
	return all, nil
}

// measure runs a step, and returns a sample for each session.
func (r *featureRun) measure(
	ctx context.Context, st step, label string, sessions []*session,
) ([]featureSample, error) {
	r.gate.Lock()
	samples := make([]featureSample, len(sessions))
	ends := make([]cpuReading, len(sessions))
	order := make([]int, len(sessions))
	for i, s := range sessions {
		order[i] = i
		s.repetition = 0
		s.resetPeak()
	}
	rounds := featureRounds
	if st.once || r.short {
		rounds = 1
	}
	var err error
	var profiles []<-chan error
	for round := range rounds {
		for _, i := range roundOrder(order, round) {
			s := sessions[i]
			length := featureRound
			if r.profile != "" && st.name != "" && round == 0 && i >= len(sessions)/2 {
				length = 2 * time.Second
				if st.once {
					length = minSettle
				}
				profiles = append(profiles, s.cluster.profile(ctx, r.options, label, length, 0))
			}
			if st.once || r.short {
				length = 0
			}
			begin := s.readCPU(st)
			err = errors.Join(err, s.repeat(st, length, &samples[i]))
			ends[i] = s.readCPU(st)
			samples[i].cpu += ends[i].cpu - begin.cpu
			samples[i].elapsed += ends[i].at.Sub(begin.at)
		}
	}
	r.gate.Unlock()
	if err == nil && st.once && st.name != "" {
		for i, readings := range r.settle(ctx, sessions) {
			samples[i].cpu += deferredCPU(ends[i], readings, sessions[i].maxIdle())
		}
	}
	for i, s := range sessions {
		samples[i].rss = s.peakRSS(st)
		if err == nil {
			err = context.Cause(s.ctx)
		}
	}
	for _, done := range profiles {
		if profileErr := <-done; profileErr != nil { // a restart ends a profile
			fmt.Fprintf(os.Stderr, "%s: no profile: %v\n", label, profileErr)
		}
	}
	return samples, err
}

// cpuReading is the CPU time that a session has used until a moment.
type cpuReading struct {
	at  time.Time
	cpu time.Duration
}

// shareSince returns the share of a core that was used between two readings.
func (r cpuReading) shareSince(earlier cpuReading) float64 {
	return float64(r.cpu-earlier.cpu) / float64(r.at.Sub(earlier.at))
}

// deferredCPU returns the CPU time that idle servers would not have used between the end of a step
// and the last of the readings of settle. Their second quietest interval counts as idle, up to
// maxIdle. Intervals near that are left out, as their noise would outweigh a short step.
func deferredCPU(end cpuReading, readings []cpuReading, maxIdle float64) (sum time.Duration) {
	const noiseFactor = 1.5
	var shares []float64
	for i := 1; i < len(readings); i++ {
		shares = append(shares, readings[i].shareSince(readings[i-1]))
	}
	slices.Sort(shares)
	idle := min(shares[1], maxIdle)
	for _, r := range readings {
		if r.shareSince(end) > noiseFactor*idle {
			sum += r.cpu - end.cpu - time.Duration(idle*float64(r.at.Sub(end.at)))
		}
		end = r
	}
	return sum
}

// maxIdle returns the share of a core above which a session's processes are busy.
func (s *session) maxIdle() float64 { return maxIdleShare * float64(len(s.pids())) }

// settle waits until the servers have done the work that they defer, such as writing files. It
// returns each session's readings, one a second.
func (r *featureRun) settle(ctx context.Context, sessions []*session) [][]cpuReading {
	if r.short {
		return nil
	}
	readings := make([][]cpuReading, len(sessions))
	for waited := time.Duration(0); ; waited += time.Second {
		busy := false
		for i, s := range sessions {
			now := s.readCPU(step{})
			if n := len(readings[i]); n > 0 && now.shareSince(readings[i][n-1]) > s.maxIdle() {
				busy = true
			}
			readings[i] = append(readings[i], now)
		}
		if waited >= maxSettle || waited >= minSettle && !busy {
			return readings
		}
		sleep(ctx, time.Second)
	}
}
