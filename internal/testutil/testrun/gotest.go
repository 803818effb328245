package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

const module = "github.com/detcd/detcd/"

// maxReruns is how many failed tests of one go test are rerun. More are no accident.
const maxReruns = 5

// goTest is the command line of go test.
type goTest struct {
	dir             string
	packages, flags []string
}

func newGoTest(dir string, args []string) goTest {
	g := goTest{dir: dir}
	for _, arg := range args {
		if strings.HasPrefix(arg, "-") {
			g.flags = append(g.flags, arg)
		} else {
			g.packages = append(g.packages, arg)
		}
	}
	return g
}

// goTest runs the tests, and reruns those that failed if that is allowed.
func (r *report) goTest(g goTest) error {
	first, err := g.run()
	if first == nil {
		return err
	}
	defer r.merge(first.report)
	failed := first.failedTests()
	if err == nil || first.fatal || len(failed) == 0 || len(failed) > maxReruns {
		return err
	}
	err = nil
	for _, name := range failed {
		if !g.rerun(name, first.report) {
			err = errFailed
		}
	}
	return err
}

// rerun runs a failed test alone until it passes, and reports whether it did.
func (g goTest) rerun(name string, r *report) bool {
	attempts, _ := strconv.Atoi(os.Getenv("RERUN")) // 0 if unset
	if r.Tests[name].Flaky != "" {
		attempts = max(attempts, 1)
	}
	pkg, test, _ := strings.Cut(name, " ")
	g.packages = []string{strings.TrimSuffix(module+pkg, "/.")}
	g.flags = append(slices.Clip(g.flags), "-count=1", "-run=^"+test+"$")
	for range attempts {
		fmt.Println("Rerunning", name)
		again, err := g.run()
		if err == nil && again.Tests[name].Action == "pass" {
			r.replace(name, again.report)
			return true
		}
	}
	return false
}

// run runs go test once, and prints its failures. It returns nil if go does not start.
func (g goTest) run() (*eventReader, error) {
	cmd := exec.Command("go", slices.Concat([]string{"test", "-json"}, g.packages, g.flags)...)
	cmd.Dir = g.dir
	// A test that calls make must not report into this run.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "TESTRUN_") || strings.HasPrefix(v, "MAKEFLAGS=")
	})
	cmd.Stderr = os.Stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	events := newEventReader(os.Stdout)
	if err := events.read(stdout); err != nil {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
		return nil, fmt.Errorf("read the output of go test: %w", err)
	}
	if cmd.Wait() != nil {
		return events, errFailed
	}
	return events, nil
}
