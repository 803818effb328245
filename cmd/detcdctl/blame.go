package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

const blameHelp = `Show each version of a key since the last compaction, newest first: revision, time, user,
client address and diff. With --prefix, show the changes to all keys with that prefix.

Times come from the clock of the member that received the write. Only root sees addresses.
Imported versions have no author, and show "by unknown".

` + historyFromHelp + `

See also: history, restore.`

func (a *app) blameCommand() *cobra.Command {
	var limit int
	var prefix bool
	var view viewFlags
	var backup historyFromFlags
	c := &cobra.Command{
		Use:   "blame [options] <key>",
		Short: "Show who changed a key, when, and how",
		Long:  blameHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" && !prefix {
				return badArgs("blame command needs one argument as key")
			}
			if limit < 0 {
				return badArgs("--limit must not be negative")
			}
			if err := backup.check(cmd); err != nil {
				return err
			}
			if backup.from != "" {
				return a.blameFromBackup(cmd, &backup, args, prefix, limit, view)
			}
			if prefix {
				return a.blamePrefix(cmd, args, limit, view)
			}
			var hint string
			err := a.call(cmd, func(ctx context.Context, c *clientv3.Client) (show.Printable, error) {
				history, err := fetchVersions(ctx, c, args[0], limit)
				if err == nil && len(history.Versions) == 0 {
					keys := keyScan{client: c, key: args[0], timeout: a.global.commandTimeout}
					hint = a.emptyHistoryHint(keys, history.CompactRevision)
				}
				return show.Blame([]byte(args[0]), history, limit, a.view(view)), err
			})
			fmt.Fprint(a.stderr, hint)
			return err
		},
	}
	c.Flags().IntVar(&limit, "limit", 0, "maximum number of versions (0: no limit)")
	c.Flags().BoolVar(&prefix, "prefix", false, "select all keys with the given prefix")
	view.register(c.Flags())
	backup.register(c)
	return c
}

// blamePrefix reads the history of a range, which includes deleted keys, and then its authors.
func (a *app) blamePrefix(cmd *cobra.Command, args []string, limit int, view viewFlags) error {
	keys, err := newKeyScan(args, &request.RangeFlags{Prefix: true})
	if err != nil {
		return err
	}
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	keys.timeout = a.global.commandTimeout
	keys.client, err = a.client()
	if err != nil {
		return err
	}
	defer keys.client.Close()
	progress := a.startProgress(func() string { return "reading the history" })
	history, err := keys.history(true)
	progress.stop()
	if err != nil {
		return orFailure(err, exitError)
	}
	if len(history.Events) == 0 {
		fmt.Fprint(a.stderr, a.emptyHistoryHint(keys, history.CompactRevision))
	}
	first := firstShown(history, limit)
	authors, err := a.fetchAuthors(keys, history.Events[first:])
	if err != nil {
		return orFailure(err, exitError)
	}
	return a.print(show.BlameRange(history, first, authors, a.view(view)))
}

// firstShown returns the index of the oldest event within --limit.
func firstShown(history *pb.WatchResponse, limit int) int {
	if limit == 0 {
		return 0
	}
	return max(0, len(history.Events)-limit)
}

func (a *app) blameFromBackup(cmd *cobra.Command, f *historyFromFlags, args []string, prefix bool,
	limit int, view viewFlags) error {
	keys, err := newKeyScan(args, &request.RangeFlags{Prefix: prefix})
	if err != nil {
		return err
	}
	return a.printBackupHistory(cmd, f, keys, true,
		func(history *pb.WatchResponse, authors show.Authors) error {
			if prefix {
				first := firstShown(history, limit)
				return a.print(show.BlameRange(history, first, authors, a.view(view)))
			}
			versions := show.Versions(history, authors)
			return a.print(show.Blame([]byte(keys.key), versions, limit, a.view(view)))
		})
}

// fetchVersions returns the versions of a key. It may exceed limit, as the last version's diff
// needs its predecessor.
func fetchVersions(ctx context.Context, c *clientv3.Client, key string, limit int) (*inspectpb.HistoryResponse, error) {
	inspect := inspectpb.NewInspectClient(c.ActiveConnection())
	req := &inspectpb.HistoryRequest{Key: []byte(key)}
	var all *inspectpb.HistoryResponse
	for {
		if limit > 0 {
			req.Limit = int32(min(limit+1, 1000))
		}
		page, err := inspect.History(ctx, req)
		if err != nil {
			return nil, rpctypes.Error(err)
		}
		if all == nil {
			all = page
		} else {
			all.Versions = append(all.Versions, page.Versions...)
			all.More = page.More
		}
		if !page.More || limit > 0 && len(all.Versions) > limit {
			return all, nil
		}
		req.Before = page.Versions[len(page.Versions)-1].ModRevision
	}
}
