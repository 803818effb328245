//go:build !wasm || detcd_replay

package detcdtest

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// startDir is where the test binary has started. A test may change the working directory.
var startDir, _ = os.Getwd() // "" means the current one

// shrinker reruns a failed seed with fewer of its seeded faults. Each trial is a new process of the
// test binary: package testing cannot run a test in private, and a failed one may leave goroutines
// and global state behind.
type shrinker struct {
	ctx  context.Context
	seed uint64
	name string // of the seed's subtest
	// episodes are the fewest faults that have failed, and output is that failure.
	episodes [][]int
	output   string
	// tried has the values of faultsVariable in this pass.
	tried map[string]bool
}

// maxFruitlessPasses ends the search. A seed does not fix Go's scheduler, so a list of faults that
// has passed may fail at another attempt.
const maxFruitlessPasses = 3

// printShrunk prints the report of a run that fails with fewer faults. It returns false if the
// original report is still needed.
func printShrunk(t *testing.T, r *report) bool {
	if len(r.episodes) == 0 {
		return false
	}
	budget := r.shrinkTime
	if deadline, ok := t.Deadline(); ok {
		budget = min(budget, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(context.Background(), budget)
	defer cancel()
	s := &shrinker{ctx: ctx, seed: r.Seed, name: t.Name(), episodes: r.episodes,
		tried: map[string]bool{}}
	if s.try(nil) {
		// That may be another failure, as of a test that requires a fault.
		fmt.Fprintf(t.Output(), "\nseed %d also fails without its seeded faults:\n%s"+
			"\nWith its faults:", r.Seed, s.output)
		return false
	}
	for fruitless := 0; fruitless < maxFruitlessPasses; fruitless++ {
		for slices.ContainsFunc(reductions(s.episodes), s.try) {
			fruitless = 0
		}
		clear(s.tried)
	}
	if s.output != "" {
		fmt.Fprintf(t.Output(), "\nseed %d still fails with %d of its %d seeded faults:\n%s", r.Seed,
			len(slices.Concat(s.episodes...)), len(slices.Concat(r.episodes...)), s.output)
	}
	return s.output != ""
}

// reductions returns the lists to try, the smallest first. Most bugs need a single episode. The
// first one is usually the latency, which lasts through the others, and widens their races.
func reductions(episodes [][]int) (all [][][]int) {
	n := len(episodes)
	if n > 2 {
		for _, episode := range episodes[1:] {
			all = append(all, [][]int{episodes[0], episode})
		}
	}
	for size := n / 2; size > 0; size /= 2 {
		for from := 0; from < n; from += size {
			all = append(all, slices.Concat(episodes[:from], episodes[min(n, from+size):]))
		}
	}
	for i, episode := range episodes {
		for j := 0; j < len(episode) && len(episode) > 1; j++ {
			fewer := slices.Clone(episodes)
			fewer[i] = slices.Concat(episode[:j], episode[j+1:])
			all = append(all, fewer)
		}
	}
	return all
}

// try adopts a list of faults, if the seed fails with it.
func (s *shrinker) try(episodes [][]int) bool {
	faults := formatFaults(slices.Concat(episodes...))
	binary, err := os.Executable()
	if err != nil || s.tried[faults] {
		return false
	}
	s.tried[faults] = true
	cmd := exec.CommandContext(s.ctx, binary,
		append([]string{"-test.run=" + runPattern(s.name)}, userArgs(os.Args[1:])...)...)
	cmd.Dir = startDir
	cmd.WaitDelay = time.Second // a process that the test has started may hold the output open
	cmd.Env = append(os.Environ(), fmt.Sprint(seedVariable, "=", s.seed),
		seedsVariable+"=1", faultsVariable+"="+faults,
		"GOMAXPROCS=1") // faster in a bubble, and closer to deterministic
	text, _ := cmd.Output() // the text shows whether the seed has failed
	output := outputOf(s.name, string(text))
	if !strings.Contains(output, "\n"+failedHeading(s.seed)) {
		return false
	}
	s.episodes = episodes
	s.output = output
	return true
}

// userArgs removes the flags of package testing, except -short. The others select tests, format the
// output, or name files that a trial must not overwrite.
func userArgs(args []string) (kept []string) {
	for i := 0; i < len(args); i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		f := flag.Lookup(name)
		if f == nil || !strings.HasPrefix(name, "test.") || name == "test.short" {
			kept = append(kept, args[i])
		} else if _, isBool := f.Value.(interface{ IsBoolFlag() bool }); !isBool && !hasValue {
			i++
		}
	}
	return kept
}

// outputOf returns what a failed test has written, from the output of its binary.
func outputOf(test, text string) string {
	before, rest, _ := strings.Cut(text, "--- FAIL: "+test+" (")
	_, rest, _ = strings.Cut(rest, "\n")
	indent := before[strings.LastIndexByte(before, '\n')+1:] + "    "
	var b strings.Builder
	for line := range strings.Lines(rest) {
		line, indented := strings.CutPrefix(line, indent)
		if !indented && line != "\n" {
			break
		}
		b.WriteString(line)
	}
	return b.String()
}
