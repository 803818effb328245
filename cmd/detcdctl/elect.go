package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/detcd/detcd/cmd/detcdctl/request"
)

func (a *app) electCommand() *cobra.Command {
	var f request.Elect
	c := &cobra.Command{
		Use:   "elect <election-name> [proposal]",
		Short: "Campaign in a leader election, or observe it",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.Arguments(args); err != nil {
				return err
			}
			return a.withSession(cmd, 0, func(ctx context.Context, c *clientv3.Client, s *concurrency.Session) error {
				election := concurrency.NewElection(s, f.Name)
				if f.Listen {
					return a.observe(ctx, election)
				}
				return a.campaign(ctx, c, s, election, f.Proposal)
			})
		},
	}
	f.Register(c.Flags())
	return c
}

// observe shows each leader until interrupted.
func (a *app) observe(ctx context.Context, election *concurrency.Election) error {
	for leader := range election.Observe(ctx) {
		if err := a.print(showGet(leader)); err != nil {
			return err
		}
	}
	if ctx.Err() == nil {
		return errors.New("elect: observer lost")
	}
	return nil
}

// campaign waits to be elected, prints the leader key, and leads until interrupted.
func (a *app) campaign(ctx context.Context, c *clientv3.Client, s *concurrency.Session, election *concurrency.Election, proposal string) error {
	defer a.limitRelease(ctx, c)()
	progress := a.startProgress(func() string { return "waiting to be elected" })
	err := election.Campaign(ctx, proposal)
	progress.stop()
	if err != nil {
		return err
	}
	resp, err := c.Get(ctx, election.Key())
	if err != nil {
		return err
	}
	if err := a.print(showGet(resp)); err != nil {
		return err
	}
	held, cancel := whileHeld(s, election.Key())
	defer cancel()
	select {
	case <-ctx.Done():
		return election.Resign(context.Background())
	case <-held.Done():
		return errors.New("elect: session expired")
	}
}
