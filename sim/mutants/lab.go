package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// lab is where mutants are built and tried.
type lab struct {
	dir    string
	procs  int
	sound  string          // the simulator's program without a patch
	passed map[uint64]bool // the seeds that it is known to pass
	commit string
	alone  uint64 // see options
	// shrinks: the failures are made as small as they can be.
	shrinks bool
	plans   string // the folder in which these are kept
}

// judge says what came of a mutant.
func (l *lab) judge(m mutant, seeds uint64) (result, error) {
	r := result{Name: m.name, Patch: m.sum, Commit: l.commit}
	if m.test != nil {
		by, err := l.tryTest(m)
		r.Caught, r.By = by != "", by
		return r, err
	}
	program, err := l.build(m.path)
	if err != nil {
		return r, err
	}
	if m.plan != "" {
		r.By, err = l.tryPlan(program, m.plan)
		r.Caught = r.By != ""
		return r, err
	}
	f, err := race(program, m.from, seeds, l.procs, m.twice, "")
	if err != nil {
		return r, err
	}
	r.Caught, r.By, r.Seeds, r.Simulated = f.wrong != "", f.wrong, f.ran, f.simulated
	if !r.Caught {
		return r, nil
	}
	if l.shrinks && !m.twice {
		if r.Size, err = l.size(m, program, m.from+r.Seeds-1); err != nil {
			return r, err
		}
	}
	if l.alone > 0 && !m.twice {
		f, err := race(program, m.from, max(l.alone, r.Seeds), l.procs, false, r.By)
		if err != nil {
			return r, err
		}
		r.Alone, r.Also = f.wrong == "", f.wrong
	}
	return r, l.checkSound(m.from+r.Seeds-1, m.twice)
}

// brokenPromise is what the simulator says of a plan that fails.
var brokenPromise = regexp.MustCompile(`(?m)^the plan broke the promise of (.*)$`)

// tryPlan runs the plan that shows a mutant. Without the mutant it must keep all promises. It returns the one that is broken; empty: none is.
func (l *lab) tryPlan(program, plan string) (by string, err error) {
	if out, err := exec.Command(l.sound, "-plan="+plan).CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s fails without any mutant: %w\n%s", plan, err, out)
	}
	out, err := exec.Command(program, "-plan="+plan).CombinedOutput()
	if err == nil {
		return "", nil
	}
	found := brokenPromise.FindSubmatch(out)
	if found == nil {
		return "", fmt.Errorf("%s: %w\n%s", plan, err, out)
	}
	return string(found[1]) + " (a plan)", nil
}

// checkSound says whether the tree as it is passes the seed that showed a mutant.
func (l *lab) checkSound(seed uint64, twice bool) error {
	if l.passed[seed] && !twice {
		return nil
	}
	f, err := race(l.sound, seed, 1, 1, twice, "")
	if err != nil {
		return err
	}
	if f.wrong != "" {
		return fmt.Errorf("seed %d fails without any mutant: %s", seed, f.wrong)
	}
	if l.passed == nil {
		l.passed = make(map[uint64]bool)
	}
	l.passed[seed] = true
	return nil
}

// failedTest is what go test says of a test that fails, or whose code panics in a goroutine of its own.
var failedTest = regexp.MustCompile(`(?m)^\s*--- FAIL: \S+|^(panic|fatal error): .+`)

// tryTest runs a test without the patch, when it must pass, and with it. It returns the first test that failed; empty if the mutant was not caught.
func (l *lab) tryTest(m mutant) (by string, err error) {
	args := append([]string{"test", "-trimpath", "-count=1"}, m.test...)
	tree, err := l.plant("")
	if err != nil {
		return "", err
	}
	if err := in(tree, "go", args...); err != nil {
		return "", fmt.Errorf("the test fails without any mutant: %w", err)
	}
	if tree, err = l.plant(m.path); err != nil {
		return "", err
	}
	err = in(tree, "go", args...)
	if err == nil {
		return "", nil
	}
	if test := failedTest.FindString(err.Error()); test != "" {
		return "the test " + strings.TrimPrefix(strings.TrimSpace(test), "--- FAIL: "), nil
	}
	return "", fmt.Errorf("no test fails, but there is something else: %w", err)
}

// build makes the simulator's program from a copy of the tree, with a patch applied if one is given. The directory has another name each time; without
// its path in what is compiled (-trimpath), Go compiles only what the patch changes.
func (l *lab) build(patch string) (program string, err error) {
	tree, err := l.plant(patch)
	if err != nil {
		return "", err
	}
	program = filepath.Join(l.dir, "sound")
	if patch != "" {
		program = filepath.Join(l.dir, "mutant")
	}
	return program, in(tree, "go", "build", "-trimpath", "-buildvcs=false", "-pgo=off", "-o", program, "./cmd/detcd-sim")
}

// plant copies the tree, and applies a patch to the copy if one is given.
func (l *lab) plant(patch string) (tree string, err error) {
	tree = filepath.Join(l.dir, "tree")
	if err := os.RemoveAll(tree); err != nil {
		return "", err
	}
	files, err := exec.Command("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		return "", fmt.Errorf("git ls-files: %w", err)
	}
	for _, f := range strings.Split(strings.TrimRight(string(files), "\x00"), "\x00") {
		data, err := os.ReadFile(f)
		if errors.Is(err, os.ErrNotExist) {
			continue // removed, but not committed yet
		}
		if err != nil {
			return "", err
		}
		if err := os.MkdirAll(filepath.Join(tree, filepath.Dir(f)), 0o700); err != nil {
			return "", err
		}
		if err := os.WriteFile(filepath.Join(tree, f), data, 0o600); err != nil {
			return "", err
		}
	}
	if patch != "" {
		absolute, err := filepath.Abs(patch)
		if err != nil {
			return "", err
		}
		if err := in(tree, "git", "apply", "--recount", absolute); err != nil {
			return "", fmt.Errorf("the patch does not apply any more; make it anew: %w", err)
		}
	}
	return tree, nil
}

func in(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return nil
}
