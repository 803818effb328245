package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// runTimeout bounds a whole run generously, so that a hung server cannot hang bench.
const runTimeout = 90 * time.Minute

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := bench(ctx, os.Args[1:])
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func bench(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	if o.ops != opSize { // its rows have their own limit
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, runTimeout)
		defer cancel()
	}
	jobs, err := o.jobs()
	if o.report != "" {
		jobs, err = pageJobs(o)
	}
	if err != nil {
		return err
	}
	if o.gray.trial != "" {
		return o.runTrial(ctx, jobs[0])
	}
	if o.ops == opGray {
		if err := o.checkGray(); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	o.dir, err = os.MkdirTemp(o.dir, "bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(o.dir)
	o.dir, err = filepath.Abs(o.dir)
	if err != nil {
		return err
	}
	env, err := describeEnvironment(ctx, o.dir)
	if err != nil {
		return err
	}
	if o.report != "" && env.dirty && !o.short {
		return errors.New("-report records the commit, but there are uncommitted changes: commit first")
	}
	if err := o.build(ctx); err != nil {
		return err
	}
	if o.etcd != noEtcd {
		env.etcdVersion = strings.TrimPrefix(firstLine(ctx, o.etcd, "--version"), "etcd Version: ")
	}
	fmt.Print(env.markdown(), "\n")
	if o.ops == opGray {
		return o.runMatrix(ctx, env, jobs, args)
	}
	if o.ops == opSize {
		return o.runSizes(ctx, jobs)
	}
	if o.ops == opFeatures {
		return o.runFeatures(ctx, os.Stdout)
	}
	outcomes, runErr := o.runJobs(ctx, jobs)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	writeTables(os.Stdout, allTables(outcomes))
	if o.report != "" {
		runErr = errors.Join(runErr, writePages(o.report, env, outcomes))
	}
	return runErr
}

// build builds the binaries that no flag names.
func (o *options) build(ctx context.Context) (err error) {
	if o.detcd == "" {
		o.detcd, err = o.buildProgram(ctx, nameDetcd, programServer)
		if err != nil {
			return err
		}
	}
	if o.ops == opSize && o.size.detcdutl == "" && strings.Contains(o.size.rows, "life") {
		o.size.detcdutl, err = o.buildProgram(ctx, nameDetcd, programUtl)
		if err != nil {
			return err
		}
	}
	if o.baseline != "" {
		if _, err := os.Stat(o.baseline); err != nil {
			return fmt.Errorf("-baseline: %w: name a detcd binary", err)
		}
	}
	if o.mixed.binary != "" {
		if _, err := os.Stat(o.mixed.binary); err != nil {
			return fmt.Errorf("-mixed: %w: name a detcd binary", err)
		}
	}
	if o.etcd == "" {
		o.etcd, err = o.buildProgram(ctx, nameEtcd, programServer)
	}
	return err
}
