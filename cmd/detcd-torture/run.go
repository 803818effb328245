package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/load"
)

// A round is a storm (a phase with faults) and a fault-free phase. Their clients run for these
// durations.
const stormDuration, faultFreeDuration = 25 * time.Second, 10 * time.Second

// Some rounds begin with steady updates, until steadyPhaseBytes or steadyPhaseTimeout is reached.
const steadyPhaseBytes, steadyPhaseTimeout = 1024 * mib, 2 * time.Minute

// run is the state of one seed.
type run struct {
	options
	*testbed
	*recorder
	ctx      context.Context // canceled with the first failure as its cause
	cancel   context.CancelCauseFunc
	failOnce sync.Once
	// testbeds lists all testbeds created so far.
	testbeds atomic.Pointer[[]*testbed]
	rand     *rand.Rand
	setup    setup
	// bucketRand is a separate random stream, so that bucket faults shift no other draw.
	bucketRand *rand.Rand
	bucket     *bucket // nil without continuous backup
	// dir is this run's subdirectory of options.dir.
	dir, collectorAddr string
	// etcdErrors counts etcd's errors under the fault-free load by kind. It is nil without -etcd.
	etcdErrors map[string]int
	// baseline is the members' resource usage before the first storm.
	baseline cluster.ResourceUsage
}

// runSeed runs one seed, and reports whether it passed.
func runSeed(ctx context.Context, o options, seed uint64) bool {
	r := &run{options: o, rand: rand.New(rand.NewPCG(seed, 0)), recorder: newRecorder(o.out)}
	r.setup = randomSetup(r.rand)
	if o.server.Race {
		// The race detector multiplies memory use, and a new member would need many minutes for a
		// large store.
		r.setup.memoryLimit = 0
		r.setup.bulkBytes = smallStore
	}
	r.bucketRand = rand.New(rand.NewPCG(seed, 1))
	// Windows lets few users create the bucket's symlink.
	r.setup.backups = r.bucketRand.IntN(2) == 0 && o.server.SupportsBackup &&
		runtime.GOOS != "windows"
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	defer r.cancel(nil)
	r.testbeds.Store(new([]*testbed))
	fmt.Fprintf(o.out, "seed %d: %v\n", seed, r.setup)
	err := os.MkdirAll(o.dir, 0o755)
	if err == nil {
		r.dir, err = os.MkdirTemp(o.dir, fmt.Sprintf("seed-%d-", seed))
	}
	if err != nil {
		fmt.Fprintln(o.out, "can't use -dir:", err)
		return false
	}
	r.execute()
	failure := context.Cause(r.ctx)
	page := r.dir + ".html"
	if err := r.writeReport(page, seed, failure); err != nil {
		fmt.Fprintln(o.out, "can't write the report:", err)
		failure = errors.Join(failure, err)
	}
	switch {
	case failure == nil:
		fmt.Fprintf(o.out, "seed %d passed: %s\n", seed, r.summary())
	case errors.Is(failure, errInterrupted):
		fmt.Fprintf(o.out, "seed %d was interrupted: %s\n", seed, r.summary())
	default:
		fmt.Fprintf(o.out, "seed %d FAILED: %.4000s\nlogs and data: %s\nreport: %s\nreproduce: %s\n",
			seed, strings.TrimSpace(failure.Error()), r.dir, page, o.reproCommand(seed))
		return false
	}
	fmt.Fprintln(o.out, "report:", page)
	if err := os.RemoveAll(r.dir); err != nil {
		fmt.Fprintln(o.out, err)
	}
	return failure == nil
}

// fail cancels the run. It first saves the members' profiles, while the clients are still
// connected.
func (r *run) fail(err error) {
	r.failOnce.Do(func() {
		var wg sync.WaitGroup
		for _, tb := range *r.testbeds.Load() {
			for _, m := range tb.cluster.Members {
				if m.Runs() && r.ctx.Err() == nil {
					wg.Go(m.SaveProfiles)
				}
			}
		}
		wg.Wait()
		r.cancel(err)
	})
}

// check fails the run if err is not nil, unless it has failed already. It reports whether the run
// continues.
func (r *run) check(err error) bool {
	if err != nil {
		r.fail(err)
	}
	return r.ctx.Err() == nil
}

