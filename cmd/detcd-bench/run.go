package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// job is a workload on clusters of one size.
type job struct {
	workload workload
	members  int
	// withoutEtcd skips etcd, which would take too long.
	withoutEtcd bool
}

// contenderRun is a contender's state during one job.
type contenderRun struct {
	contender
	cluster  *cluster   // nil if no servers are running
	dir      string     // the cluster's data and logs
	rounds   [][]figure // nil for a failed round
	firstErr string     // of the first failed round
}

// runJobs runs the jobs sequentially. It continues after a failed round, and reports the failures
// in err.
func (o options) runJobs(ctx context.Context, jobs []job) (outcomes []outcome, err error) {
	for _, j := range jobs {
		begin := time.Now()
		for _, out := range o.runJob(ctx, j) {
			if outcomes = append(outcomes, out); out.firstErr != "" {
				err = errors.Join(err, fmt.Errorf("%s, %s: %s", out.contender, j.workload.label(), out.firstErr))
			}
		}
		fmt.Fprintf(os.Stderr, "%s took %.0f s\n", j.workload.label(), time.Since(begin).Seconds())
	}
	return outcomes, err
}

// runJob runs a workload on the contenders, alternating round by round. Each job starts new
// servers, so that an earlier workload does not affect their memory.
func (o options) runJob(ctx context.Context, j job) (outcomes []outcome) {
	var runs []*contenderRun
	for _, c := range o.contendersFor(j) {
		run := &contenderRun{contender: c}
		defer run.stop()
		runs = append(runs, run)
	}
	rounds := o.rounds
	if c, ok := j.workload.(roundsOverrider); ok {
		rounds = c.rounds()
	}
	for round := 0; round < rounds && ctx.Err() == nil; round++ {
		for _, run := range roundOrder(runs, round) {
			figures, err := o.runRound(ctx, j, run, round)
			var summary string
			if err == nil {
				summary = figures[0].format(figures[0].value) + " " + figures[0].name
				if _, isSteady := j.workload.(steadyLoad); isSteady {
					for _, f := range figures[1:] {
						summary += ", " + f.format(f.value) + " " + f.name
					}
				}
			} else {
				figures, summary, run.firstErr = nil, err.Error(), cmp.Or(run.firstErr, err.Error())
			}
			fmt.Fprintf(os.Stderr, "%d member(s), %s, round %d, %s: %s\n", j.members, j.workload.label(), round+1, run.name, summary)
			run.rounds = append(run.rounds, figures)
			_, isStandalone := j.workload.(standalone)
			_, isShadow := j.workload.(shadowLoad)
			if _, isBackups := j.workload.(backupsLoad); isStandalone || isBackups || isShadow || err != nil {
				run.stop()
			}
		}
	}
	for _, run := range runs {
		outcomes = append(outcomes, newOutcome(j.members, j.workload, run.name, run.rounds, run.firstErr))
	}
	return outcomes
}

// runRound runs one round on one contender, with a CPU profile if requested.
func (o options) runRound(ctx context.Context, j job, run *contenderRun, round int) ([]figure, error) {
	if run.cluster == nil {
		if err := o.start(ctx, j, run); err != nil {
			return nil, err
		}
	}
	c := run.cluster
	if err := c.awaitLeader(ctx); err != nil {
		return nil, err
	}
	var profileDone <-chan error
	figures, err := j.workload.run(ctx, c, func() {
		profileDone = c.profile(ctx, o, fmt.Sprintf("%dm-%s", j.members, j.workload.label()), j.workload.duration(), round)
	})
	if profileDone != nil {
		if profileErr := <-profileDone; profileErr != nil {
			err = errors.Join(err, fmt.Errorf("profile: %w", profileErr))
		}
	}
	return figures, err
}

// start starts a contender's servers and prepares them for the job. All contenders get the same
// flags, except for --backup-to, and the length of etcd's Raft log in sizeLoad.
func (o options) start(ctx context.Context, j job, run *contenderRun) (err error) {
	flags := o.commonFlags()
	if f, ok := j.workload.(flagsOverrider); ok {
		flags = append(flags, f.serverFlags()...)
	}
	if l, ok := j.workload.(sizeLoad); ok && run.name == nameEtcd {
		flags = append(flags, fmt.Sprint("--snapshot-catchup-entries=", l.etcdLogEntries()))
	}
	run.dir, err = os.MkdirTemp(o.dir, run.name)
	if err != nil {
		return err
	}
	var bucket string
	if run.name == nameBackups {
		bucket = filepath.Join(run.dir, "bucket")
		if err := os.Mkdir(bucket, 0o700); err != nil {
			return err
		}
		flags = append(flags, "--backup-to", bucketURL(bucket))
	}
	var cond conditions
	if c, ok := j.workload.(conditionsOverrider); ok {
		cond = c.conditions()
	}
	if run.name == nameMixed {
		cond.mixed = o.mixed
	}
	run.cluster, err = startCluster(ctx, run.name, run.binary, run.dir, j.members, flags, cond)
	if err != nil {
		return err
	}
	run.cluster.bucket = bucket
	if l, ok := j.workload.(shadowLoad); ok {
		l.detcd = o.detcd
		j.workload = l
	}
	return j.workload.prepare(ctx, run.cluster)
}

// commonFlags returns the server flags of all workloads.
func (o options) commonFlags() []string {
	flags := strings.Fields(o.serverFlags)
	if o.profile != "" {
		flags = append(flags, "--enable-pprof")
	}
	return flags
}

// stop kills the contender's servers, and removes their data.
func (r *contenderRun) stop() {
	if r.cluster != nil {
		r.cluster.stop()
	}
	_ = os.RemoveAll(r.dir) // leftovers are removed with the run's directory
	r.cluster = nil
	r.dir = ""
}

// roundOrder reverses the contenders in odd rounds, so that drift within a round favours none.
func roundOrder[C any](contenders []C, round int) []C {
	order := slices.Clone(contenders)
	if round%2 == 1 {
		slices.Reverse(order)
	}
	return order
}
