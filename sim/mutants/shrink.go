package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// shrinkWithin is how long a failure may take to shrink.
const shrinkWithin = time.Minute

// planSize finds the size of a plan in its first line: see Plan.Size.
var planSize = regexp.MustCompile(`: (\d+) members, (\d+) requests, (\d+) faults(?:, with (.*))?\n`)

// isSmall says whether a size has at most 3 members, 6 requests and 3 faults, and nothing else.
func isSmall(size string) bool {
	var members, requests, faults int
	_, err := fmt.Sscanf(size, "%d/%d/%d\n", &members, &requests, &faults)
	return err == nil && members <= 3 && requests <= 6 && faults <= 3
}

// size shrinks the failure of a seed, and says how small it has become. The tree as it is must keep
// its promises in what is left.
func (l *lab) size(m mutant, program string, seed uint64) (string, error) {
	if err := os.MkdirAll(l.plans, 0o755); err != nil {
		return "", err
	}
	path := filepath.Join(l.plans, m.name+".plan")
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	shrink := exec.Command(program, "shrink", fmt.Sprintf("-seed=%d", seed), "-o="+path,
		fmt.Sprintf("-procs=%d", l.procs), fmt.Sprintf("-within=%v", shrinkWithin))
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
		return "", fmt.Errorf("the plan does not say how large it is: %.100s", text)
	}
	size := fmt.Sprintf("%s/%s/%s", found[1], found[2], found[3])
	if with := string(found[4]); with != "" {
		size += "+" + strings.ReplaceAll(strings.ReplaceAll(with, ", ", "+"), " ", "-")
	}
	if out, err := exec.Command(l.sound, "-plan="+path).CombinedOutput(); err != nil {
		line, _, _ := strings.Cut(string(out), "\n")
		fmt.Printf("  without the mutant %s fails, too: %s\n", path, line)
		return "?", nil
	}
	return size, nil
}
