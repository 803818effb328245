// Command detcd-torture runs a cluster of real processes under misbehaving clients and faults, and
// checks its guarantees. It tests any server with etcd's flags. See README.md for usage.
//
// Package cluster has the processes, way the client protocols, load the clients and their checks,
// and report the HTML report. This package chooses the setup, injects the faults, and acts as the
// operator.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/internal/pressure"
	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/internal/shellword"
)

const usage = `Usage: detcd-torture [flags]

Run a cluster of real processes on loopback, inject faults under load, and check
linearizability, availability and resource usage. Each seed writes a report to -dir.
The exit code is 0 if all seeds pass, 1 if one fails, and 2 for a usage error.

Flags:
`

// options are the flags.
type options struct {
	server       cluster.Program
	old, etcd    *cluster.Program // optional
	seed         uint64
	seeds        int
	seedDuration time.Duration
	dir          string
	memoryLoads  *regexp.Regexp // selects the loads under a memory limit, or is nil
	out          io.Writer
}

var errInterrupted = errors.New("interrupted")

func main() {
	ctx, stop := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() { <-signals; stop(errInterrupted) }()
	os.Exit(torture(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// torture returns 0 if all seeds pass, 1 if not, and 2 for a usage error.
func torture(ctx context.Context, args []string, out, stderr io.Writer) (code int) {
	o, err := parseOptions(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintln(stderr, "detcd-torture:", err)
		return 2
	}
	o.out = out
	if o.memoryLoads != nil && o.server.Detcd && !o.server.Race {
		if err := pressure.Run(ctx, o.server.Path, o.dir, o.memoryLoads, out); err != nil {
			fmt.Fprintln(out, err)
			code = 1
		}
	}
	for i := 0; i < o.seeds && ctx.Err() == nil; i++ {
		if !runSeed(ctx, o, o.seed+uint64(i)) {
			code = 1
		}
	}
	return code
}

func parseOptions(args []string, stderr io.Writer) (o options, err error) {
	flags := flag.NewFlagSet("detcd-torture", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprint(stderr, usage)
		flags.PrintDefaults()
	}
	server := flags.String("server", "detcd",
		"server `binary` to test; detcdutl or etcdutl must be in the same directory")
	old := flags.String("old", "", "older server `binary` to start with, for a rolling upgrade "+
		"under load")
	etcd := flags.String("etcd", "",
		"reference etcd `binary`; client errors that only -server returns fail the run")
	flags.Uint64Var(&o.seed, "seed", 1, "first seed; it selects the cluster setup, faults and "+
		"clients")
	flags.IntVar(&o.seeds, "seeds", 1, "number of consecutive seeds to run")
	flags.Var(parse.DurationFlag(&o.seedDuration, 10*time.Minute), "for",
		"total `duration`, divided among the seeds")
	flags.StringVar(&o.dir, "dir", filepath.Join("tmp", "torture"),
		"`directory` for data, logs and reports; needs 10 GB of free space")
	flags.Func("memory", "first run the loads under a limit of 256 MiB that match this `regexp`; "+
		"with -seeds=0, only those", func(s string) (err error) {
		o.memoryLoads, err = regexp.Compile(s)
		return err
	})
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	switch {
	case flags.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q: see -help", flags.Arg(0))
	case o.seeds < 0 || o.seeds == 0 && o.memoryLoads == nil || o.seedDuration <= 0:
		return o, errors.New("-seeds and -for must be positive")
	}
	o.seedDuration /= time.Duration(max(o.seeds, 1))
	o.server, err = cluster.Identify(*server)
	if err != nil {
		return o, fmt.Errorf("-server: %w", err)
	}
	if _, err = o.server.Utl(); err != nil {
		return o, err
	}
	o.old, err = identify("-old", *old)
	if err != nil {
		return o, err
	}
	if o.old != nil && o.old.Detcd != o.server.Detcd {
		return o, errors.New("-old: etcd and detcd can't be members of one cluster")
	}
	o.etcd, err = identify("-etcd", *etcd)
	return o, err
}

func identify(name, path string) (*cluster.Program, error) {
	if path == "" {
		return nil, nil
	}
	p, err := cluster.Identify(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return &p, nil
}

// reproCommand returns the command line that reruns one seed.
func (o options) reproCommand(seed uint64) string {
	args := []string{os.Args[0], "-server", o.server.Path}
	if o.old != nil {
		args = append(args, "-old", o.old.Path)
	}
	if o.etcd != nil {
		args = append(args, "-etcd", o.etcd.Path)
	}
	args = append(args, "-dir", o.dir, "-for", parse.FormatDuration(o.seedDuration),
		"-seed", fmt.Sprint(seed))
	return shellword.Join(args...)
}
