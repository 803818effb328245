//go:build !wasm && !detcd_simonly

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/cmd/internal/replay"
)

const replayUsage = `Usage: detcd-sim replay [flags] [PACKAGE [TEST FLAGS]]

Builds the tests of a Go package that uses detcdtest (default: the current directory) for
WebAssembly, and runs them with a virtual clock and fixed randomness. There a seed repeats
exactly, including the order of goroutines. Your module is not changed.

A seed does not run here as it does natively. If a failure does not show, search with -seeds.

Flags:
`

func replayCommand(args []string, out io.Writer) error {
	set := flag.NewFlagSet("detcd-sim replay", flag.ContinueOnError)
	set.Usage = func() {
		fmt.Fprint(set.Output(), replayUsage)
		set.PrintDefaults()
	}
	seed := set.Uint64("seed", 1, "the first `seed`")
	seeds := set.Uint64("seeds", 1, "`number` of seeds; the first that fails ends the search")
	pattern := set.String("run", "", "run the tests that match this `regexp`, as go test does")
	tags := set.String("tags", "", "comma-separated build `tags`")
	var stall, timeout time.Duration
	set.Var(parse.DurationFlag(&stall, time.Minute), "watchdog",
		"real `time` after which a stopped clock fails the run; 0: never")
	set.Var(parse.DurationFlag(&timeout, 3*time.Hour), "timeout", "virtual `time` for each seed")
	if set.Parse(args) != nil {
		return flag.ErrHelp
	}
	if *seeds == 0 {
		return errors.New("-seeds must be at least 1")
	}
	ctx := context.Background()
	test, err := replay.Load(ctx, cmp.Or(set.Arg(0), "."), *tags, os.Stderr)
	if err != nil {
		return err
	}
	defer test.Close(ctx)
	testArgs := []string{"-test.v", "-test.run=" + *pattern, fmt.Sprint("-test.timeout=", timeout)}
	testArgs = append(testArgs, set.Args()[min(1, set.NArg()):]...)
	for i := range *seeds {
		passed, err := test.Run(ctx, *seed+i, testArgs, stall, out)
		if err != nil {
			return fmt.Errorf("seed %d: %w", *seed+i, err)
		}
		if !passed {
			fmt.Fprintf(out, "seed %d failed. The same command with -seed=%[1]d repeats it.\n",
				*seed+i)
			return errFailed
		}
	}
	return nil
}
