package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

const blameHelp = `Show every version of a key that the server still has, the newest first: its revision, when it was written, by whom and from where, and what it changed.

The time is that of the member which took the write. Only root sees addresses. What was written before the cluster could note it is by unknown. See also: history, restore.`

func (a *app) blameCommand() *cobra.Command {
	var limit int
	var view viewFlags
	c := &cobra.Command{
		Use:   "blame [options] <key>",
		Short: "Show who changed a key, when, and how",
		Long:  blameHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return badArgs("blame command needs one argument as key")
			}
			if limit < 0 {
				return badArgs("--limit can't be negative")
			}
			var nothing string
			err := a.call(cmd, func(ctx context.Context, c *clientv3.Client) (show.Answer, error) {
				past, err := versionsOf(ctx, c, args[0], limit)
				if err == nil && len(past.Versions) == 0 {
					key := keyScan{client: c, key: args[0], timeout: a.global.commandTimeout}
					nothing = a.nothingFound(key, past.CompactRevision)
				}
				return show.Blame([]byte(args[0]), past, limit, a.view(view)), err
			})
			fmt.Fprint(a.stderr, nothing)
			return err
		},
	}
	c.Flags().IntVar(&limit, "limit", 0, "how many versions at most (0: all)")
	view.register(c.Flags())
	return c
}

// versionsOf returns the versions of a key. Where there is a limit there may be one more: what the last
// one within it has changed.
func versionsOf(ctx context.Context, c *clientv3.Client, key string, limit int) (*inspectpb.HistoryResponse, error) {
	inspect := inspectpb.NewInspectClient(c.ActiveConnection())
	ask := &inspectpb.HistoryRequest{Key: []byte(key)}
	var all *inspectpb.HistoryResponse
	for {
		if limit > 0 {
			ask.Limit = int32(min(limit+1, 1000))
		}
		part, err := inspect.History(ctx, ask)
		if err != nil {
			return nil, rpctypes.Error(err)
		}
		if all == nil {
			all = part
		} else {
			all.Versions, all.More = slices.Concat(all.Versions, part.Versions), part.More
		}
		if !part.More || limit > 0 && len(all.Versions) > limit {
			return all, nil
		}
		ask.Before = part.Versions[len(part.Versions)-1].ModRevision
	}
}
