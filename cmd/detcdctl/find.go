package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

const findHelp = `Find keys that contain a substring. A pattern with the wildcards * or ? must match the whole
key; quote it for the shell. The search runs on the server.

See also: history and restore, for deleted keys.`

func (a *app) findCommand() *cobra.Command {
	ask := &inspectpb.FindRequest{}
	var prefix string
	var limit int
	c := &cobra.Command{
		Use:   "find [options] <pattern>",
		Short: "Find keys by substring or wildcard pattern",
		Long:  findHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return badArgs("find command needs one argument as pattern")
			}
			if limit < 0 {
				return badArgs("--limit must not be negative")
			}
			ask.Pattern, ask.Prefix = args[0], []byte(prefix)
			return a.find(cmd, ask, limit)
		},
	}
	fs := c.Flags()
	fs.StringVar(&prefix, "prefix", "", "search only keys with this `prefix`")
	fs.BoolVar(&ask.Deleted, "deleted", false, "include keys deleted since the last compaction")
	fs.BoolVarP(&ask.IgnoreCase, "ignore-case", "i", false, "match case-insensitively")
	fs.IntVar(&limit, "limit", 0, "maximum number of keys (0: no limit)")
	return c
}

func (a *app) find(cmd *cobra.Command, ask *inspectpb.FindRequest, limit int) error {
	if err := a.begin(cmd, false); err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	progress := a.progress(func() string { return "searching" })
	found, err := a.findAll(c, ask, limit)
	progress.stop()
	if err != nil {
		return failure{exitError, err}
	}
	if a.terminal && len(found.GetKeys()) == 0 {
		fmt.Fprintln(a.stderr, whyNotFound(ask))
	}
	return a.print(show.Find(found))
}

// whyNotFound says that a search has found nothing, and what to try.
func whyNotFound(ask *inspectpb.FindRequest) string {
	pattern := ask.GetPattern()
	wider := "*" + strings.Trim(pattern, "*") + "*"
	switch {
	case strings.ContainsAny(pattern, "*?") && len(wider) > len(pattern):
		return fmt.Sprintf("No key matches. A pattern with * or ? must match the whole key: try "+
			"'%s'.",
			show.Plain(wider))
	case !ask.GetDeleted():
		return "No key matches. --deleted also finds deleted keys."
	}
	return "No key matches. Keys that were deleted before the last compaction are not kept."
}

// findMost is how many keys are asked for at a time: more than a server sends in one answer.
const findMost = 1 << 20

// findAll asks until all keys were searched, or enough are found. Each answer has its own time.
func (a *app) findAll(c *clientv3.Client, ask *inspectpb.FindRequest, limit int) (*inspectpb.FindResponse, error) {
	inspect := inspectpb.NewInspectClient(c.ActiveConnection())
	all := &inspectpb.FindResponse{}
	for {
		ask.Limit = findMost
		if limit > 0 {
			ask.Limit = int32(min(limit-len(all.Keys), findMost))
		}
		ctx, cancel := a.limited()
		part, err := inspect.Find(ctx, ask)
		cancel()
		if err != nil {
			return nil, rpctypes.Error(err)
		}
		all.Revision, all.Next = part.Revision, part.Next
		all.Keys = append(all.Keys, part.Keys...)
		all.Searched += part.Searched
		if len(part.Next) == 0 || limit > 0 && len(all.Keys) >= limit {
			return all, nil
		}
		ask.From = part.Next
	}
}
