package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// hunt searches for a failing run of each of its mutants.
//
// Most runs catch no mutant, so several are active at once. A mutant is caught only by a run that
// fails with it alone, and passes without it.
type hunt struct {
	*runner
	mutated  *build
	baseline program
	// report receives each mutant's result, in the goroutine of a worker.
	report func(mutant, result, error)

	mu      sync.Mutex
	pending []*target
	spent   time.Duration // CPU time
}

// target is a mutant that is not caught yet.
type target struct {
	mutant
	// functions are those that it edits. Of two mutants in one function, only one takes effect.
	functions []*declaration
	// crowd is the most mutants that may be active with it. It shrinks when they fail a run together
	// that none fails alone.
	crowd int
	// busy is set while a worker has it, and seeds counts the seeds for which it was active.
	busy  bool
	seeds uint64
	// passed counts the runs of each kind that have not caught it, and cpu its share of their cost.
	passed map[string]uint64
	cpu    time.Duration
}

// run searches until each mutant is caught, or has had its seeds, or the CPU time is spent.
func (h *hunt) run(mutants []mutant) {
	for _, m := range mutants {
		q := &target{mutant: m, crowd: h.together, passed: map[string]uint64{}}
		if m.twice || m.from > 1 {
			q.crowd = 1
		}
		replacements, _ := h.source.locate(m) // the build has reported any error
		for _, r := range replacements {
			q.functions = append(q.functions, r.decl)
		}
		h.pending = append(h.pending, q)
	}
	var workers sync.WaitGroup
	for range max(1, h.procs) {
		workers.Go(func() {
			for group, seed := h.take(); group != nil; group, seed = h.take() {
				h.try(group, seed)
			}
		})
	}
	workers.Wait()
	for _, q := range h.pending {
		h.report(q.mutant, result{Seeds: q.seeds, CPU: q.cpu}, nil)
	}
}

// take returns the next group, and a seed that none of it has had. It prefers the mutants with the
// fewest seeds.
func (h *hunt) take() (group []*target, seed uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.cpu > 0 && h.spent >= h.cpu {
		return nil, 0
	}
	slices.SortStableFunc(h.pending, func(a, b *target) int { return cmp.Compare(a.seeds, b.seeds) })
	// Each worker needs a share of the mutants.
	limit := (len(h.pending) + max(1, h.procs) - 1) / max(1, h.procs)
	var edited []*declaration
	for _, q := range h.pending {
		overlaps := slices.ContainsFunc(q.functions, func(d *declaration) bool {
			return slices.Contains(edited, d)
		})
		if q.busy || q.seeds >= h.seeds || overlaps || len(group) >= min(limit, q.crowd) {
			continue
		}
		limit = min(limit, q.crowd)
		edited = append(edited, q.functions...)
		group = append(group, q)
		seed = max(seed, q.from)
	}
	for _, q := range group {
		q.busy = true
		q.seeds++
		q.from = seed + 1
	}
	return group, seed
}

