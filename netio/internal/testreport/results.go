package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// deliberate matches the reasons for a skip that no tool or privilege would remove. Any other skip
// fails CI, so a new one cannot hide.
var deliberate = regexp.MustCompile(strings.Join([]string{
	// Another target runs the test.
	`make (runbooks|kube-test|s3-test|detcdtest-test|displays-test|check)\b`, `DETCD_E2E(=full|_OLD|_PREVIOUS)`,
	// The test is a measurement or a demonstration.
	`needs -cost`, `run it with -buggy`,
	// The run cannot be judged.
	`etcd does no better`, `so busy that there was an election`,
}, "|"))

// logPrefix matches the start of a message of testing.T.
var logPrefix = regexp.MustCompile(`^ +\S+\.go:\d+: `)

// result is the outcome of one test or subtest.
type result struct {
	action  string // pass, fail or skip
	message string // the last that it logged, which is the reason for a skip
	seconds float64
}

// precedence decides between the results of a test that several phases run.
var precedence = map[string]int{"skip": 1, "pass": 2, "fail": 3}

// results is keyed by package and test name.
type results map[string]result

// add reads the events of one phase. A rerun replaces the earlier result.
func (all results) add(events []byte) error {
	phase := results{}
	for d := json.NewDecoder(bytes.NewReader(events)); d.More(); {
		var e struct {
			Action, Package, Test, Output string
			Elapsed                       float64
		}
		if err := d.Decode(&e); err != nil {
			return err
		}
		name := strings.TrimPrefix(e.Package, "github.com/detcd/detcd/") + " " + e.Test
		r := phase[name]
		switch {
		case e.Test == "":
			continue
		case e.Action == "run":
			r = result{action: "fail"} // a crash or a timeout sends no further event
		case precedence[e.Action] > 0:
			r.action = e.Action
			r.seconds = e.Elapsed
		case logPrefix.MatchString(e.Output):
			r.message = strings.TrimSpace(logPrefix.ReplaceAllString(e.Output, ""))
		case r.message != "" && strings.HasPrefix(e.Output, "        "): // a further line
			r.message = fmt.Sprintf("%.300s %s", r.message, strings.TrimSpace(e.Output))
		}
		phase[name] = r
	}
	for name, r := range phase {
		if precedence[r.action] > precedence[all[name].action] {
			all[name] = r
		}
	}
	return nil
}

func (all results) list() (text []byte) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		text = fmt.Appendf(text, "%s %s %.2f\n", name, all[name].action, all[name].seconds)
	}
	return text
}

// print writes the report, and returns the number of skips that are not deliberate.
func (all results) print(w io.Writer) (lacking int) {
	counts, skipped := map[string]int{}, map[string][]string{}
	for name, r := range all {
		counts[r.action]++
		if r.action != "skip" {
			continue
		}
		heading := "Skipped: " + r.message
		if !deliberate.MatchString(r.message) {
			lacking++
			heading = "SKIPPED ON THIS MACHINE: " + r.message
		}
		skipped[heading] = append(skipped[heading], name)
	}
	for _, heading := range slices.Sorted(maps.Keys(skipped)) {
		slices.Sort(skipped[heading])
		fmt.Fprintf(w, "\n%s\n  %s\n", heading, strings.Join(skipped[heading], "\n  "))
	}
	fmt.Fprintf(w, "\n%d passed, %d failed, %d skipped\n",
		counts["pass"], counts["fail"], counts["skip"])
	return lacking
}
