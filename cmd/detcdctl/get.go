package main

import (
	"context"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func (a *app) getCommand() *cobra.Command {
	var f request.Get
	c := &cobra.Command{
		Use:   "get [options] <key> [range_end]",
		Short: "Get a key or a range of keys",
		RunE:  func(cmd *cobra.Command, args []string) error { return a.get(cmd, &f, args) },
	}
	f.Register(c.Flags())
	return c
}

func (a *app) get(cmd *cobra.Command, f *request.Get, args []string) error {
	r, err := f.Request(args)
	if err != nil {
		return err
	}
	if err := a.setup(cmd, f.ValueOnly); err != nil {
		return err
	}
	a.bulk = true
	return a.callAfterSetup(func(ctx context.Context, c *clientv3.Client) (show.Printable, error) {
		response, err := readRange(ctx, c, f.Stream, string(r.GetKey()), getOptions(r))
		if err != nil {
			return show.Printable{}, err
		}
		return showGet(response), f.ShownAs(a.printer.Format())
	})
}

func readRange(ctx context.Context, c *clientv3.Client, stream bool, key string, options []clientv3.OpOption) (*clientv3.GetResponse, error) {
	if !stream {
		return c.Get(ctx, key, options...)
	}
	chunks, err := c.GetStream(ctx, key, options...)
	if err != nil {
		return nil, err
	}
	return clientv3.GetStreamToGetResponse(chunks)
}
