package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// grayRow has the results of one fault at one load.
type grayRow struct {
	grayLoad
	contenders []string
	runs       map[string][]grayResult // by contender
}

// grayPair is a contender and the reference that it must not be worse than.
type grayPair struct{ subject, reference string }

var grayPairs = []grayPair{
	{nameDetcd, nameEtcd}, {nameDetcd, nameBaseline},
	{nameMixed, nameEtcd}, {nameMixed, nameBaseline},
}

func (r grayRow) compares(p grayPair) bool {
	return slices.Contains(r.contenders, p.subject) && slices.Contains(r.contenders, p.reference)
}

func (r grayRow) judge(p grayPair) (worse findings, pairs int) {
	return judge(r.runs[p.subject], r.runs[p.reference])
}

// needs reports whether a contender lacks a run. Only a suspect cell needs more than the first.
func (r grayRow) needs(contender string, run int) bool {
	if len(r.runs[contender]) != run-1 {
		return false
	}
	return run == 1 || slices.ContainsFunc(grayPairs, func(p grayPair) bool {
		worse, _ := r.judge(p)
		return len(worse) > 0 && (contender == p.subject || contender == p.reference)
	})
}

// slots returns the share of -gray-parallel that a trial takes.
func (l grayLoad) slots(parallel int) int {
	switch {
	case l.fault.alone:
		return parallel
	case l.heavy || l.fault.extraPuts > 0:
		return min(2, parallel)
	}
	return 1
}

// grayMatrix runs the trials that have no saved result.
type grayMatrix struct {
	options
	args []string          // the command line, which the trials inherit
	dirs map[string]string // by contender, for its results
	rows []grayRow
}

// runMatrix is all of -ops=gray after the builds. A failed trial does not stop the others.
func (o options) runMatrix(ctx context.Context, env environment, jobs []job, args []string) error {
	m := &grayMatrix{options: o, args: args, dirs: map[string]string{}}
	err := m.load(jobs)
	if err != nil {
		return err
	}
	for run := 1; run <= o.gray.runs; run++ {
		err = errors.Join(err, m.runMissing(ctx, run))
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	writeMatrix(os.Stdout, m.rows, o.gray.verbose)
	if o.gray.summary != "" {
		err = errors.Join(err, os.WriteFile(o.gray.summary, []byte(graySummary(m.rows)), 0o644))
	}
	if o.report != "" {
		err = errors.Join(err, writeGrayPages(o.report, env, m.rows))
	}
	return err
}

func (m *grayMatrix) load(jobs []job) error {
	for _, c := range m.contenders() {
		key, err := m.resultKey(c)
		if err != nil {
			return err
		}
		m.dirs[c.name] = filepath.Join(cmp.Or(m.gray.results, m.dir), key)
		if m.gray.results != "" {
			fmt.Fprintf(os.Stderr, "results of %s: %s\n", c.name, m.dirs[c.name])
		}
	}
	for _, j := range jobs {
		row := grayRow{grayLoad: j.workload.(grayLoad), runs: map[string][]grayResult{}}
		for _, c := range m.contendersFor(j) {
			runs, err := row.loadResults(m.dirs[c.name])
			if err != nil {
				return err
			}
			row.contenders = append(row.contenders, c.name)
			row.runs[c.name] = runs
		}
		m.rows = append(m.rows, row)
	}
	return nil
}

// runMissing adds one run to the rows that need it.
func (m *grayMatrix) runMissing(ctx context.Context, run int) (errs error) {
	slots := make(chan struct{}, m.gray.parallel)
	var mu sync.Mutex // guards errs and the rows' runs
	var trials sync.WaitGroup
	for _, row := range m.rows {
		missing := slices.DeleteFunc(slices.Clone(row.contenders), func(contender string) bool {
			return !row.needs(contender, run)
		})
		for _, contender := range missing {
			for range row.slots(cap(slots)) {
				slots <- struct{}{}
			}
			trials.Go(func() {
				result, err := m.runAndSave(ctx, row.grayLoad, contender, run)
				for range row.slots(cap(slots)) {
					<-slots
				}
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					errs = errors.Join(errs, fmt.Errorf("%s, %s: %w", row.label(), contender, err))
					return
				}
				row.runs[contender] = append(row.runs[contender], result)
			})
			sleep(ctx, time.Second) // a cluster's start is its peak of CPU use
		}
	}
	trials.Wait()
	return errs
}

func (m *grayMatrix) runAndSave(
	ctx context.Context, l grayLoad, contender string, run int,
) (grayResult, error) {
	begin := time.Now()
	result, err := m.spawnTrial(ctx, m.args, l, contender, run)
	if err != nil {
		return result, err
	}
	fmt.Fprintf(os.Stderr, "%s, %s, run %d: took %.0f s, and %.0f s of CPU time\n",
		l.label(), contender, run, time.Since(begin).Seconds(), result.CPU.Seconds())
	return result, l.saveResult(m.dirs[contender], run, result)
}
