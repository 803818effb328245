package main

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// mutant is a patch with its head.
type mutant struct {
	name, path string
	sum        string // of the patch's bytes
	subject    string // the head's first paragraph line: where the bug comes from, and what is wrong
	promise    string // the line "Promise:"
	needs      string // the line "Needs:"
	from       uint64
	twice      bool     // each seed is run twice
	plan       string   // a file: the plan that shows it; empty: seeds are run
	test       []string // what go test is given; nil: seeds are run
	files      []string // that the patch changes
}

func readMutants(dir string) ([]mutant, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.patch"))
	if err != nil {
		return nil, err
	}
	if len(paths) == 0 {
		return nil, errors.New("no mutants: run this in the root of the tree")
	}
	var all []mutant
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		m, err := parseMutant(data)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		m.path, m.name = path, strings.TrimSuffix(filepath.Base(path), ".patch")
		all = append(all, m)
	}
	return all, nil
}

func parseMutant(patch []byte) (m mutant, err error) {
	sum := sha256.Sum256(patch)
	m.sum, m.from = hex.EncodeToString(sum[:8]), 1
	head, diff, found := bytes.Cut(patch, []byte("\ndiff "))
	if !found {
		return m, errors.New("there is no diff")
	}
	for line := range strings.Lines(string(diff)) {
		if file, is := strings.CutPrefix(line, "+++ b/"); is {
			m.files = append(m.files, strings.TrimSpace(file))
		}
	}
	for line := range strings.Lines(string(head)) {
		line = strings.TrimSpace(line)
		key, value, _ := strings.Cut(line, ": ")
		switch key {
		case "Promise":
			m.promise = value
		case "From":
			if m.from, err = strconv.ParseUint(value, 10, 64); err != nil {
				return m, fmt.Errorf("the line From: %w", err)
			}
		case "Check":
			if value != "determinism" {
				return m, fmt.Errorf("the line Check knows only determinism, not %q", value)
			}
			m.twice = true
		case "Needs":
			m.needs = value
		case "Plan":
			m.plan = value
		case "Test":
			m.test = strings.Fields(value)
		default:
			if m.subject == "" {
				m.subject = line
			}
		}
	}
	if m.subject == "" || m.promise == "" {
		return m, errors.New("its head does not say what is wrong and which promise that breaks")
	}
	return m, nil
}

// result is what came of a mutant.
type result struct {
	Name, Patch string // Patch is the sum of the patch that was tried
	Commit      string // of the tree
	Caught      bool
	By          string        // the promise whose check failed, or the test
	Seeds       uint64        // how many were run until one failed, or in vain; 0: a test was run
	Simulated   time.Duration // in these seeds
	// Also is the promise that catches the mutant where By is not held. Alone says that none does, in as many seeds as -alone asks for.
	Also  string
	Alone bool
	// Size is how small the failure can be: members, requests and faults, and what else it needs; "?" if no plan shows it. Empty: it was not tried.
	Size string
}

func (r result) String() string {
	switch {
	case !r.Caught:
		return fmt.Sprintf("NOT CAUGHT in %d seeds", r.Seeds)
	case r.Seeds == 0:
		return "caught by " + r.By
	}
	text := fmt.Sprintf("caught after %3d seeds: %s", r.Seeds, r.By)
	if r.Size != "" {
		text += ", by " + r.Size
	}
	return text
}

func (r result) appendTo(w io.Writer) error {
	line, err := json.Marshal(r)
	if err != nil {
		return err
	}
	_, err = w.Write(append(line, '\n'))
	return err
}

// readResults returns the last result of each mutant. A missing file is an empty one.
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
