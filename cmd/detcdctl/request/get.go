package request

import (
	"strings"

	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Get holds the flags of get, on the command line or in a transaction.
type Get struct {
	// ValueOnly prints values without keys. Stream reads the range in chunks.
	ValueOnly, Stream bool
	// CountOnly requests only the number of keys.
	CountOnly bool

	consistency, order, sortBy                       string
	limit, rev                                       int64
	keys                                             RangeFlags
	keysOnly                                         bool
	minCreateRev, maxCreateRev, minModRev, maxModRev int64
}

// Register adds the flags to a set.
func (g *Get) Register(fs *pflag.FlagSet) {
	fs.StringVar(&g.consistency, "consistency", "l",
		"l: linearizable; s: serializable (may be stale)")
	fs.StringVar(&g.order, "order", "", "order of the results: ASCEND or DESCEND")
	fs.StringVar(&g.sortBy, "sort-by", "", "sort target: KEY, VERSION, CREATE, MODIFY or VALUE")
	fs.Int64Var(&g.limit, "limit", 0, "maximum number of results (0: no limit)")
	fs.Int64Var(&g.rev, "rev", 0, "`revision` to read (0: latest)")
	g.keys.Register(fs)
	fs.BoolVar(&g.keysOnly, "keys-only", false, "get only the keys")
	fs.BoolVar(&g.CountOnly, "count-only", false, "get only the number of keys (with -w fields)")
	fs.BoolVar(&g.ValueOnly, "print-value-only", false, "print only the values (with -w simple)")
	fs.BoolVar(&g.Stream, "stream", false,
		"stream the result in chunks, for ranges too large for one response")
	fs.Int64Var(&g.minCreateRev, "min-create-rev", 0, "minimum create `revision`")
	fs.Int64Var(&g.maxCreateRev, "max-create-rev", 0, "maximum create `revision`")
	fs.Int64Var(&g.minModRev, "min-mod-rev", 0, "minimum modification `revision`")
	fs.Int64Var(&g.maxModRev, "max-mod-rev", 0, "maximum modification `revision`")
}

var (
	sortOrders = map[string]pb.RangeRequest_SortOrder{
		"": pb.RangeRequest_NONE, "ASCEND": pb.RangeRequest_ASCEND, "DESCEND": pb.RangeRequest_DESCEND,
	}
	sortTargets = map[string]pb.RangeRequest_SortTarget{
		"": pb.RangeRequest_KEY, "KEY": pb.RangeRequest_KEY, "VERSION": pb.RangeRequest_VERSION,
		"CREATE": pb.RangeRequest_CREATE, "MODIFY": pb.RangeRequest_MOD, "VALUE": pb.RangeRequest_VALUE,
	}
)

// Request returns the range request.
func (g *Get) Request(args []string) (*pb.RangeRequest, error) {
	if len(args) == 0 {
		return nil, badArgs("get command needs one argument as key and an optional argument as range_end")
	}
	if err := g.keys.checkExclusive(); err != nil {
		return nil, err
	}
	if err := Exclusive(g.keysOnly, "keys-only", g.CountOnly, "count-only"); err != nil {
		return nil, err
	}
	serializable, err := Serializable(g.consistency)
	if err != nil {
		return nil, err
	}
	key, end, err := g.keys.parseRange(args)
	if err != nil {
		return nil, err
	}
	r := &pb.RangeRequest{
		Key: []byte(key), RangeEnd: []byte(end), Serializable: serializable, Limit: g.limit, Revision: max(g.rev, 0),
		KeysOnly: g.keysOnly, CountOnly: g.CountOnly,
	}
	if err := g.setSort(r); err != nil {
		return nil, err
	}
	return r, g.setRevisionFilters(r)
}

func (g *Get) setSort(r *pb.RangeRequest) error {
	var ok bool
	r.SortOrder, ok = sortOrders[strings.ToUpper(g.order)]
	if !ok {
		return fail(BadFeature, "bad sort order %v", g.order)
	}
	r.SortTarget, ok = sortTargets[strings.ToUpper(g.sortBy)]
	if !ok {
		return fail(BadFeature, "bad sort target %v", g.sortBy)
	}
	if r.SortTarget == pb.RangeRequest_KEY && r.SortOrder == pb.RangeRequest_ASCEND {
		r.SortOrder = pb.RangeRequest_NONE // equivalent, and lets the server stop at the limit
	}
	return nil
}

// setRevisionFilters validates and sets the minimum and maximum revisions.
func (g *Get) setRevisionFilters(r *pb.RangeRequest) error {
	for _, b := range []struct {
		name               string
		minRev, maxRev     int64
		minField, maxField *int64
	}{
		{"Create", g.minCreateRev, g.maxCreateRev, &r.MinCreateRevision, &r.MaxCreateRevision},
		{"Mod", g.minModRev, g.maxModRev, &r.MinModRevision, &r.MaxModRevision},
	} {
		*b.minField, *b.maxField = max(b.minRev, 0), max(b.maxRev, 0)
		if b.maxRev > 0 && b.minRev > b.maxRev {
			return fail(BadFeature, "getMin%sRev(=%v) > getMax%sRev(=%v)", b.name, b.minRev, b.name, b.maxRev)
		}
	}
	return nil
}

// ShownAs checks that the output format suits the flags. etcdctl checks this after the response
// arrives.
func (g *Get) ShownAs(format string) error {
	switch {
	case g.CountOnly && format != "fields":
		return badArgs("--count-only is only for `--write-out=fields`")
	case g.ValueOnly && format != "simple":
		return badArgs("print-value-only is only for `--write-out=simple`")
	}
	return nil
}
