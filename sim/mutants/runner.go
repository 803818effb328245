package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// lab is where mutants are built and tried.
type lab struct {
	source *source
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
	program, err := l.build(m)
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
	args := append([]string{"test", "-vet=off", "-count=1", "-tags=" + m.test.tags, m.test.pkg,
		"-run=" + m.test.run, "-timeout=" + m.test.timeout}, m.test.flags...)
	index, err := l.writeOverlay()
	if err != nil {
		return "", err
	}
	if err := goCommand(index, args...); err != nil {
		return "", fmt.Errorf("the test fails without any mutant: %w", err)
	}
	if index, err = l.writeOverlay(m); err != nil {
		return "", err
	}
	err = goCommand(index, args...)
	if err == nil {
		return "", nil
	}
	if test := failedTest.FindString(err.Error()); test != "" {
		return "the test " + strings.TrimPrefix(strings.TrimSpace(test), "--- FAIL: "), nil
	}
	return "", fmt.Errorf("no test fails, but there is something else: %w", err)
}

// build builds the simulator with the given mutants in effect.
func (l *lab) build(mutants ...mutant) (program string, err error) {
	index, err := l.writeOverlay(mutants...)
	if err != nil {
		return "", err
	}
	program = filepath.Join(l.dir, "sound")
	if len(mutants) > 0 {
		program = filepath.Join(l.dir, "mutant")
	}
	return program, goCommand(index, "build", "-o", program, "./cmd/detcd-sim")
}

func (l *lab) writeOverlay(mutants ...mutant) (string, error) {
	files, err := l.source.mutate(mutants...)
	if err != nil {
		return "", err
	}
	return files.write(l.source.root, filepath.Join(l.dir, "overlay"))
}

// goCommand passes the overlay in GOFLAGS, so that it also applies to programs that a test builds.
func goCommand(overlay string, args ...string) error {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "RAPID_NOFAILFILE=true",
		"GOFLAGS=-trimpath -buildvcs=false -pgo=off '-overlay="+overlay+"'")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}
