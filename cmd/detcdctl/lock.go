package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"os/signal"
	"syscall"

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
			"ETCD_LOCK_KEY and\nETCD_LOCK_REV in its environment, and its exit code is returned.",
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
	return orFailure(fn(ctx, c, session), exitError)
}

func (a *app) lock(ctx context.Context, c *clientv3.Client, s *concurrency.Session, name string, command []string) error {
	mutex := concurrency.NewMutex(s, name)
	progress := a.startProgress(func() string { return "waiting for the lock " + name })
	err := mutex.Lock(ctx)
	progress.stop()
	if err != nil {
		return err
	}
	if len(command) > 0 {
		return a.runLocked(mutex, command)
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
	select {
	case <-ctx.Done():
		return mutex.Unlock(context.Background())
	case <-s.Done():
		return errors.New("session expired")
	}
}

// runLocked runs the command and releases the lock, even if the command fails.
func (a *app) runLocked(mutex *concurrency.Mutex, command []string) error {
	c := exec.Command(command[0], command[1:]...)
	c.Env = append([]string{"ETCD_LOCK_KEY=" + mutex.Key(), fmt.Sprintf("ETCD_LOCK_REV=%d", mutex.Header().GetRevision())}, a.environ...)
	c.Stdout = a.stdout
	c.Stderr = a.stderr
	err := c.Run()
	unlockErr := mutex.Unlock(context.Background())
	var exitErr *exec.ExitError
	if errors.As(err, &exitErr) {
		return failure{exitErr.ExitCode(), err}
	}
	if err != nil {
		return err
	}
	return unlockErr
}
