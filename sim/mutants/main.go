// Command mutants puts known bugs back, one at a time, and shows that the simulator catches each. HACKING.md has the format of
// a mutant. Each is built with an overlay. Then seeds are run until one fails. That one must pass without the patch.
//
// The head may have one of these lines:
//
//	From: N                  the seeds begin with N, where a mutant is caught rarely
//	Plan: FILE               the plan that shows it, in place of seeds. One that detcd-sim shrink has made stays good when seeds draw something else
//	Needs: TEXT              why its failure does not shrink to 3 members, 6 requests and 3 faults
//	Check: determinism       each seed is run twice, and both runs must be equal
//	Test: ./node -run TestX  what go test is given in place of seeds. It must fail with the patch, and pass without.
//
// What came of each mutant is kept in a file (-results), a line of JSON each. A run that was broken off goes on where it stopped; when all have
// been tried, the next one begins anew. At the end there is a table. -score writes the list beside the patches from that.
// The plans that failures have shrunk to are in the folder "shrunk" beside the results.
//
// The command only starts other programs (go, git, the simulator) and waits for them.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

type options struct {
	seeds   uint64
	only    string
	procs   int
	results string
	score   string
	anew    bool
	shrink  bool
	alone   uint64
	overlay string
}

func main() {
	var o options
	flag.Uint64Var(&o.seeds, "seeds", 400, "`number` of seeds to try for each mutant")
	flag.StringVar(&o.only, "only", "", "regular `expression`: which mutants, by the names of their files")
	flag.IntVar(&o.procs, "procs", runtime.NumCPU(), "`processes` at a time")
	flag.StringVar(&o.results, "results", "tmp/mutants.jsonl", "`file` to which results are added")
	flag.StringVar(&o.score, "score", "", "bring this list up to date, from all results that there are; with -only='^$' nothing is run")
	flag.BoolVar(&o.anew, "anew", false, "try all again, also those that have a result")
	flag.BoolVar(&o.shrink, "shrink", true, "make the failure that shows a mutant as small as it can be")
	flag.Uint64Var(&o.alone, "alone", 0, "also run this `number` of seeds without the promise that has caught a mutant, to see whether another one does")
	flag.StringVar(&o.overlay, "overlay", "",
		"run nothing; write an overlay with the selected mutants to this `directory`")
	flag.Parse()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(o options) error {
	mutants, err := readMutants("sim/mutants")
	if err != nil {
		return err
	}
	if o.overlay != "" {
		return exportOverlay(o, mutants)
	}
	kept, err := readResults(o.results)
	if err != nil {
		return err
	}
	missed, err := try(o, mutants, kept)
	if o.score != "" { // also of a run that is broken off
		err = errors.Join(err, writeScore(o.score, mutants, kept))
	}
	if err != nil {
		return err
	}
	if err := writeTable(os.Stdout, mutants, kept); err != nil {
		return err
	}
	if !slices.ContainsFunc(mutants, func(m mutant) bool { return !kept[m.name].covers(m) }) {
		if err := os.Rename(o.results, o.results+".whole"); err != nil { // the next run begins anew
			return err
		}
	}
	if missed > 0 {
		return fmt.Errorf("%d mutants were not caught", missed)
	}
	return nil
}

// covers says whether the result is one of this mutant.
func (r result) covers(m mutant) bool { return r.Patch == m.sum }

// describe names the tree as it is.
func describe() (string, error) {
	commit, err := exec.Command("git", "describe", "--always", "--dirty", "--abbrev=7", "--exclude=*").Output()
	if err != nil {
		return "", fmt.Errorf("git describe: %w", err)
	}
	return strings.TrimSpace(string(commit)), nil
}

// try tries the mutants that are asked for, and adds what came of each to kept and to the file of results. It returns how many were not caught.
func try(o options, mutants []mutant, kept map[string]result) (missed int, err error) {
	wanted, err := regexp.Compile(o.only)
	if err != nil {
		return 0, err
	}
	commit, err := describe()
	if err != nil {
		return 0, err
	}
	mutants = slices.DeleteFunc(slices.Clone(mutants), func(m mutant) bool {
		return !wanted.MatchString(m.name) || o.only == "" && !o.anew && kept[m.name].covers(m)
	})
	if len(mutants) == 0 {
		return 0, nil
	}
	dir, err := os.MkdirTemp("", "detcd-mutants-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	l := &lab{dir: dir, procs: o.procs, alone: o.alone, shrinks: o.shrink, commit: commit}
	l.source, err = loadSource(".")
	if err != nil {
		return 0, err
	}
	l.plans = filepath.Join(filepath.Dir(o.results), "shrunk")
	if l.sound, err = l.build(); err != nil {
		return 0, fmt.Errorf("the tree as it is does not build: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(o.results), 0o755); err != nil {
		return 0, err
	}
	file, err := os.OpenFile(o.results, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	for _, m := range mutants {
		r, err := l.judge(m, o.seeds)
		if err != nil {
			return missed, fmt.Errorf("%s: %w", m.name, err)
		}
		fmt.Printf("%-72s %s\n", m.name, r)
		if !r.Caught {
			missed++
		}
		kept[m.name] = r
		if err := r.appendTo(file); err != nil {
			return missed, err
		}
	}
	fmt.Printf("%d mutants, %d not caught; the tree as it is passes the seeds and tests that showed the others\n", len(mutants), missed)
	return missed, nil
}

// exportOverlay writes an overlay with all selected mutants in effect, and prints its path.
func exportOverlay(o options, mutants []mutant) error {
	wanted, err := regexp.Compile(o.only)
	if err != nil {
		return err
	}
	src, err := loadSource(".")
	if err != nil {
		return err
	}
	mutants = slices.DeleteFunc(mutants, func(m mutant) bool { return !wanted.MatchString(m.name) })
	files, err := src.mutate(mutants...)
	if err != nil {
		return err
	}
	index, err := files.write(src.root, o.overlay)
	if err != nil {
		return err
	}
	fmt.Println(index)
	return nil
}
