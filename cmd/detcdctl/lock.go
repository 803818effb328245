package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/detcd/detcd/cmd/detcdctl/request"
)

func (a *app) lockCommand() *cobra.Command {
	var f request.Lock
	c := &cobra.Command{
		Use:   "lock <lockname> [exec-command arg1 arg2 ...]",
		Short: "Hold a lock until interrupted, or while a command runs",
		Long: "Hold a lock until interrupted, or while a command runs. The command gets " +
			"ETCD_LOCK_KEY and\nETCD_LOCK_REV in its environment, stdin and signals, and its exit " +
			"code is returned.\nIf the lock is lost, the command gets SIGTERM, and SIGKILL 2 s later, " +
			"as do its\ndescendants on Linux. The exit code is then 1.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.Arguments(args); err != nil {
				return err
			}
			return a.withSession(cmd, f.TTL, func(ctx context.Context, c *clientv3.Client, s *concurrency.Session) error {
				return a.lock(ctx, c, s, f.Name, f.Command)
			})
		},
	}
	f.Register(c.Flags())
	return c
}

// withSession calls fn with a session, and a context that SIGINT or SIGTERM cancels. A ttl of 0
// selects the client's default.
func (a *app) withSession(cmd *cobra.Command, ttl int, fn func(context.Context, *clientv3.Client, *concurrency.Session) error) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	var options []concurrency.SessionOption
	if ttl != 0 {
		options = append(options, concurrency.WithTTL(ttl))
	}
	session, err := concurrency.NewSession(c, options...)
	if err != nil {
		return failure{exitError, err}
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	err = fn(ctx, c, session)
	if err != nil && c.Ctx().Err() != nil {
		err = fmt.Errorf("no member has confirmed the release within %v (--command-timeout): the "+
			"key stays until its TTL has passed", a.global.commandTimeout)
	}
	return orFailure(err, exitError)
}

// limitRelease closes the client one command timeout after an interrupt, unless stop is called
// first. Package concurrency would otherwise wait forever to delete its key in a cluster that is
// down.
func (a *app) limitRelease(interrupted context.Context, c *clientv3.Client) (stop func() bool) {
	return context.AfterFunc(interrupted, func() {
		time.AfterFunc(a.global.commandTimeout, func() { c.Close() })
	})
}

func (a *app) lock(ctx context.Context, c *clientv3.Client, s *concurrency.Session, name string, command []string) error {
	mutex := concurrency.NewMutex(s, name)
	stopLimit := a.limitRelease(ctx, c)
	defer stopLimit()
	progress := a.startProgress(func() string { return "waiting for the lock " + name })
	err := mutex.Lock(ctx)
	progress.stop()
	if err != nil {
		return err
	}
	if len(command) > 0 {
		// The command gets the signals, and keeps the lock for as long as it takes to end.
		if !stopLimit() {
			return errors.Join(ctx.Err(), mutex.Unlock(c.Ctx()))
		}
		return a.runLocked(s, mutex, command)
	}
	resp, err := c.Get(ctx, mutex.Key())
	switch {
	case err != nil:
		return err
	case len(resp.Kvs) == 0:
		return errors.New("lock lost on init")
	}
	if err := a.print(showGet(resp)); err != nil {
		return err
	}
	held, cancel := whileHeld(s, mutex.Key())
	defer cancel()
	select {
	case <-ctx.Done():
		return mutex.Unlock(context.Background())
	case <-held.Done():
		return errors.New("session expired")
	}
}

var errLockLost = errors.New("the lock was lost while the command ran: another holder may have " +
	"run beside it")

// runLocked runs the command for as long as the lock is held. It releases the lock, even if the
// command fails.
func (a *app) runLocked(s *concurrency.Session, mutex *concurrency.Mutex, command []string) error {
	held, cancel := whileHeld(s, mutex.Key())
	defer cancel()
	err := a.supervise(held, a.child(command,
		"ETCD_LOCK_KEY="+mutex.Key(), fmt.Sprintf("ETCD_LOCK_REV=%d", mutex.Header().GetRevision())))
	if held.Err() != nil {
		return errLockLost
	}
	// Unlike Unlock, this shows whether the key still existed.
	released, releaseErr := s.Client().Delete(s.Ctx(), mutex.Key())
	if releaseErr != nil {
		fmt.Fprintln(a.stderr, "Warning: the lock stays until its TTL has passed:", releaseErr)
	} else if released.Deleted == 0 {
		return errLockLost
	}
	return err
}
