package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
)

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
