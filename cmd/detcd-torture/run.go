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

// A round is a storm and a calm phase. These are the times in which their clients are at work.
const stormLength, calmLength = 25 * time.Second, 10 * time.Second

// Some rounds begin with so many bytes of steady updates, or with as many as fit into that time.
const grindBytes, grindMost = 1024 * mib, 2 * time.Minute

// run is one seed.
type run struct {
	options
	*site
	*chronicle
	ctx     context.Context // ends with the first failure, which is its cause
	end     context.CancelCauseFunc
	failing sync.Once
	// sites are all that there have been.
	sites atomic.Pointer[[]*site]
	rand  *rand.Rand
	setup setup
	// bucketRand draws all that is about the bucket, and shifts no other draw.
	bucketRand *rand.Rand
	bucket     *bucket // nil: the cluster has none
	// dir is this run's own.
	dir, collector string
	// etcdErrors are the kinds that etcd has given under the calm load; nil: it was not asked.
	etcdErrors map[string]int
	// first is what a member held before the first storm.
	first cluster.Holdings
}

// runSeed says whether the seed has passed.
func runSeed(ctx context.Context, o options, seed uint64) bool {
	r := &run{options: o, rand: rand.New(rand.NewPCG(seed, 0)), chronicle: newChronicle(o.out)}
	if r.setup = drawSetup(r.rand); o.server.Race {
		// It has many times the memory, and a new member would need many minutes for a large store.
		r.setup.memory, r.setup.bulk = 0, smallStore
	}
	r.bucketRand = rand.New(rand.NewPCG(seed, 1))
	// Windows lets few users make the bucket's link.
	r.setup.backups = r.bucketRand.IntN(2) == 0 && o.server.Ships && runtime.GOOS != "windows"
	r.ctx, r.end = context.WithCancelCause(ctx)
	defer r.end(nil)
	r.sites.Store(new([]*site))
	fmt.Fprintf(o.out, "seed %d: %v\n", seed, r.setup)
	err := os.MkdirAll(o.dir, 0o755)
	if err == nil {
		r.dir, err = os.MkdirTemp(o.dir, fmt.Sprintf("seed-%d-", seed))
	}
	if err != nil {
		fmt.Fprintln(o.out, "can't use -dir:", err)
		return false
	}
	r.live()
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
		fmt.Fprintf(o.out, "seed %d FAILED: %.4000s\nlogs and data: %s\nreport: %s\nagain: %s\n",
			seed, strings.TrimSpace(failure.Error()), r.dir, page, o.command(seed))
		return false
	}
	fmt.Fprintln(o.out, "report:", page)
	if err := os.RemoveAll(r.dir); err != nil {
		fmt.Fprintln(o.out, err)
	}
	return failure == nil
}

// fail ends the run. First it saves what the members are doing, while their clients are there.
func (r *run) fail(err error) {
	r.failing.Do(func() {
		var saving sync.WaitGroup
		for _, s := range *r.sites.Load() {
			for _, m := range s.cluster.Members {
				if m.Runs() && r.ctx.Err() == nil {
					saving.Go(m.SaveProfiles)
				}
			}
		}
		saving.Wait()
		r.end(err)
	})
}

// check makes an error the run's failure, unless there is one. It says whether the run goes on.
func (r *run) check(err error) bool {
	if err != nil {
		r.fail(err)
	}
	return r.ctx.Err() == nil
}

