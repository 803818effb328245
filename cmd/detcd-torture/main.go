// Command detcd-torture runs a cluster of real processes under rough clients and faults, and
// checks what they do. It takes any server with etcd's flags. README.md tells how to use it.
//
// Package cluster has the processes, way the protocols, load the clients and their judges, and
// report the page. This package draws the set-up, makes the faults, and is the operator.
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
	"strings"
	"syscall"
	"time"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/internal/parse"
)

// options are the command line.
type options struct {
	server    cluster.Program
	old, etcd *cluster.Program // nil: none
	seed      uint64
	seeds     int
	length    time.Duration // of each seed
	dir       string
	out       io.Writer
}

var errInterrupted = errors.New("interrupted")

func main() {
	ctx, stop := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() { <-signals; stop(errInterrupted) }()
	os.Exit(torture(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// torture returns 0 if all seeds pass, 1 if not, and 2 for a wrong command line.
func torture(ctx context.Context, args []string, out, errs io.Writer) (code int) {
	o, err := parseOptions(args, errs)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintln(errs, "detcd-torture:", err)
		return 2
	}
	o.out = out
	for i := 0; i < o.seeds && ctx.Err() == nil; i++ {
		if !runSeed(ctx, o, o.seed+uint64(i)) {
			code = 1
		}
	}
	return code
}

func parseOptions(args []string, errs io.Writer) (o options, err error) {
	flags := flag.NewFlagSet("detcd-torture", flag.ContinueOnError)
	flags.SetOutput(errs)
	server := flags.String("server", "detcd",
		"the server's `binary`, with detcdutl or etcdutl beside it")
	old := flags.String("old", "", "an earlier `binary`, from which the cluster is upgraded")
	etcd := flags.String("etcd", "",
		"stock etcd's `binary`: errors that it does not give are failures")
	flags.Uint64Var(&o.seed, "seed", 1, "draws the set-up, the faults and the clients")
	flags.IntVar(&o.seeds, "seeds", 1, "how many seeds from that one on share the time")
	flags.Var(parse.DurationFlag(&o.length, 10*time.Minute), "for",
		"the `duration` of the whole run")
	flags.StringVar(&o.dir, "dir", filepath.Join("tmp", "torture"),
		"the `directory` for data, logs and reports: on the disk that is to be tried")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	switch {
	case flags.NArg() > 0:
		return o, fmt.Errorf("%q is no flag: -help lists them", flags.Arg(0))
	case o.seeds < 1 || o.length <= 0:
		return o, errors.New("-seeds and -for must be more than 0")
	}
	o.length /= time.Duration(o.seeds)
	if o.server, err = cluster.Identify(*server); err != nil {
		return o, fmt.Errorf("-server: %w", err)
	}
	if _, err = o.server.Utl(); err != nil {
		return o, err
	}
	if o.old, err = identify("-old", *old); err != nil {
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

// command runs one seed again.
func (o options) command(seed uint64) string {
	words := []string{os.Args[0], "-server", o.server.Path}
	if o.old != nil {
		words = append(words, "-old", o.old.Path)
	}
	if o.etcd != nil {
		words = append(words, "-etcd", o.etcd.Path)
	}
	words = append(words, "-dir", o.dir, "-for", o.length.String(), "-seed", fmt.Sprint(seed))
	for i, word := range words {
		if strings.ContainsAny(word, " \t'\"$&;()<>|*?") {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}
