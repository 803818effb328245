package workload

import (
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

var (
	// watchIDs are the ids in create requests. None is -1, which in a response means all watches.
	watchIDs = distribution{
		{"the member's choice", 60, exactly(0)},
		{"one that the member's counter reaches", 12, between(1, 12)},
		{"negative", 3, between(-9, -2)},
		{"the greatest", 2, exactly(math.MaxInt64)},
		{"the least", 2, exactly(math.MinInt64)},
	}
	// watchStarts are the revisions that watches begin with.
	watchStarts = distribution{
		{"now, by 0", 70, exactly(0)},
		{"past", 60, func(g *Generator) (int64, int64) {
			return max(1, g.known.Compacted), max(1, g.known.Compacted, g.known.Revision)
		}},
		{"compacted away", 6, func(g *Generator) (int64, int64) { return min(1, g.known.Compacted-1), max(1, g.known.Compacted-1) }},
		{"just compacted away", 6, func(g *Generator) (int64, int64) { return g.known.Compacted - 1, g.known.Compacted - 1 }},
		{"the compacted one", 8, func(g *Generator) (int64, int64) { return g.known.Compacted, g.known.Compacted }},
		{"behind the compacted one", 8, func(g *Generator) (int64, int64) { return g.known.Compacted + 1, g.known.Compacted + 1 }},
		{"the newest", 10, func(g *Generator) (int64, int64) { return g.known.Revision, g.known.Revision }},
		{"the next", 10, func(g *Generator) (int64, int64) { return g.known.Revision + 1, g.known.Revision + 1 }},
		{"future", 20, func(g *Generator) (int64, int64) { return g.known.Revision + 2, g.known.Revision + 40 }},
		{"negative", 2, between(math.MinInt64, -1)},
		{"huge", 1, between(huge, math.MaxInt64)},
	}
)

// watchSpans extends spans for watches, with more single keys and with all keys.
var watchSpans = append(slices.Clone(spans),
	keyForm{"one key", 30, func(g *Generator, group int) (key, end []byte) { return g.key(group), nil },
		func(_, end []byte) bool { return len(end) == 0 }},
	keyForm{"all keys", 20, func(g *Generator, _ int) (key, end []byte) { return []byte{0}, []byte{0} },
		func(key, end []byte) bool { return len(key) == 1 && len(end) == 1 }},
	keyForm{"all keys, without a key", 5, func(g *Generator, _ int) (key, end []byte) { return nil, []byte{0} },
		func(key, end []byte) bool { return len(key) == 0 && len(end) == 1 }},
)

// Watch returns a create request for a stream whose watches have the ids in taken. It sometimes
// repeats the previous range and start revision, with other options.
func (g *Generator) Watch(known Known, taken []int64) *pb.WatchCreateRequest {
	g.known = known
	s := g.rng
	r := &pb.WatchCreateRequest{WatchId: watchIDs.draw(g), PrevKv: s.Permille(500), ProgressNotify: s.Permille(500), Fragment: s.Permille(500),
		Filters: g.filters()}
	if len(taken) > 0 && s.Permille(80) {
		r.WatchId = taken[s.Intn(len(taken))]
	}
	if g.lastWatch != nil && s.Permille(350) {
		r.Key, r.RangeEnd, r.StartRevision = g.lastWatch.GetKey(), g.lastWatch.GetRangeEnd(), g.lastWatch.GetStartRevision()
	} else {
		r.Key, r.RangeEnd = watchSpans.draw(g, s.Intn(g.mix.Groups))
		r.StartRevision = watchStarts.draw(g)
	}
	g.lastWatch = proto.CloneOf(r)
	return r
}

// filters draws no filter, either, both, a duplicate, or an undefined one.
func (g *Generator) filters() []pb.WatchCreateRequest_FilterType {
	const noPut, noDelete = pb.WatchCreateRequest_NOPUT, pb.WatchCreateRequest_NODELETE
	all := [][]pb.WatchCreateRequest_FilterType{nil, {noPut}, {noDelete}, {noPut, noDelete}, {noDelete, noDelete}, {9}}
	return slices.Clone(all[g.rng.Weighted([]int{12, 3, 3, 2, 1, 1})])
}
