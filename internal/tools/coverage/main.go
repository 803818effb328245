// Command coverage runs a batch of seeds with Go's statement coverage, and lists the blocks of node
// and statemachine that no run has reached. It fails if a package is below its share in
// shares.txt. rule.go says what is counted apart. Run it in the repository's root, or as
// "make coverage".
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/sim/setup"
)

const (
	sharesFile = "internal/tools/coverage/shares.txt"
	// outputDir has the binaries, the counters, and the profile for `go tool cover -html`.
	outputDir = "tmp/coverage"
	// defaultSeeds take about ten minutes of CPU time. The shares are recorded for them.
	defaultSeeds = 500
)

var (
	server    = filepath.Join(outputDir, "detcd")
	plain     = filepath.Join(outputDir, "detcd-sim")
	measured  = filepath.Join(outputDir, "detcd-sim-cover")
	counters  = filepath.Join(outputDir, "counters")
	profile   = filepath.Join(outputDir, "profile.txt")
	unreached = filepath.Join(outputDir, "unreached.txt")
)

func main() {
	seeds := flag.Int("seeds", defaultSeeds, "run seeds 1 to this `number`; 0 reuses the last batch")
	record := flag.Bool("record", false, "write the shares of this batch to "+sharesFile)
	flag.Parse()
	if err := run(*seeds, *record); err != nil {
		fmt.Fprintln(os.Stderr, "coverage:", err)
		os.Exit(1)
	}
}

func run(seeds int, record bool) error {
	if seeds == 0 {
		return report(record)
	}
	if err := prepare(); err != nil {
		return err
	}
	_, err := output(measured, fmt.Sprintf("-seeds=%d", seeds), "-keep-going")
	return errors.Join(err, report(record)) // the list is valid despite a failed seed
}

// prepare builds the binaries, and checks that coverage changes no fingerprint.
func prepare() error {
	if err := errors.Join(os.RemoveAll(counters), os.MkdirAll(counters, 0o777)); err != nil {
		return err
	}
	// A binary writes counters only if its main package is measured too.
	const packages = "-coverpkg=./node/...,./statemachine/...,./cmd/detcd-sim"
	for _, args := range [][]string{
		{"go", "build", "-o", server, "./cmd/detcd"},
		{"go", "build", "-o", plain, "./cmd/detcd-sim"},
		{"go", "build", "-o", measured, "-cover", packages, "./cmd/detcd-sim"},
	} {
		if _, err := output(args...); err != nil {
			return err
		}
	}
	for _, kind := range append([]string{setup.KindWhole}, setup.Kinds...) {
		want, err := output(plain, "-seed=1", "-kind="+kind)
		if err != nil {
			return err
		}
		if got, err := output(measured, "-seed=1", "-kind="+kind); err != nil || got != want {
			return errors.Join(fmt.Errorf("coverage changes a run:\n%s%s", want, got), err)
		}
	}
	return nil
}

// output runs a command, and returns its standard output. That is in the error too.
func output(args ...string) (string, error) {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "GOCOVERDIR="+counters)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

func readBlocks() ([]block, error) {
	_, err := output("go", "tool", "covdata", "textfmt", "-i="+counters, "-o="+profile)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(profile)
	if err != nil {
		return nil, err
	}
	executable, err := os.ReadFile(server)
	if err != nil {
		return nil, err
	}
	blocks, err := readProfile(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	return blocks, classify(blocks, os.DirFS("."), linkedFunctions(executable))
}

// report writes the list of unreached blocks, and compares the packages with their shares.
func report(record bool) error {
	blocks, err := readBlocks()
	if err != nil {
		return err
	}
	var list bytes.Buffer
	writeUnreached(&list, having(blocks, counted))
	for _, e := range exclusions {
		fmt.Fprintf(&list, "\n# Counted apart: %s\n", e)
		writeUnreached(&list, having(blocks, e))
	}
	if err := os.WriteFile(unreached, list.Bytes(), 0o644); err != nil {
		return err
	}
	writeTotals(os.Stdout, blocks)
	fmt.Println(unreached, "lists the unreached blocks by file, largest first.")
	if record {
		return os.WriteFile(sharesFile, []byte(formatShares(byPackage(blocks))), 0o644)
	}
	recorded, err := os.ReadFile(sharesFile)
	if err != nil {
		return err
	}
	if problems := belowShares(byPackage(blocks), string(recorded)); len(problems) > 0 {
		return fmt.Errorf("%s\nMake runs reach the new code. For a package that has moved, "+
			"run make coverage COVERAGE=-record", strings.Join(problems, "\n"))
	}
	return nil
}
