package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
)

func (a *app) compactionCommand() *cobra.Command {
	var f request.Compaction
	c := actionCommand(a, "compaction [options] <revision>", "Compact the key history up to a revision",
		f.Request,
		func(ctx context.Context, c *clientv3.Client, r *pb.CompactionRequest) (string, error) {
			var options []clientv3.CompactOption
			if r.GetPhysical() {
				options = append(options, clientv3.WithCompactPhysical())
			}
			_, err := c.Compact(ctx, r.GetRevision(), options...)
			return fmt.Sprintf("compacted revision %d", r.GetRevision()), err
		})
	f.Register(c.Flags())
	return c
}
