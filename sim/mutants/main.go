// Command mutants reintroduces known bugs, and checks that each is caught: a seed,
// plan or test must fail with the mutant, and pass without it. Run it in the repository's root.
// "Making a mutant" in HACKING.md describes the files.
//
// The working tree is never changed: mutants are compiled through an overlay. Those that only edit
// function bodies share one build, in which an environment variable selects the mutants.
//
// Results are appended to a file (-results). A run of all mutants resumes from that file after an
// interruption, and renames it once it is complete. Minimized plans are written to the directory
// "shrunk" next to it.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
)

const mutantsDir = "sim/mutants"

// options holds the command's flags.
type options struct {
	selection
	dir       string
	kind      string
	seeds     uint64
	together  int
	cpu       time.Duration
	sample    time.Duration
	procs     int
	results   string
	scoreFile string
	anew      bool
	shrink    bool
	alone     uint64
	separate  bool
	overlay   string
}

func main() {
	var o options
	flag.StringVar(&o.only, "only", "", "select mutants whose file names match this `regexp`")
	flag.StringVar(&o.packages, "package", "",
		"select mutants that change these `packages`, such as ./node/storage/wal,./statemachine/...")
	flag.BoolVar(&o.untried, "untried", false, "select mutants that have no result in score.txt")
	flag.StringVar(&o.shard, "shard", "", "run share `K/N` of the selected mutants; K starts at 1")
	flag.Uint64Var(&o.seeds, "seeds", 400, "`number` of seeds to try for each mutant")
	flag.StringVar(&o.dir, "dir", mutantsDir, "read the mutants from this `directory`")
	flag.StringVar(&o.kind, "kind", allKinds, "try only runs of this `kind`, as in detcd-sim")
	flag.IntVar(&o.together, "together", 12, "`number` of mutants that are active in one run")
	flag.DurationVar(&o.cpu, "cpu", 0, "stop the search after this CPU `time`; 0 is no limit")
	flag.DurationVar(&o.sample, "sample", time.Second,
		"CPU `time` for more runs that measure a caught mutant's kill rate")
	flag.IntVar(&o.procs, "procs", runtime.NumCPU(), "`number` of parallel simulator processes")
	flag.StringVar(&o.results, "results", "tmp/mutants.jsonl", "append the results to this `file`")
	flag.StringVar(&o.scoreFile, "score", "",
		"update this score `file` from all results; with -only='^$', run nothing")
	flag.BoolVar(&o.anew, "anew", false, "do not resume: also run the mutants that have a result")
	flag.BoolVar(&o.shrink, "shrink", true, "minimize each failure")
	flag.Uint64Var(&o.alone, "alone", 0,
		"run this `number` of seeds without the violated invariant, to see if another one fails")
	flag.BoolVar(&o.separate, "separate", false, "compile each mutant by itself, which is slow")
	flag.StringVar(&o.overlay, "overlay", "",
		"run nothing; write an overlay with all selected mutants to this `directory`")
	flag.Parse()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(o options) error {
	all, err := readMutants(o.dir)
	if err != nil {
		return err
	}
	src, err := loadSource(".")
	if err != nil {
		return err
	}
	sc, err := readScore(filepath.Join(o.dir, "score.txt"))
	if err != nil {
		return err
	}
	selected, err := o.filter(all, src, sc)
	if err != nil {
		return err
	}
	if len(selected) == 0 && o.scoreFile == "" && !o.untried {
		return errors.New("no mutant is selected")
	}
	if o.overlay != "" {
		return exportOverlay(src, selected, o.overlay)
	}
	results, err := readResults(o.results)
	if err != nil {
		return err
	}
	done := func(m mutant) bool { return results[m.name].covers(m) }
	pending := selected
	if o.selection == (selection{}) && !o.anew {
		pending = slices.DeleteFunc(slices.Clone(selected), done)
	}
	errs := []error{runAll(o, src, pending, results)}
	if o.scoreFile != "" {
		errs = append(errs, updateScore(o.scoreFile, all, results))
	}
	errs = append(errs, writeTable(os.Stdout, selected, results), survivors(selected, results))
	if !slices.ContainsFunc(all, func(m mutant) bool { return !done(m) }) {
		errs = append(errs, os.Rename(o.results, o.results+".whole")) // the next run starts over
	}
	return errors.Join(errs...)
}

// runAll runs mutants, and adds their results to the map and the file. An error in one mutant does
// not stop the others, unless the combined build is at fault.
func runAll(o options, src *source, mutants []mutant, results map[string]result) error {
	if len(mutants) == 0 {
		return nil
	}
	commit, err := exec.Command("git", "describe", "--always", "--dirty", "--abbrev=7",
		"--exclude=*").Output()
	if err != nil {
		return fmt.Errorf("git describe: %w", err)
	}
	dir, err := os.MkdirTemp("", "detcd-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	r, err := newRunner(o, src, mutants, dir)
	if err != nil {
		return err
	}
	fmt.Printf("%d mutants, %d of them in one build\n", len(mutants), len(r.included))
	var mu sync.Mutex
	var errs []error
	report := func(m mutant, res result, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			fmt.Printf("%-72s ERROR: %v\n", m.name, err)
			errs = append(errs, fmt.Errorf("%s could not be run", m.number()))
			delete(results, m.name)
			return
		}
		fmt.Printf("%-72s %s\n", m.name, res)
		res.Name = m.name
		res.Sum = m.sum
		res.Commit = strings.TrimSpace(string(commit))
		results[m.name] = res
		errs = append(errs, appendResult(o.results, res))
	}
	shared := slices.DeleteFunc(slices.Clone(mutants), func(m mutant) bool { return !r.sharesHunt(m) })
	if len(shared) > 0 {
		err = r.hunt(shared, r.combined, report)
	}
	for _, m := range slices.DeleteFunc(slices.Clone(mutants), r.sharesHunt) {
		if r.combined.broken {
			break
		}
		var res result
		res, err = r.run(m)
		report(m, res, err)
	}
	if r.combined.broken {
		return fmt.Errorf("the tree or a mutant does not compile: %w", err)
	}
	if r.baselineFailed.Load() {
		errs = append(errs, errors.New("a run fails without any mutant: see above"))
	}
	return errors.Join(errs...)
}

// survivors returns an error that lists the mutants that ran and were not caught.
func survivors(mutants []mutant, results map[string]result) error {
	var numbers []string
	for _, m := range mutants {
		if r := results[m.name]; r.covers(m) && !r.Caught {
			numbers = append(numbers, m.number())
		}
	}
	if len(numbers) > 0 {
		return fmt.Errorf("not caught: %s", strings.Join(numbers, ", "))
	}
	return nil
}

// exportOverlay writes an overlay with all the mutants in effect, and prints its path.
func exportOverlay(src *source, mutants []mutant, dir string) error {
	files, err := src.mutate(mutants...)
	if err != nil {
		return err
	}
	index, err := files.write(src.root, dir)
	if err != nil {
		return err
	}
	fmt.Println(index)
	return nil
}
