package main

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

const duHelp = `Show quota usage by prefix, largest first: total bytes, bytes of history (old versions and
deleted keys, which compaction frees), number of keys, and recent writes.

Keys are grouped up to the next separator. On a terminal, and without a prefix, du descends
while there is only one group, such as /registry/ in Kubernetes.`

func (a *app) duCommand() *cobra.Command {
	req := &inspectpb.UsageRequest{}
	var separator string
	var largest int32
	var descend bool
	c := &cobra.Command{
		Use:   "du [options] [prefix]",
		Short: "Show quota usage by prefix",
		Long:  duHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return badArgs("du command takes at most one prefix")
			}
			if req.Parts < 0 || largest < 0 {
				return badArgs("--parts and --largest must not be negative")
			}
			if len(args) == 1 {
				req.Prefix = []byte(args[0])
			}
			req.Separator = []byte(separator)
			req.Largest = largest
			if !cmd.Flags().Changed("descend") {
				descend = a.terminal && len(args) == 0
			}
			return a.call(cmd, func(ctx context.Context, c *clientv3.Client) (show.Printable, error) {
				inspect := inspectpb.NewInspectClient(c.ActiveConnection())
				usage, err := inspect.Usage(ctx, req)
				if err == nil && descend {
					err = descendUsage(ctx, inspect, req, usage)
				}
				return show.Usage(usage, largest > 0), rpctypes.Error(err)
			})
		},
	}
	fs := c.Flags()
	fs.StringVar(&separator, "separator", "/", "separator between the segments of a key")
	fs.Int32Var(&req.Parts, "parts", 0, "maximum number of prefixes (0: 100)")
	fs.Int32Var(&largest, "largest", 0, "also list this many of the largest keys")
	fs.BoolVar(&descend, "descend", false,
		"descend while there is only one prefix (default: true on a terminal if no prefix is given)")
	return c
}

// descendUsage repeatedly replaces the only prefix that ends with the separator by its children.
// Sibling keys stay: Kubernetes has one beside /registry/.
func descendUsage(ctx context.Context, inspect inspectpb.InspectClient, req *inspectpb.UsageRequest,
	usage *inspectpb.UsageResponse,
) error {
	separator := []byte(cmp.Or(string(req.GetSeparator()), "/"))
	prefix := req.GetPrefix()
	// A key may end with the separator too. It is then its own only child, of the same length.
	isGroup := func(p *inspectpb.Part) bool {
		return bytes.HasSuffix(p.GetPrefix(), separator) && len(p.GetPrefix()) > len(prefix)
	}
	for depth := 0; depth < maxDescendDepth && usage.PartsInAll == int64(len(usage.Parts)); depth++ {
		i := slices.IndexFunc(usage.Parts, isGroup)
		if i < 0 || slices.ContainsFunc(usage.Parts[i+1:], isGroup) {
			break
		}
		prefix = usage.Parts[i].GetPrefix()
		children, err := inspect.Usage(ctx, &inspectpb.UsageRequest{
			Prefix: prefix, Separator: separator, Parts: req.GetParts(), Largest: 1,
		})
		if err != nil {
			return err
		}
		usage.Parts = slices.Replace(usage.Parts, i, i+1, children.GetParts()...)
		usage.PartsInAll += children.GetPartsInAll() - 1
	}
	size := func(p *inspectpb.Part) int64 {
		return p.GetAmount().GetLiveBytes() + p.GetAmount().GetHistoryBytes()
	}
	slices.SortStableFunc(usage.Parts, func(a, b *inspectpb.Part) int {
		return cmp.Compare(size(b), size(a))
	})
	usage.Parts = usage.Parts[:min(len(usage.Parts), int(cmp.Or(req.GetParts(), defaultUsageParts)))]
	return nil
}

const (
	// defaultUsageParts is the server's default for UsageRequest.Parts.
	defaultUsageParts = 100
	// maxDescendDepth bounds the descent, which costs one request per level.
	maxDescendDepth = 8
)
