package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
)

// maxWatchLineBytes bounds a line of the interactive mode.
const maxWatchLineBytes = defaultMaxRequestBytes

func (a *app) watchCommand() *cobra.Command {
	var interactive bool
	var w request.Watch
	c := &cobra.Command{
		Use:   "watch [options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
		Short: "Watch a key or range for changes",
		Long: "Watch a key or range, and print each event or run a command for it. The command " +
			"gets\nETCD_WATCH_REVISION, _EVENT_TYPE, _KEY and _VALUE in its environment.\n\n" +
			"ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END can replace the arguments.\nWith -i, " +
			"each line of stdin (up to 2 MiB) is a watch command or the word progress.",
		RunE: func(cmd *cobra.Command, args []string) error {
			env := request.WatchKeys{Key: a.getenv("ETCDCTL_WATCH_KEY"), End: a.getenv("ETCDCTL_WATCH_RANGE_END")}
			if env.Key == "" && env.End != "" {
				return badArgs("ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=%q", env.End)
			}
			if interactive {
				if err := w.CheckInteractive(args); err != nil {
					return err
				}
				return a.watchInteractive(cmd, env)
			}
			if err := w.Arguments(args, cmd.ArgsLenAtDash(), env); err != nil {
				return failure{exitBadArgs, err}
			}
			return a.watchOne(cmd, &w)
		},
	}
	w.Flags.Register(c.Flags())
	c.Flags().BoolVarP(&interactive, "interactive", "i", false, "read watch commands from stdin")
	return c
}

func (a *app) getenv(name string) string {
	for _, v := range a.environ {
		if value, found := strings.CutPrefix(v, name+"="); found {
			return value
		}
	}
	return ""
}

func (a *app) watchOne(cmd *cobra.Command, w *request.Watch) error {
	req, err := w.Request()
	if err != nil {
		return failure{exitBadArgs, err}
	}
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	events := c.Watch(clientv3.WithRequireLeader(context.Background()), string(req.GetKey()), watchOptions(req)...)
	if err := a.printWatchEvents(events, w.Command, req.GetProgressNotify); err != nil {
		return err
	}
	if err := c.Close(); err != nil {
		return failure{exitBadConnection, err}
	}
	return fail(exitInterrupted, "watch is canceled by the server")
}

// printWatchEvents prints responses until the watch ends, and runs command for each event. A failed
// command is a fatal error. Progress notifications are printed only if the user can have requested
// them: a member also sends one before a redirect, which a script would not expect.
func (a *app) printWatchEvents(
	responses clientv3.WatchChan, command []string, wantsProgress func() bool,
) error {
	for r := range responses {
		if r.Canceled {
			fmt.Fprintf(a.stderr, "watch was canceled (%v)\n", r.Err())
			a.printHint(r.Err())
		}
		if r.IsProgressNotify() {
			if !wantsProgress() {
				continue
			}
			_ = a.printer.Printf("progress notify: %d\n", r.Header.GetRevision())
		}
		if err := a.print(showWatch(&r)); err != nil {
			return err
		}
		if len(command) == 0 {
			continue
		}
		for _, e := range r.Events {
			if err := a.runEventCommand(e, command); err != nil {
				fmt.Fprintf(a.stderr, "command %q error (%v)\n", command, err)
				return failure{code: exitError}
			}
		}
	}
	return nil
}

func (a *app) runEventCommand(e *clientv3.Event, command []string) error {
	return a.child(command,
		fmt.Sprintf("ETCD_WATCH_REVISION=%d", e.GetKv().GetModRevision()),
		fmt.Sprintf("ETCD_WATCH_EVENT_TYPE=%q", e.GetType()),
		fmt.Sprintf("ETCD_WATCH_KEY=%q", e.GetKv().GetKey()),
		fmt.Sprintf("ETCD_WATCH_VALUE=%q", e.GetKv().GetValue())).Run()
}

// watchInteractive reads watch commands until stdin ends or a command fails. It reports and skips
// invalid lines.
func (a *app) watchInteractive(cmd *cobra.Command, env request.WatchKeys) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	failed := make(chan error, 1)
	go func() { failed <- a.watchLines(c, env, failed) }()
	return <-failed
}

func (a *app) watchLines(c *clientv3.Client, env request.WatchKeys, failed chan<- error) error {
	in := bufio.NewReaderSize(a.stdin, maxWatchLineBytes)
	var progressRequested atomic.Bool
	for {
		read, err := in.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			return fail(exitInvalidInput, "a watch request line is longer than %d bytes",
				maxWatchLineBytes)
		}
		if err != nil {
			return fail(exitInvalidInput, "error reading watch request line: %w", err)
		}
		line := strings.TrimSuffix(string(read), "\n")
		args, err := request.Words(line)
		if err != nil {
			return err
		}
		switch {
		case len(args) == 0, args[0] == "progress" && len(args) > 1:
			fmt.Fprintf(a.stderr, "Invalid command: %s (watch and progress supported)\n", line)
		case args[0] == "progress":
			progressRequested.Store(true)
			if err := c.RequestProgress(clientv3.WithRequireLeader(context.Background())); err != nil {
				return failure{exitError, err}
			}
		case args[0] != "watch":
			fmt.Fprintf(a.stderr, "Invalid command %s (only support watch)\n", line)
		case len(args) < 2 && env.Key == "":
			fmt.Fprintf(a.stderr, "Invalid command %s (command type or key is not provided)\n", line)
		default:
			w, err := request.ParseWatch(args[1:], env)
			if err != nil {
				return failure{exitBadArgs, err}
			}
			req, err := w.Request()
			if err != nil {
				fmt.Fprintf(a.stderr, "Invalid command %s (%v)\n", line, err)
				continue
			}
			responses := c.Watch(clientv3.WithRequireLeader(context.Background()), string(req.GetKey()), watchOptions(req)...)
			wantsProgress := func() bool { return req.GetProgressNotify() || progressRequested.Load() }
			go func() {
				if err := a.printWatchEvents(responses, w.Command, wantsProgress); err != nil {
					select {
					case failed <- err:
					default: // the process is about to end
					}
				}
			}()
		}
	}
}