// execute creates the cluster and runs all rounds. Everything that it starts has stopped when it
// returns.
func (r *run) execute() {
	var stop func()
	var err error
	r.collectorAddr, stop, err = startCollector()
	if !r.check(err) {
		return
	}
	defer stop()
	if r.etcd != nil && !r.check(r.runOnEtcd()) {
		return
	}
	initialProgram := r.server
	if r.old != nil {
		initialProgram = *r.old
	}
	r.testbed, err = r.newTestbed("cluster", initialProgram, r.setup.members)
	if !r.check(err) {
		return
	}
	defer r.cluster.Close()
	if r.setup.backups {
		r.bucket, err = newBucket(r.dir)
		if !r.check(err) {
			return
		}
		r.cluster.BackupFlags = []string{"--backup-to", r.bucket.url(),
			"--backup-keep", backupRetention.String()}
	}
	defer r.startSampling(r.testbed)()
	deadline := time.Now().Add(r.seedDuration)
	if !r.check(r.bootstrap(r.setup.auth)) || r.old != nil && !r.check(r.upgrade()) ||
		!r.check(r.recordBaseline()) {
		return
	}
	if r.rand.IntN(2) == 0 && !r.check(r.checkRestore()) { // before any fault
		return
	}
	for round := 1; ; round++ {
		if r.rand.IntN(5) == 0 && !r.check(r.steadyPhase()) {
			return
		}
		start := time.Now()
		if !r.check(r.storm()) || !r.check(r.faultFree(round)) {
			return
		}
		isLastRound := time.Until(deadline) < time.Since(start)/2
		if (isLastRound || round%restoreEveryRounds == 0) && !r.check(r.checkBucket()) {
			return
		}
		r.logf("round %d finished: %s", round, r.summary())
		if isLastRound {
			return
		}
	}
}

// sleep waits for d, or until the run fails.
func (r *run) sleep(d time.Duration) {
	select {
	case <-r.ctx.Done():
	case <-time.After(d):
	}
}

// runPhase runs clients against a testbed while body runs, and then checks their operation history.
func (r *run) runPhase(tb *testbed, plan load.Plan, seed uint64,
	body func(*load.Phase) error) *load.Phase {
	p := tb.world.Begin(r.ctx, plan, seed)
	r.check(body(p))
	p.Stop()
	r.check(tb.clearAlarms())
	checked, err := p.Check()
	r.check(err)
	if tb == r.testbed {
		r.recordPhase(checked, plan.FaultFree, p.Errors.Kinds())
	}
	return p
}

// storm runs misbehaving clients and a sequence of faults.
func (r *run) storm() error {
	// A separate random stream keeps later storms independent of how many faults fit into this one.
	rng := rand.New(rand.NewPCG(r.rand.Uint64(), 0))
	r.runPhase(r.testbed, r.setup.stormPlan(rng), rng.Uint64(), func(*load.Phase) error {
		defer r.beginSpan("storm")()
		bucketFaults := r.newBucketFaults()
		defer func() { r.check(bucketFaults.heal()) }()
		for deadline := time.Now().Add(stormDuration); time.Now().Before(deadline) && r.ctx.Err() == nil; {
			if err := bucketFaults.step(); err != nil {
				return err
			}
			r.sleep(randomDuration(rng, 500*time.Millisecond, 3*time.Second))
			if err := r.injectFault(rng); err != nil {
				return err
			}
		}
		if err := r.recoverCluster(); err != nil {
			return err
		}
		r.sleep(4 * time.Second) // no restart can hide the damage that clients do now
		return nil
	})
	return context.Cause(r.ctx)
}

// steadyPhase writes continuously without faults. That exposes disk garbage which is only collected
// at startup or when idle.
func (r *run) steadyPhase() error {
	plan := load.Plan{Steady: true, RateFactor: 3, Kube: true, Compactor: true}
	r.runPhase(r.testbed, plan, r.rand.Uint64(), func(p *load.Phase) error {
		defer r.beginSpan("steady updates")()
		for deadline := time.Now().Add(steadyPhaseTimeout); time.Now().Before(deadline) && r.ctx.Err() == nil &&
			p.Updated.Load() < steadyPhaseBytes; {
			r.sleep(time.Second)
		}
		return r.checkDiskUsage()
	})
	return context.Cause(r.ctx)
}

func randomDuration(r *rand.Rand, lo, hi time.Duration) time.Duration {
	return lo + time.Duration(r.Int64N(int64(hi-lo)))
}

// upgrade performs a rolling upgrade to the new binary. Clients are well-behaved, as the old
// binary's bugs are not under test.
func (r *run) upgrade() error {
	plan := load.Plan{Steady: true, Kube: true, Leases: true, Locks: true, Compactor: true}
	r.runPhase(r.testbed, plan, r.rand.Uint64(), func(*load.Phase) error {
		defer r.beginSpan("upgrade")()
		for _, m := range r.cluster.Members {
			r.sleep(3 * time.Second)
			if r.ctx.Err() != nil {
				break
			}
			r.logf("%s is upgraded", m.Name)
			if err := r.restart(m, r.server); err != nil {
				return err
			}
		}
		r.sleep(3 * time.Second)
		return nil
	})
	return context.Cause(r.ctx)
}

func (r *run) path(name string) string { return filepath.Join(r.dir, name) }
