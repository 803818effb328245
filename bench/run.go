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
	work    workload
	members int
	// withoutEtcd is for a load that would take etcd too long.
	withoutEtcd bool
}

// entrant is a contender in one job.
type entrant struct {
	contender
	running *cluster   // nil: it has no servers now
	dir     string     // of these
	rounds  [][]figure // nil where a round failed
	failed  string     // why the first of these did
}

// runJobs runs one job after the other. A round that fails does not end the others, which are still
// worth having: the error tells of it in the end.
func (o options) runJobs(ctx context.Context, jobs []job) (outs []outcome, failed error) {
	for _, j := range jobs {
		begin := time.Now()
		for _, out := range o.runJob(ctx, j) {
			if outs = append(outs, out); out.failed != "" {
				failed = errors.Join(failed, fmt.Errorf("%s, %s: %s", out.contender, j.work.load(), out.failed))
			}
		}
		fmt.Fprintf(os.Stderr, "%s took %.0f s\n", j.work.load(), time.Since(begin).Seconds())
	}
	return outs, failed
}

// runJob puts a load on the contenders in turn, round after round. They get fresh servers for it:
// what one load leaves behind would show in the next one's memory.
func (o options) runJob(ctx context.Context, j job) (outs []outcome) {
	var entrants []*entrant
	for _, c := range o.contendersIn(j) {
		e := &entrant{contender: c}
		defer e.stop()
		entrants = append(entrants, e)
	}
	rounds := o.rounds
	if c, ok := j.work.(counted); ok {
		rounds = c.rounds()
	}
	for round := 0; round < rounds && ctx.Err() == nil; round++ {
		for _, e := range inTurn(entrants, round) {
			figures, err := o.runRound(ctx, j, e, round)
			var told string
			if err == nil {
				told = figures[0].text(figures[0].value) + " " + figures[0].name
				if _, steady := j.work.(steadyLoad); steady {
					for _, f := range figures[1:] {
						told += ", " + f.text(f.value) + " " + f.name
					}
				}
			} else {
				figures, told, e.failed = nil, err.Error(), cmp.Or(e.failed, err.Error())
			}
			fmt.Fprintf(os.Stderr, "%d member(s), %s, round %d, %s: %s\n", j.members, j.work.load(), round+1, e.name, told)
			e.rounds = append(e.rounds, figures)
			_, single := j.work.(alone)
			_, followed := j.work.(shadowLoad)
			if _, ships := j.work.(backupsLoad); single || ships || followed || err != nil {
				e.stop()
			}
		}
	}
	for _, e := range entrants {
		outs = append(outs, newOutcome(j.members, j.work, e.name, e.rounds, e.failed))
	}
	return outs
}

// runRound runs one round on one contender, with a profile if one was asked for.
func (o options) runRound(ctx context.Context, j job, e *entrant, round int) ([]figure, error) {
	if e.running == nil {
		if err := o.start(ctx, j, e); err != nil {
			return nil, err
		}
	}
	c := e.running
	if err := c.awaitLeader(ctx); err != nil {
		return nil, err
	}
	var saved <-chan error
	figures, err := j.work.run(ctx, c, func() {
		saved = c.profile(ctx, o, fmt.Sprintf("%dm-%s", j.members, j.work.load()), j.work.lasts(), round)
	})
	if saved != nil {
		if saveErr := <-saved; saveErr != nil {
			err = errors.Join(err, fmt.Errorf("profile: %w", saveErr))
		}
	}
	return figures, err
}

// start gives a contender servers that are prepared for the job. All get the same flags, but for
// --backup-to.
func (o options) start(ctx context.Context, j job, e *entrant) (err error) {
	flags := strings.Fields(o.serverFlags)
	if o.profile != "" {
		flags = append(flags, "--enable-pprof")
	}
	if f, ok := j.work.(flagged); ok {
		flags = append(flags, f.serverFlags()...)
	}
	if e.dir, err = os.MkdirTemp(o.dir, e.name); err != nil {
		return err
	}
	var bucket string
	if e.name == nameBackups {
		bucket = filepath.Join(e.dir, "bucket")
		if err := os.Mkdir(bucket, 0o700); err != nil {
			return err
		}
		flags = append(flags, "--backup-to", bucketURL(bucket))
	}
	var under conditions
	if c, ok := j.work.(conditioned); ok {
		under = c.conditions()
	}
	if e.name == nameMixed {
		under.mixed = o.mixed
	}
	e.running, err = startCluster(ctx, e.name, e.binary, e.dir, j.members, flags, under)
	if err != nil {
		return err
	}
	e.running.bucket = bucket
	if l, ok := j.work.(shadowLoad); ok {
		l.detcd = o.detcd
		j.work = l
	}
	return j.work.prepare(ctx, e.running)
}

// stop ends the contender's servers, and removes their data.
func (e *entrant) stop() {
	if e.running != nil {
		e.running.stop()
	}
	_ = os.RemoveAll(e.dir) // what stays goes with the directory of the whole run
	e.running, e.dir = nil, ""
}

// inTurn is the order in which a round goes through the contenders: whatever drifts during a round
// helps neither.
func inTurn[C any](contenders []C, round int) []C {
	order := slices.Clone(contenders)
	if round%2 == 1 {
		slices.Reverse(order)
	}
	return order
}
