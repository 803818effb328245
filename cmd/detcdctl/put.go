package main

import (
	"context"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func (a *app) putCommand() *cobra.Command {
	var f request.Put
	c := &cobra.Command{
		Use:   "put [options] <key> <value> (<value> can also be given from stdin)",
		Short: "Set the value of a key",
		Long: "Set the value of a key. If the value is omitted, it is read from stdin.\nIf the key " +
			"or value starts with -, put -- before it: put -- <key> <value>\n" + stdinLimitHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.setup(cmd, false); err != nil {
				return err
			}
			r, err := f.Request(args, a.requestInput())
			if err != nil {
				return err
			}
			return a.callAfterSetup(func(ctx context.Context, c *clientv3.Client) (show.Printable, error) {
				response, err := c.Put(ctx, string(r.GetKey()), string(r.GetValue()), putOptions(r)...)
				return show.Put((*pb.PutResponse)(response)), err
			})
		},
	}
	f.Register(c.Flags())
	return c
}
