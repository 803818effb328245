package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"
)

// testPrefix begins result.By if a test caught the mutant.
const testPrefix = "the test "

// result is the outcome of running a mutant, and a line of the results file.
type result struct {
	Name   string
	Sum    string // mutant.sum
	Commit string // of the working tree
	Caught bool
	By     string // the violated invariant, or the test
	// Seeds counts the seeds that were tried, and CPU is the mutant's share of their cost. Seed is
	// the one that failed. These and the next fields are zero for a test or a plan.
	Seeds, Seed uint64
	CPU         time.Duration
	// Kind is the kind of run that failed. Kills of so many Runs of that kind did.
	Kind        string
	Kills, Runs uint64
	// Also is the invariant that catches the mutant if By is disabled. Alone means that none does.
	// Both are set only with -alone.
	Also  string
	Alone bool
	// Size describes the minimized failure as members/requests/faults+features. It is "?" if no
	// plan reproduces the failure, and "" without -shrink.
	Size string
}

// covers reports whether r is a result of the current version of m.
func (r result) covers(m mutant) bool { return r.Sum == m.sum }

// rate returns the kill rate, or "".
func (r result) rate() string {
	if r.Runs == 0 {
		return ""
	}
	return fmt.Sprintf("%d/%d", r.Kills, r.Runs)
}

func (r result) String() string {
	switch {
	case !r.Caught && r.Seeds == 0:
		return notCaught
	case !r.Caught:
		return fmt.Sprintf("%s in %d seeds", notCaught, r.Seeds)
	case r.Seeds == 0:
		return "caught by " + r.By
	}
	text := fmt.Sprintf("caught after %.1f s by -seed=%d -kind=%s (%s): %s", r.CPU.Seconds(), r.Seed,
		r.Kind, r.rate(), r.By)
	if r.Size != "" {
		text += ", by " + r.Size
	}
	return text
}

func appendResult(path string, r result) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(file).Encode(r), file.Close())
}

// readResults returns the last result of each mutant, by name. A missing file has none.
func readResults(path string) (map[string]result, error) {
	all := make(map[string]result)
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return all, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		var r result
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			return nil, fmt.Errorf("%s: %w; remove the line, or the file", path, err)
		}
		all[r.Name] = r
	}
	return all, lines.Err()
}

// writeTable summarizes the mutants that have a result.
func writeTable(out io.Writer, mutants []mutant, results map[string]result) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "mutant\tkind\tkills\tmembers\trequests\tfaults\talso needs\tcaught by")
	var shrunk, small int
	for _, m := range mutants {
		r := results[m.name]
		if !r.covers(m) {
			continue
		}
		by := r.By
		if !r.Caught {
			by = notCaught
		}
		size, needs, _ := strings.Cut(r.Size, "+")
		var counts [3]string
		copy(counts[:], strings.Split(size, "/"))
		fmt.Fprintln(w, strings.Join(
			[]string{m.name, r.Kind, r.rate(), counts[0], counts[1], counts[2], needs, by}, "\t"))
		if r.Size != "" {
			shrunk++
		}
		if isSmall(r.Size) {
			small++
		}
	}
	if err := w.Flush(); err != nil || shrunk == 0 {
		return err
	}
	_, err := fmt.Fprintf(out, "%d of %d failures have at most 3 members, 6 requests "+
		"and 3 faults, and need nothing else\n", small, shrunk)
	return err
}
