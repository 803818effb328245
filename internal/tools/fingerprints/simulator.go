package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// batchTimeout ends a simulator that hangs. It is generous because the machine may be busy.
const batchTimeout = 10 * time.Minute

// batch is the work of one simulator process: consecutive seeds, or one plan.
type batch struct {
	plan  string   // the plan's path, if any; each simulator then sets key and args
	key   string   // names the results in the cache
	args  []string // of the process
	flags []string // for each run, the flag that repeats it alone
}

func makeBatches(seeds int, plans []string) []batch {
	var batches []batch
	for from := 1; from <= seeds; from += batchSeeds {
		n := min(batchSeeds, seeds-from+1)
		b := batch{
			key:  fmt.Sprintf("seeds-%d-%d", from, from+n-1),
			args: strings.Fields(fmt.Sprintf("-batch -untold -from=%d -seeds=%d", from, n)),
		}
		for i := range n {
			b.flags = append(b.flags, fmt.Sprintf("-seed=%d", from+i))
		}
		batches = append(batches, b)
	}
	for _, plan := range plans {
		batches = append(batches, batch{plan: plan, flags: []string{"-plan=" + plan}})
	}
	return batches
}

// simulator is a build of detcd-sim.
type simulator struct {
	program string
	// results is the directory of its cached results. It is named after the program's hash, so
	// the results of a working tree are reused once that tree is the base.
	results string
	// root has the plans of the program's commit. Plans name Go fields, so a rename changes them.
	root string
}

func newSimulator(program, root, cache string) (*simulator, error) {
	hash, err := hashFile(program)
	if err != nil {
		return nil, err
	}
	s := &simulator{program: program, root: root, results: filepath.Join(cache, "results", hash)}
	return s, os.MkdirAll(s.results, 0o755)
}

func buildWorkingTree(cache string) (*simulator, error) {
	program := filepath.Join("tmp", "fingerprints", "detcd-sim")
	if err := build(".", program); err != nil {
		return nil, err
	}
	return newSimulator(program, ".", cache)
}

// buildCommit builds the simulator of a commit, unless the cache has it.
func buildCommit(commit, cache string) (*simulator, error) {
	id, err := command(".", "git", "rev-parse", "--verify", "--end-of-options", commit+"^{commit}")
	if err != nil {
		return nil, err
	}
	root := filepath.Join(cache, "commit-"+id[:12])
	program := filepath.Join(root, "detcd-sim")
	if _, err := os.Stat(program); err == nil {
		return newSimulator(program, root, cache)
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return nil, err
	}
	// The directory is in the cache's file system, so that the rename below is atomic.
	dir, err := os.MkdirTemp(cache, "build-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	archive := filepath.Join(dir, "tree.tar")
	if _, err := command(".", "git", "archive", "-o", archive, id); err != nil {
		return nil, err
	}
	if _, err := command(dir, "tar", "-xf", archive); err != nil {
		return nil, err
	}
	kept := filepath.Join(dir, "kept")
	if err := build(dir, filepath.Join(kept, "detcd-sim")); err != nil {
		return nil, err
	}
	if _, err := command(kept, "tar", "-xf", archive, "sim/testdata/plans"); err != nil {
		return nil, err
	}
	if err := os.Rename(kept, root); err != nil {
		return nil, err
	}
	return newSimulator(program, root, cache)
}

// build is reproducible: the same code gives the same program in any directory.
func build(dir, program string) error {
	_, err := command(dir, "go", "build", "-trimpath", "-buildvcs=false", "-pgo=off",
		"-o", program, "./cmd/detcd-sim")
	return err
}

// run implements runFunc. A violated invariant is a result like any other. A crash is an error.
func (s *simulator) run(b batch) ([]string, error) {
	if b.plan != "" {
		path := filepath.Join(s.root, b.plan)
		if _, err := os.Stat(path); err != nil { // the plan is newer than the commit
			path = b.plan
		}
		hash, err := hashFile(path)
		if err != nil {
			return nil, err
		}
		b.key, b.args = "plan-"+hash, []string{"-plan=" + path}
	}
	cached := filepath.Join(s.results, b.key)
	// A file that another process is still writing lacks lines, and is ignored.
	text, _ := os.ReadFile(cached)
	if lines := strings.Split(string(text), "\n"); len(lines) == len(b.flags)+1 {
		return lines[:len(b.flags)], nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), batchTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, s.program, b.args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	lines := resultLines(string(out))
	if len(lines) < len(b.flags) {
		return nil, fmt.Errorf("%s %s gave no result: %v\n%s",
			s.program, b.flags[len(lines)], err, &stderr)
	}
	lines = lines[:len(b.flags)]
	return lines, os.WriteFile(cached, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

// resultLines extracts the results from the output of -batch (JSON) or -plan (text).
func resultLines(output string) (lines []string) {
	for line := range strings.Lines(output) {
		var report struct{ Line string }
		if strings.HasPrefix(line, "seed=") {
			lines = append(lines, strings.TrimSpace(line))
		} else if json.Unmarshal([]byte(line), &report) == nil {
			lines = append(lines, report.Line)
		}
	}
	return lines
}

func hashFile(path string) (string, error) {
	data, err := os.ReadFile(path)
	sum := sha256.Sum256(data)
	return fmt.Sprintf("%x", sum[:8]), err
}

// command runs a program in dir, and returns its standard output.
func command(dir, name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", cmd, err)
	}
	return strings.TrimSpace(string(out)), nil
}
