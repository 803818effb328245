package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// event is a line of `go test -json`. See go doc test2json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

var (
	// logPrefix matches the start of a message of testing.T.
	logPrefix = regexp.MustCompile(`^ +\S+\.go:\d+: `)
	// noise matches the lines that go test prints only with -v, or that say nothing.
	noise = regexp.MustCompile(`^(=== (RUN|PAUSE|CONT|NAME)| *--- (PASS|SKIP)|PASS\n|\? )`)
	// fatalLine matches a crash, a data race or a leaked process, which no rerun may excuse.
	fatalLine = regexp.MustCompile(`^(panic: |fatal error: |WARNING: DATA RACE|FAIL: )`)
)

// flakyPrefix begins the message of suite.Flaky.
const flakyPrefix = "known to be flaky: "

// eventReader builds the report of one go test, and prints what go test would without -json.
type eventReader struct {
	*report
	// fatal is set after a failure that rerunning the failed tests would not repeat or complete.
	fatal bool

	out     io.Writer
	pending map[string][]byte // the output of each top-level test that has not ended
}

func newEventReader(out io.Writer) *eventReader {
	return &eventReader{report: newReport(), out: out, pending: map[string][]byte{}}
}

func (r *eventReader) read(events io.Reader) error {
	for d := json.NewDecoder(events); d.More(); {
		var e event
		if err := d.Decode(&e); err != nil {
			return err
		}
		r.fatal = r.fatal || fatalLine.MatchString(e.Output)
		if noise.MatchString(e.Output) {
			continue
		}
		pkg := strings.TrimPrefix(e.Package, module)
		if pkg+"/" == module {
			pkg = "."
		}
		if e.Test == "" {
			r.packageEvent(pkg, e)
		} else {
			r.testEvent(pkg, e)
		}
	}
	return nil
}

func (r *eventReader) packageEvent(pkg string, e event) {
	fmt.Fprint(r.out, e.Output)
	if e.Action != "fail" {
		return
	}
	inPackage := func(name string) bool { return strings.HasPrefix(name, pkg+" ") }
	for _, name := range slices.Sorted(maps.Keys(r.pending)) {
		if inPackage(name) { // a crash or a timeout has ended the test
			fmt.Fprintf(r.out, "--- UNFINISHED: %s\n%s", name, r.pending[name])
			r.fatal = true
		}
	}
	if !slices.ContainsFunc(r.failedTests(), inPackage) {
		r.Packages = append(r.Packages, pkg)
		r.fatal = true
	}
}

func (r *eventReader) testEvent(pkg string, e event) {
	name := pkg + " " + e.Test
	topLevel, _, _ := strings.Cut(e.Test, "/")
	topLevel = pkg + " " + topLevel
	r.pending[topLevel] = append(r.pending[topLevel], e.Output...)
	ended := e.Action == "pass" || e.Action == "fail" || e.Action == "skip"
	t := r.Tests[name]
	switch {
	case e.Action == "run":
		t = result{Action: "fail"} // a crash or a timeout sends no further event
	case ended:
		t.Action = e.Action
		t.Seconds = e.Elapsed
	case logPrefix.MatchString(e.Output):
		t.Message = strings.TrimSpace(logPrefix.ReplaceAllString(e.Output, ""))
		if reason, ok := strings.CutPrefix(t.Message, flakyPrefix); ok {
			t.Flaky = reason
		}
	case t.Message != "" && strings.HasPrefix(e.Output, "        "): // a further line
		t.Message = fmt.Sprintf("%.300s %s", t.Message, strings.TrimSpace(e.Output))
	}
	r.Tests[name] = t
	if name == topLevel && ended {
		if e.Action == "fail" {
			fmt.Fprintf(r.out, "=== FAIL: %s\n%s", name, r.pending[name])
		}
		delete(r.pending, name)
	}
}