// try runs a seed with a group, and reports the mutants that it catches.
func (h *hunt) try(group []*target, seed uint64) {
	b := batch{simRun: simRun{seed, h.kind}, seeds: 1, twice: group[0].twice}
	together, err := h.runWith(group, b)
	explained := together.invariant == ""
	var finished, suspects []*target
	if !explained && err == nil {
		suspects = h.bisect(group, together.failed)
	}
	for _, q := range group {
		for _, run := range together.passed {
			q.passed[run.kind]++
		}
		alone, err := together, err
		if len(group) > 1 && together.invariant != "" && err == nil {
			if !slices.Contains(suspects, q) {
				q.passed[together.failed.kind]++
				continue
			}
			alone, err = h.runWith([]*target{q}, batch{simRun: together.failed, seeds: 1})
			q.passed[together.failed.kind] += uint64(len(alone.passed))
		}
		if err == nil && alone.invariant == "" {
			continue
		}
		explained = true
		res := result{}
		if err == nil {
			res, err = h.confirm(q, alone)
		}
		if errors.Is(err, errBaseline) {
			fmt.Println(err) // a bug of the product or the simulator, and no verdict on the mutant
			break
		}
		h.report(q.mutant, res, err)
		finished = append(finished, q)
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending = slices.DeleteFunc(h.pending, func(q *target) bool {
		return slices.Contains(finished, q)
	})
	for _, q := range group {
		q.busy = false
		if !explained {
			q.crowd = max(1, min(q.crowd, len(group))*3/4)
		}
	}
}

// bisect returns the mutants of a failing group that are worth a run of their own.
func (h *hunt) bisect(group []*target, run simRun) (suspects []*target) {
	if len(group) <= 3 {
		return group
	}
	for half := range slices.Chunk(group, (len(group)+1)/2) {
		o, err := h.runWith(half, batch{simRun: run, seeds: 1})
		if err != nil || o.invariant != "" {
			suspects = append(suspects, h.bisect(half, run)...)
		}
	}
	return suspects
}

// runWith runs a batch with some mutants active, and charges them for it.
func (h *hunt) runWith(group []*target, b batch) (outcome, error) {
	sim, err := h.simulatorWith(group...)
	if err != nil {
		return outcome{}, err
	}
	o, err := b.run(sim)
	for _, q := range group {
		q.cpu += o.cpu / time.Duration(len(group))
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.spent += o.cpu
	return o, err
}

func (h *hunt) simulatorWith(group ...*target) (program, error) {
	var numbers []string
	for _, q := range group {
		numbers = append(numbers, q.number())
	}
	return subject{h.mutated, strings.Join(numbers, ",")}.simulator()
}

var errBaseline = errors.New("fails without any mutant")

// confirm checks that a failed run passes without the mutant, and describes the catch.
func (h *hunt) confirm(q *target, caught outcome) (result, error) {
	run := caught.failed
	without, err := batch{simRun: run, seeds: 1, twice: q.twice}.run(h.baseline)
	if err != nil {
		return result{}, err
	}
	if without.invariant != "" {
		h.baselineFailed.Store(true)
		return result{}, fmt.Errorf("-seed=%d -kind=%s %w: %s", run.seed, run.kind, errBaseline,
			without.invariant)
	}
	res := result{Caught: true, By: caught.invariant, Seeds: q.seeds, Seed: run.seed, CPU: q.cpu,
		Kind: run.kind, Kills: 1, Runs: q.passed[run.kind] + 1}
	sim, err := h.simulatorWith(q)
	if err != nil || q.twice {
		return res, err
	}
	if err := h.sampleRate(sim, q.from, &res); err != nil {
		return res, err
	}
	if h.shrink {
		res.Size, err = h.shrinkFailure(q.mutant, run, sim, h.baseline)
	}
	if h.alone > 0 && err == nil {
		var other outcome
		other, err = batch{simRun: run, seeds: h.alone, without: res.By}.run(sim)
		res.Alone = other.invariant == ""
		res.Also = other.invariant
	}
	return res, err
}

// enoughKills ends the sampling of a kill rate early.
const enoughKills = 5

// sampleRate improves the kill rate by more runs of the kind that has caught the mutant.
func (h *hunt) sampleRate(sim program, seed uint64, res *result) error {
	for spent := time.Duration(0); spent < h.sample && res.Kills < enoughKills; {
		b := batch{simRun: simRun{seed, res.Kind}, seeds: 8}
		if res.Kind == wholeRun {
			b.seeds = 1
		}
		o, err := b.run(sim)
		if err != nil {
			return err
		}
		runs := uint64(len(o.passed))
		if o.invariant != "" {
			runs++
			res.Kills++
		}
		res.Runs += runs
		seed += runs
		spent += o.cpu
	}
	return nil
}
