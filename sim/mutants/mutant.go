package main

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// extension ends the name of a mutant's file.
const extension = ".mutant"

// mutant is a known bug: a header that describes it, and the edits that reintroduce it.
type mutant struct {
	name    string // NN-description
	path    string
	sum     string // hash of the file, which ties a result to this version of the mutant
	subject string // the first line of the description
	edits   []edit

	invariant string       // "Invariant:", the violated invariant
	needs     string       // "Needs:", why the failure does not shrink further
	from      uint64       // "From:", the first seed
	twice     bool         // "Check: determinism"
	plan      string       // "Plan:", a file to run instead of seeds
	test      *testCommand // "Test:", a test to run instead of seeds
}

// number returns the prefix of the name, which identifies the mutant in the score file.
func (m mutant) number() string {
	number, _, _ := strings.Cut(m.name, "-")
	return number
}

// readMutants parses all mutants in dir, sorted by name.
func readMutants(dir string) ([]mutant, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*"+extension))
	if err != nil {
		return nil, err
	}
	if len(paths) == 0 {
		return nil, errors.New("no mutants found: run this in the repository's root")
	}
	var all []mutant
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		m, err := parseMutant(string(data))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		m.path = path
		m.name = strings.TrimSuffix(filepath.Base(path), extension)
		if len(all) > 0 && all[len(all)-1].number() == m.number() {
			return nil, fmt.Errorf("%s: another mutant has the number %s", path, m.number())
		}
		all = append(all, m)
	}
	return all, nil
}

func parseMutant(text string) (mutant, error) {
	sum := sha256.Sum256([]byte(text))
	m := mutant{sum: hex.EncodeToString(sum[:8]), from: 1}
	end := strings.Index(text, "\n"+editPrefix) + 1
	if end == 0 {
		return m, errors.New(`no edit: want a line such as "@@ Type.method" after the header`)
	}
	header := text[:end]
	for line := range strings.Lines(header) {
		if err := m.parseHeaderLine(strings.TrimSpace(line)); err != nil {
			return m, err
		}
	}
	if m.subject == "" || m.invariant == "" {
		return m, errors.New(`the header needs a description and an "Invariant:" line`)
	}
	var err error
	m.edits, err = parseEdits(text[end:], 1+strings.Count(header, "\n"))
	return m, err
}

func (m *mutant) parseHeaderLine(line string) error {
	key, value, _ := strings.Cut(line, ": ")
	switch key {
	case "Invariant":
		m.invariant = value
	case "From":
		from, err := strconv.ParseUint(value, 10, 64)
		if err != nil {
			return fmt.Errorf("invalid From line: %w", err)
		}
		m.from = from
	case "Check":
		if value != "determinism" {
			return fmt.Errorf("invalid Check line: want determinism, not %q", value)
		}
		m.twice = true
	case "Needs":
		m.needs = value
	case "Plan":
		m.plan = value
	case "Test":
		test, err := parseTestCommand(value)
		if err != nil {
			return fmt.Errorf("invalid Test line: %w", err)
		}
		m.test = test
	default:
		if m.subject == "" {
			m.subject = line
		}
	}
	return nil
}

// testCommand holds the arguments of go test from a "Test:" line.
type testCommand struct {
	pkg     string // such as ./node
	tags    string
	run     string
	timeout string
	flags   []string // that the test defines itself, such as -schedules=1000
}

func parseTestCommand(line string) (*testCommand, error) {
	c := &testCommand{timeout: "10m"}
	values := map[string]*string{"-tags": &c.tags, "-run": &c.run, "-timeout": &c.timeout}
	for args := strings.Fields(line); len(args) > 0; args = args[1:] {
		name, value, joined := strings.Cut(args[0], "=")
		switch target := values[name]; {
		case target != nil && joined:
			*target = value
		case target != nil && len(args) > 1:
			args = args[1:]
			*target = args[0]
		case strings.HasPrefix(name, "./") && c.pkg == "":
			c.pkg = name
		case strings.HasPrefix(name, "-") && joined:
			c.flags = append(c.flags, args[0])
		default:
			return nil, fmt.Errorf("unexpected argument %q", args[0])
		}
	}
	if c.pkg == "" || c.run == "" {
		return nil, errors.New("want a package and -run, such as ./node -run TestX")
	}
	return c, nil
}
