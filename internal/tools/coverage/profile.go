package main

import (
	"bufio"
	"fmt"
	"io"
	"strings"
)

// module is the prefix of this module's import paths.
const module = "github.com/detcd/detcd/"

// block is a sequence of statements that run together, as Go's coverage profile lists it.
type block struct {
	file               string // relative to the repository's root
	line, column       int
	endLine, endColumn int
	statements         int
	reached            bool
	function           string // the declaration that holds the block
	exclusion          exclusion
}

// readProfile returns the blocks of the measured directories in a profile of one binary.
func readProfile(r io.Reader) ([]block, error) {
	var blocks []block
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		name, numbers, _ := strings.Cut(lines.Text(), ":")
		b := block{file: strings.TrimPrefix(name, module)}
		if !strings.HasPrefix(b.file, "node/") && !strings.HasPrefix(b.file, "statemachine/") {
			continue
		}
		var count int
		_, err := fmt.Sscanf(numbers, "%d.%d,%d.%d %d %d",
			&b.line, &b.column, &b.endLine, &b.endColumn, &b.statements, &count)
		if err != nil {
			return nil, fmt.Errorf("the coverage profile has the line %q: %w", lines.Text(), err)
		}
		b.reached = count > 0
		blocks = append(blocks, b)
	}
	return blocks, lines.Err()
}
