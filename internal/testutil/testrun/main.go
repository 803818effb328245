// Command testrun runs the make targets' tests, and ends with one summary: the duration of each
// target, the reason for each skip, and what failed. suite.mk has its uses.
//
//	testrun make [-j N] TARGET…         run make targets, N at a time, also after a failure
//	testrun go [-C DIR] PACKAGE… -FLAG… run go test; write flags as -name=value
//	testrun long [-j N] STAGE -FLAG…    run a stage's long tests, N packages at a time
//
// Calls nest through make. Each saves its report in a directory of the outermost one, which prints
// the summary, and lists all tests in tmp/TESTRUN_NAME.txt. These variables are also read:
//
//	RERUN  how often a failed test is rerun (default 0, and 1 for a test marked with suite.Flaky)
//	CI     if set, a test that is skipped for what the machine lacks fails the run
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
)

// reportsVariable names the directory of the outermost call.
const reportsVariable = "TESTRUN_REPORTS"

// errFailed ends a call whose failures are in the summary.
var errFailed = errors.New("failed")

func main() {
	err := run(os.Args[1:])
	if err != nil && err != errFailed {
		fmt.Fprintln(os.Stderr, "testrun:", err)
	}
	if err != nil {
		os.Exit(1)
	}
}

func run(args []string) error {
	if dir := os.Getenv(reportsVariable); dir != "" {
		return dispatch(args, dir)
	}
	dir, err := os.MkdirTemp("", "testrun")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := os.Setenv(reportsVariable, dir); err != nil {
		return err
	}
	err = dispatch(args, dir)
	if summaryErr := summarize(dir); summaryErr != nil {
		return summaryErr
	}
	return err
}

// dispatch runs one command, and saves its report in dir.
func dispatch(args []string, dir string) (err error) {
	const usage = "usage: testrun make|go|long ARGUMENT…: see go doc ./internal/testutil/testrun"
	if len(args) < 2 {
		return errors.New(usage)
	}
	flags := flag.NewFlagSet(args[0], flag.ExitOnError)
	jobs := flags.Int("j", 1, "how many targets or packages run at a time")
	module := flags.String("C", "", "the `directory` in which go test runs")
	_ = flags.Parse(args[1:]) // it exits on an error
	r := newReport()
	switch args[0] {
	case "make":
		err = r.runTargets(flags.Args(), *jobs)
	case "go":
		err = r.goTest(newGoTest(*module, flags.Args()))
	case "long":
		err = r.runLong(flags.Arg(0), flags.Args()[1:], *jobs)
	default:
		return errors.New(usage)
	}
	if saveErr := r.save(dir); saveErr != nil {
		return saveErr
	}
	return err
}

// inParallel starts do for each item in order, at most jobs at a time, and returns the last error.
func inParallel[T any](items []T, jobs int, do func(T) error) (last error) {
	var running sync.WaitGroup
	var mu sync.Mutex
	permits := make(chan struct{}, max(jobs, 1))
	for _, item := range items {
		permits <- struct{}{}
		running.Go(func() {
			defer func() { <-permits }()
			if err := do(item); err != nil {
				mu.Lock()
				defer mu.Unlock()
				last = err
			}
		})
	}
	running.Wait()
	return last
}

func (r *report) save(dir string) error {
	file, err := os.CreateTemp(dir, "")
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(file).Encode(r), file.Close())
}

// summarize merges and prints the reports in dir.
func summarize(dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	all := newReport()
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			return err
		}
		part := newReport()
		if err := json.Unmarshal(text, part); err != nil {
			return fmt.Errorf("%s: %w", file.Name(), err)
		}
		all.merge(part)
	}
	lacking := all.print(os.Stdout)
	if name := os.Getenv("TESTRUN_NAME"); name != "" {
		if err := os.MkdirAll("tmp", 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join("tmp", name+".txt"), all.list(), 0o644); err != nil {
			return err
		}
	}
	if os.Getenv("CI") != "" && lacking > 0 {
		return fmt.Errorf("CI must run the %d tests that need more than this machine has", lacking)
	}
	return nil
}
