// Command fingerprints checks that a refactoring changes no behaviour. It runs the same seeds and
// plans in the working tree's simulator and in that of a commit, and compares their results,
// which include a hash of all events. Run it in the repository's root, or as "make fingerprints".
//
// The commit's simulator and all results are kept in detcd/fingerprints under the user's cache
// directory, which can be deleted at any time.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
)

const (
	// batchSeeds is the number of seeds per process. It amortizes the start of the process.
	batchSeeds = 10
	// maxDifferences ends the comparison early: a change of behaviour usually affects most seeds.
	maxDifferences = 5
)

func main() {
	commit := flag.String("base", "HEAD", "the `commit` to compare with")
	seeds := flag.Int("seeds", 300, "compare seeds 1 to this `number`")
	procs := flag.Int("procs", runtime.NumCPU(), "`number` of parallel processes")
	flag.Parse()
	if err := run(*commit, *seeds, max(1, *procs)); err != nil {
		fmt.Fprintln(os.Stderr, "fingerprints:", err)
		os.Exit(1)
	}
}

func run(commit string, seeds, procs int) error {
	plans, err := filepath.Glob("sim/testdata/plans/*.plan")
	if err != nil || len(plans) == 0 {
		return errors.New("no plans found: run this in the repository's root")
	}
	batches := makeBatches(seeds, plans)
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	cache = filepath.Join(cache, "detcd", "fingerprints")
	base, err := buildCommit(commit, cache)
	if err != nil {
		return err
	}
	tree, err := buildWorkingTree(cache)
	if err != nil {
		return err
	}
	differences, err := compare(base.run, tree.run, batches, procs)
	if len(differences) > 0 {
		report(os.Stdout, differences, base.program, tree.program)
		return errors.Join(err, fmt.Errorf("the working tree differs from %s", commit))
	}
	if err != nil {
		return err
	}
	fmt.Printf("%d seeds and %d plans have the same fingerprints as at %s\n",
		seeds, len(plans), commit)
	return nil
}

// difference is a seed or plan whose results differ.
type difference struct {
	flag       string // selects the run in detcd-sim
	base, tree string // result lines
}

// runFunc returns one result line for each run of a batch.
type runFunc func(batch) ([]string, error)

// compare returns the first differences, in the order of the batches.
func compare(base, tree runFunc, batches []batch, procs int) ([]difference, error) {
	var (
		mu    sync.Mutex
		next  int
		count int
		found = make([][]difference, len(batches))
		errs  []error
	)
	take := func() (int, bool) {
		mu.Lock()
		defer mu.Unlock()
		next++
		return next - 1, next <= len(batches) && count < maxDifferences && len(errs) == 0
	}
	var workers sync.WaitGroup
	for range procs {
		workers.Go(func() {
			for i, ok := take(); ok; i, ok = take() {
				differences, err := compareBatch(base, tree, batches[i])
				mu.Lock()
				found[i] = differences
				count += len(differences)
				if err != nil {
					errs = append(errs, err)
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return slices.Concat(found...)[:min(count, maxDifferences)], errors.Join(errs...)
}

func compareBatch(base, tree runFunc, b batch) ([]difference, error) {
	before, err := base(b)
	if err != nil {
		return nil, err
	}
	after, err := tree(b)
	if err != nil {
		return nil, err
	}
	var differences []difference
	for i, flag := range b.flags {
		if before[i] != after[i] {
			differences = append(differences, difference{flag, before[i], after[i]})
		}
	}
	return differences, nil
}

func report(w io.Writer, differences []difference, base, tree string) {
	for _, d := range differences {
		fmt.Fprintf(w, "%s\n  base: %s\n  tree: %s\n", d.flag, d.base, d.tree)
	}
	first := differences[0].flag
	fmt.Fprintln(w, "To find the first event that differs:")
	fmt.Fprintf(w, "  %s %s -trace=tmp/base.trace\n", base, first)
	fmt.Fprintf(w, "  %s %s -trace=tmp/tree.trace\n", tree, first)
	fmt.Fprintf(w, "  %s diff tmp/base.trace tmp/tree.trace\n", tree)
}
