package main

import (
	"context"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// requestCommand returns a command that parses its arguments into one request, sends it and prints
// the response.
func requestCommand[Req any](a *app, use, short string, parse func(args []string) (Req, error),
	send func(context.Context, *clientv3.Client, Req) (show.Printable, error)) *cobra.Command {
	return &cobra.Command{
		Use:   use,
		Short: short,
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := parse(args)
			if err != nil {
				return err
			}
			return a.call(cmd, func(ctx context.Context, c *clientv3.Client) (show.Printable, error) {
				return send(ctx, c, r)
			})
		},
	}
}

// actionCommand is like requestCommand, but prints the line that do returns, regardless of the
// output format.
func actionCommand[Req any](a *app, use, short string, parse func(args []string) (Req, error),
	do func(context.Context, *clientv3.Client, Req) (message string, err error)) *cobra.Command {
	return &cobra.Command{
		Use:   use,
		Short: short,
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := parse(args)
			if err != nil {
				return err
			}
			if err := a.setup(cmd, false); err != nil {
				return err
			}
			c, err := a.client()
			if err != nil {
				return err
			}
			defer c.Close()
			ctx, cancel := a.commandContext()
			defer cancel()
			message, err := do(ctx, c, r)
			if err != nil {
				return failure{exitError, err}
			}
			return a.printer.Printf("%s\n", message)
		},
	}
}
