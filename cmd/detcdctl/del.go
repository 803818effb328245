package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// rangeDeleteDelay gives the user time to interrupt a range deletion.
const rangeDeleteDelay = 2 * time.Second

func (a *app) delCommand() *cobra.Command {
	var f request.Del
	c := &cobra.Command{
		Use:   "del [options] <key> [range_end]",
		Short: "Delete a key or the range [key, range_end)",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := f.Request(args)
			if err != nil {
				return err
			}
			if len(args) == 2 && !f.MeansRange {
				fmt.Fprintf(a.stderr, "Warning: Keys between %q and %q will be deleted. Please interrupt the command within next 2 seconds to cancel. "+
					"You can provide `--range` flag to avoid the delay.\n", args[0], args[1])
				time.Sleep(rangeDeleteDelay)
			}
			return a.call(cmd, func(ctx context.Context, c *clientv3.Client) (show.Printable, error) {
				response, err := c.Delete(ctx, string(r.GetKey()), delOptions(r)...)
				return show.Delete((*pb.DeleteRangeResponse)(response)), err
			})
		},
	}
	f.Register(c.Flags())
	return c
}
