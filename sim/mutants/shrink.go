package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// planSize matches the size in the first line of a minimized plan.
var planSize = regexp.MustCompile(`: (\d+) members, (\d+) requests, (\d+) faults(?:, with (.*))?\n`)

// isSmall reports whether a size has at most 3 members, 6 requests and 3 faults, and nothing else.
func isSmall(size string) bool {
	var members, requests, faults int
	_, err := fmt.Sscanf(size, "%d/%d/%d\n", &members, &requests, &faults)
	return err == nil && members <= 3 && requests <= 6 && faults <= 3
}

// shrinkFailure minimizes the failure of a run, saves the plan, and returns its size. The size is
// "?" if no plan fails with the mutant and passes without it.
func (r *runner) shrinkFailure(m mutant, run simRun, mutated, baseline program) (string, error) {
	path := filepath.Join(filepath.Dir(r.results), "shrunk", m.name+".plan")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	shrink := mutated.command("shrink", fmt.Sprint("-seed=", run.seed), "-kind="+run.kind, "-o="+path,
		fmt.Sprint("-procs=", r.procs))
	if out, err := shrink.CombinedOutput(); err != nil {
		fmt.Printf("  %s\n", strings.TrimSpace(string(out)))
		return "?", nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	found := planSize.FindSubmatch(text)
	if found == nil {
		return "", fmt.Errorf("the plan does not state its size: %.100s", text)
	}
	size := fmt.Sprintf("%s/%s/%s", found[1], found[2], found[3])
	if with := string(found[4]); with != "" {
		size += "+" + strings.NewReplacer(", ", "+", " ", "-").Replace(with)
	}
	if out, err := baseline.command("-plan=" + path).CombinedOutput(); err != nil {
		line, _, _ := strings.Cut(string(out), "\n")
		fmt.Printf("  %s also fails without the mutant: %s\n", path, line)
		return "?", nil
	}
	return size, nil
}