// live is the whole life of a cluster. All that it starts has ended when it returns.
func (r *run) live() {
	var stop func()
	var err error
	if r.collector, stop, err = startCollector(); !r.check(err) {
		return
	}
	defer stop()
	if r.etcd != nil && !r.check(r.askEtcd()) {
		return
	}
	first := r.server
	if r.old != nil {
		first = *r.old
	}
	if r.site, err = r.newSite("cluster", first, r.setup.members); !r.check(err) {
		return
	}
	defer r.cluster.Close()
	if r.setup.backups {
		if r.bucket, err = newBucket(r.dir); !r.check(err) {
			return
		}
		r.cluster.BackupFlags = []string{"--backup-to", r.bucket.url(),
			"--backup-keep", backupsKeep.String()}
	}
	defer r.sample(r.site)()
	until := time.Now().Add(r.length)
	if !r.check(r.found(r.setup.users)) || r.old != nil && !r.check(r.upgrade()) ||
		!r.check(r.noteHoldings()) {
		return
	}
	if r.rand.IntN(2) == 0 && !r.check(r.checkRestore()) { // of a store that has met no fault
		return
	}
	for round := 1; ; round++ {
		if r.rand.IntN(5) == 0 && !r.check(r.grind()) {
			return
		}
		began := time.Now()
		if !r.check(r.storm()) || !r.check(r.calm(round)) {
			return
		}
		last := time.Until(until) < time.Since(began)/2
		if (last || round%restoreEach == 0) && !r.check(r.checkBucket()) {
			return
		}
		if r.say("round %d is over: %s", round, r.summary()); last {
			return
		}
	}
}

// rest waits, unless the run has failed.
func (r *run) rest(d time.Duration) {
	select {
	case <-r.ctx.Done():
	case <-time.After(d):
	}
}

// during has clients work at a site while something happens, and judges what they have seen.
func (r *run) during(s *site, plan load.Plan, seed uint64,
	happen func(*load.Phase) error) *load.Phase {
	p := s.world.Begin(r.ctx, plan, seed)
	r.check(happen(p))
	p.Stop()
	r.check(s.makeRoom())
	judged, err := p.Judge()
	r.check(err)
	if s == r.site {
		r.note(judged, plan.Calm, p.Errors.Kinds())
	}
	return p
}

// storm is rough clients and faults, one after the other.
func (r *run) storm() error {
	// However many faults fit into a storm, the next one draws the same.
	draws := rand.New(rand.NewPCG(r.rand.Uint64(), 0))
	r.during(r.site, r.setup.stormPlan(draws), draws.Uint64(), func(*load.Phase) error {
		defer r.span("storm")()
		weather := r.newWeather()
		defer func() { r.check(weather.clear()) }()
		for until := time.Now().Add(stormLength); time.Now().Before(until) && r.ctx.Err() == nil; {
			if err := weather.change(); err != nil {
				return err
			}
			r.rest(between(draws, 500*time.Millisecond, 3*time.Second))
			if err := r.strike(draws); err != nil {
				return err
			}
		}
		if err := r.mend(); err != nil {
			return err
		}
		r.rest(4 * time.Second) // what the clients do to members now, no restart makes good
		return nil
	})
	return context.Cause(r.ctx)
}

// grind has so much written, with no fault and no rest, that garbage which is only collected at a
// start or at rest shows on the disk.
func (r *run) grind() error {
	plan := load.Plan{Steady: true, Haste: 3, Kube: true, Compactor: true}
	r.during(r.site, plan, r.rand.Uint64(), func(p *load.Phase) error {
		defer r.span("steady updates")()
		for until := time.Now().Add(grindMost); time.Now().Before(until) && r.ctx.Err() == nil &&
			p.Updated.Load() < grindBytes; {
			r.rest(time.Second)
		}
		return r.checkDisks()
	})
	return context.Cause(r.ctx)
}

func between(r *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(r.Int64N(int64(most-least)))
}

// upgrade takes the members to the new binary, one after the other. The clients are gentle: the
// faults of the old one are not what is looked for.
func (r *run) upgrade() error {
	plan := load.Plan{Steady: true, Kube: true, Leases: true, Locks: true, Compactor: true}
	r.during(r.site, plan, r.rand.Uint64(), func(*load.Phase) error {
		defer r.span("upgrade")()
		for _, m := range r.cluster.Members {
			r.rest(3 * time.Second)
			if r.ctx.Err() != nil {
				break
			}
			r.say("%s is upgraded", m.Name)
			if err := r.restart(m, r.server); err != nil {
				return err
			}
		}
		r.rest(3 * time.Second)
		return nil
	})
	return context.Cause(r.ctx)
}

func (r *run) path(name string) string { return filepath.Join(r.dir, name) }
