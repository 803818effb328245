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
	req := &inspectpb.FindRequest{}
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
			req.Pattern = args[0]
			req.Prefix = []byte(prefix)
			return a.find(cmd, req, limit)
		},
	}
	fs := c.Flags()
	fs.StringVar(&prefix, "prefix", "", "search only keys with this `prefix`")
	fs.BoolVar(&req.Deleted, "deleted", false, "include keys deleted since the last compaction")
	fs.BoolVarP(&req.IgnoreCase, "ignore-case", "i", false, "match case-insensitively")
	fs.IntVar(&limit, "limit", 0, "maximum number of keys (0: no limit)")
	return c
}

func (a *app) find(cmd *cobra.Command, req *inspectpb.FindRequest, limit int) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	progress := a.startProgress(func() string { return "searching" })
	found, err := a.findAll(c, req, limit)
	progress.stop()
	if err != nil {
		return failure{exitError, err}
	}
	if a.terminal && len(found.GetKeys()) == 0 {
		fmt.Fprintln(a.stderr, notFoundHint(req))
	}
	return a.print(show.Find(found))
}

// notFoundHint returns advice for a search without results.
func notFoundHint(req *inspectpb.FindRequest) string {
	pattern := req.GetPattern()
	suggestion := "*" + strings.Trim(pattern, "*") + "*"
	switch {
	case strings.ContainsAny(pattern, "*?") && len(suggestion) > len(pattern):
		return fmt.Sprintf("No key matches. A pattern with * or ? must match the whole key: try "+
			"'%s'.",
			show.Plain(suggestion))
	case !req.GetDeleted():
		return "No key matches. --deleted also finds deleted keys."
	}
	return "No key matches. Keys that were deleted before the last compaction are not kept."
}

// maxFindLimit is the limit of one request. It exceeds the server's page size.
const maxFindLimit = 1 << 20

// findAll pages until all keys are searched or limit is reached. Each request has its own timeout.
func (a *app) findAll(c *clientv3.Client, req *inspectpb.FindRequest, limit int) (*inspectpb.FindResponse, error) {
	inspect := inspectpb.NewInspectClient(c.ActiveConnection())
	all := &inspectpb.FindResponse{}
	for {
		req.Limit = maxFindLimit
		if limit > 0 {
			req.Limit = int32(min(limit-len(all.Keys), maxFindLimit))
		}
		ctx, cancel := a.commandContext()
		page, err := inspect.Find(ctx, req)
		cancel()
		if err != nil {
			return nil, rpctypes.Error(err)
		}
		all.Revision = page.Revision
		all.Next = page.Next
		all.Keys = append(all.Keys, page.Keys...)
		all.Searched += page.Searched
		if len(page.Next) == 0 || limit > 0 && len(all.Keys) >= limit {
			return all, nil
		}
		req.From = page.Next
	}
}
