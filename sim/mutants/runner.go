package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
)

// runner builds mutants and checks that they are caught.
type runner struct {
	options
	source *source
	dir    string // temporary

	// combined has the mutants named in included. With its switch off it is the baseline, which
	// must pass each seed, plan and test that catches a mutant.
	combined *build
	included map[string]bool
	passed   map[string]bool // the baseline's tests so far
	// baselineFailed is set if a run has failed without any mutant.
	baselineFailed atomic.Bool
}

// newRunner prepares to run the mutants. It keeps its builds in dir.
func newRunner(o options, src *source, mutants []mutant, dir string) (*runner, error) {
	if o.separate {
		mutants = nil
	}
	files, included, err := src.combine(mutants)
	if err != nil {
		return nil, err
	}
	combined, err := newBuild(src.root, dir, files)
	if err != nil {
		return nil, err
	}
	return &runner{
		options:  o,
		source:   src,
		dir:      dir,
		combined: combined,
		included: included,
		passed:   make(map[string]bool),
	}, nil
}

// sharesHunt reports whether a mutant can be active beside others.
func (r *runner) sharesHunt(m mutant) bool {
	return r.included[m.name] && m.test == nil && m.plan == ""
}

// hunt searches for failing runs of some mutants of a build.
func (r *runner) hunt(mutants []mutant, mutated *build, report func(mutant, result, error)) error {
	baseline, err := subject{build: r.combined}.simulator()
	if err == nil {
		_, err = subject{build: mutated}.simulator() // before the workers share the build
	}
	if err == nil {
		(&hunt{runner: r, mutated: mutated, baseline: baseline, report: report}).run(mutants)
	}
	return err
}

// run checks one mutant. A survivor is a result, not an error.
func (r *runner) run(m mutant) (result, error) {
	baseline := subject{build: r.combined}
	if r.included[m.name] {
		res, err := r.check(m, subject{r.combined, m.number()}, baseline)
		if !errors.Is(err, errBaselineTest) {
			return res, err
		}
		// The copies of a function can make its arguments escape, which a test that counts
		// allocations notices even with the switch off.
		baseline.build, err = newBuild(r.source.root, r.dir, nil)
		if err != nil {
			return result{}, err
		}
		defer os.RemoveAll(baseline.dir)
	}
	files, err := r.source.mutate(m)
	if err != nil {
		return result{}, err
	}
	own, err := newBuild(r.source.root, r.dir, files)
	if err != nil {
		return result{}, err
	}
	defer os.RemoveAll(own.dir)
	return r.check(m, subject{build: own}, baseline)
}

func (r *runner) check(m mutant, mutated, baseline subject) (res result, err error) {
	if m.test != nil {
		return r.runTest(m.test, mutated, baseline)
	}
	if m.plan == "" {
		var reported error
		err = r.hunt([]mutant{m}, mutated.build, func(_ mutant, found result, err error) {
			res = found
			reported = err
		})
		return res, errors.Join(err, reported)
	}
	baselineSim, err := baseline.simulator()
	if err != nil {
		return result{}, err
	}
	mutatedSim, err := mutated.simulator()
	if err != nil {
		return result{}, err
	}
	return runPlan(m.plan, mutatedSim, baselineSim)
}

// violatedInvariant matches the simulator's report of a failed plan.
var violatedInvariant = regexp.MustCompile(`(?m)^the plan violated the invariant: (.*)$`)

func runPlan(plan string, mutated, baseline program) (result, error) {
	if out, err := baseline.command("-plan=" + plan).CombinedOutput(); err != nil {
		return result{}, fmt.Errorf("%s fails without any mutant: %w\n%s", plan, err, out)
	}
	out, err := mutated.command("-plan=" + plan).CombinedOutput()
	if err == nil {
		return result{}, nil
	}
	found := violatedInvariant.FindSubmatch(out)
	if found == nil {
		return result{}, fmt.Errorf("%s: %w\n%s", plan, err, out)
	}
	return result{Caught: true, By: string(found[1]) + " (a plan)"}, nil
}

// failedTest matches the report of a test that fails, or that crashes in another goroutine.
var failedTest = regexp.MustCompile(`(?m)^\s*--- FAIL: \S+|^(panic|fatal error): .+`)

var passedTest = regexp.MustCompile(`(?m)^--- PASS: `)

var errBaselineTest = errors.New("the test fails without any mutant")

func (r *runner) runTest(test *testCommand, mutated, baseline subject) (result, error) {
	args := append([]string{"-test.run=" + test.run, "-test.timeout=" + test.timeout,
		"-test.failfast"}, test.flags...)
	if key := fmt.Sprint(*test); !r.passed[key] {
		binary, err := baseline.testBinary(test)
		if err != nil {
			return result{}, err
		}
		out, err := binary.command(append(args, "-test.v")...).CombinedOutput()
		if err != nil {
			return result{}, fmt.Errorf("%w: %w\n%s", errBaselineTest, err, out)
		}
		if !passedTest.Match(out) {
			return result{}, fmt.Errorf("the test was skipped, so it can catch nothing:\n%s", out)
		}
		r.passed[key] = baseline.build == r.combined
	}
	binary, err := mutated.testBinary(test)
	if err != nil {
		return result{}, err
	}
	out, err := binary.command(args...).CombinedOutput()
	if err == nil {
		return result{}, nil
	}
	failure := strings.TrimSpace(string(failedTest.Find(out)))
	if failure == "" {
		return result{}, fmt.Errorf("the test binary failed, but no test did: %w\n%s", err, out)
	}
	return result{Caught: true, By: testPrefix + strings.TrimPrefix(failure, "--- FAIL: ")}, nil
}
