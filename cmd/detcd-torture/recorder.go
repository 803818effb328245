package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/detcd/detcd/cmd/detcd-torture/load"
	"github.com/detcd/detcd/cmd/detcd-torture/report"
)

// recorder prints a run's progress, and collects the data for its report.
type recorder struct {
	progress io.Writer
	start    time.Time
	spans    []report.Span
	faults   int
	checked  load.CheckCounts
	errors   map[string]report.Error

	// The sampling goroutine owns these until it exits.
	rates, memory, disk []report.Series
}

func newRecorder(progress io.Writer) *recorder {
	return &recorder{progress: progress, start: time.Now(), errors: map[string]report.Error{}}
}

func (r *recorder) elapsed() time.Duration { return time.Since(r.start) }

func (r *recorder) logf(format string, args ...any) {
	fmt.Fprintf(r.progress, "%9v  %s\n", r.elapsed().Round(time.Second), fmt.Sprintf(format, args...))
}

// beginSpan logs the start of a phase or fault. The returned function records its end.
func (r *recorder) beginSpan(desc string) (end func()) {
	r.logf("%s", desc)
	i := len(r.spans)
	r.spans = append(r.spans, report.Span{What: desc, From: r.elapsed()})
	return func() { r.spans[i].Until = r.elapsed() }
}

func (r *recorder) beginFault(format string, args ...any) (end func()) {
	end = r.beginSpan(fmt.Sprintf(format, args...))
	r.spans[len(r.spans)-1].Fault = true
	r.faults++
	return end
}

func (r *recorder) recordPhase(checked load.CheckCounts, faultFree bool, kinds map[string]int) {
	r.checked.Add(checked)
	for kind, n := range kinds {
		e := r.errors[kind]
		e.Kind = kind
		if faultFree {
			e.FaultFree += n
		} else {
			e.Storm += n
		}
		r.errors[kind] = e
	}
}

func (r *recorder) summary() string {
	checked := r.checked
	return fmt.Sprintf("%v, %d faults; Porcupine linearized %d requests (%d undecided); "+
		"%d responses and %d events match the model",
		r.elapsed().Round(time.Second), r.faults,
		checked.Ordered, checked.Undecided, checked.Answers, checked.Events)
}

// startSampling checks the members' memory every 100 ms, and records a sample each second. The
// returned function stops it.
func (r *run) startSampling(tb *testbed) (end func()) {
	r.rates = []report.Series{
		{Name: "succeeded"},
		{Name: "failed"},
		{Name: "aborted by the client"},
	}
	for _, m := range tb.cluster.Members {
		r.memory = append(r.memory, report.Series{Name: m.Name})
		r.disk = append(r.disk, report.Series{Name: m.Name})
	}
	ctx, cancel := context.WithCancel(r.ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		ticker := time.NewTicker(100 * time.Millisecond)
		defer ticker.Stop()
		for last := r.elapsed(); ctx.Err() == nil; <-ticker.C {
			for _, m := range tb.cluster.Members {
				r.check(r.checkMemory(m))
			}
			if now := r.elapsed(); now-last >= time.Second {
				r.recordSample(tb, now, now-last)
				last = now
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

func (r *recorder) recordSample(tb *testbed, now, interval time.Duration) {
	t := tb.world.Tally
	for i, n := range []int64{t.Answered.Swap(0), t.Failed.Swap(0), t.Abandoned.Swap(0)} {
		r.rates[i].Add(now, float64(n)/interval.Seconds())
	}
	for i, m := range tb.cluster.Members {
		memory, _ := m.Memory()
		r.memory[i].Add(now, float64(memory)/mib)
		r.disk[i].Add(now, float64(m.DiskBytes())/mib)
	}
}

func (r *run) writeReport(path string, seed uint64, failure error) error {
	page := report.Page{Title: fmt.Sprintf("Seed %d of %s", seed, r.server.Path),
		Setup: r.setup.String(), Summary: r.summary(), Command: r.reproCommand(seed),
		Length: r.elapsed(), Spans: r.spans, Charts: []report.Chart{
			{Title: "Client steps per second", Series: r.rates},
			{Title: "Memory, MiB", Series: r.memory}, {Title: "Disk, MiB", Series: r.disk}}}
	for kind, n := range r.etcdErrors {
		e := r.errors[kind]
		e.Kind = kind
		e.Etcd = n
		r.errors[kind] = e
	}
	page.Errors = slices.SortedFunc(maps.Values(r.errors), func(a, b report.Error) int {
		return cmp.Or(b.FaultFree-a.FaultFree, b.Storm-a.Storm, strings.Compare(a.Kind, b.Kind))
	})
	if failure != nil {
		page.Failure = fmt.Sprintf("%.20000s", failure)
	}
	if violation, ok := errors.AsType[*load.NotLinearizable](failure); ok {
		var diagram strings.Builder
		if err := violation.Draw(&diagram); err != nil {
			return err
		}
		page.Picture = diagram.String()
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(page.Write(f), f.Close())
}
