package workload

import "math"

// Known is the revisions that a client has seen. Requests draw theirs around them.
type Known struct {
	Revision  int64 // the newest in a response
	Compacted int64 // the newest that was compacted; 0: none
}

// distribution draws an integer by picking a bucket by weight, and then a value in it uniformly.
// The buckets span the type's whole range. Edge cases have their own buckets, so that they occur
// often.
type distribution []bucket

type bucket struct {
	name   string
	weight int
	// bounds returns the bucket's inclusive range, which may depend on the generator's state.
	bounds func(g *Generator) (lo, hi int64)
}

func (d distribution) draw(g *Generator) int64 {
	weights := make([]int, 0, 16)
	for i := range d {
		weights = append(weights, d[i].weight)
	}
	return g.rng.Between(d[g.rng.Weighted(weights)].bounds(g))
}

// withWeight returns a copy of d with a new weight for the named bucket.
func (d distribution) withWeight(name string, weight int) distribution {
	clone := append(distribution(nil), d...)
	for i := range clone {
		if clone[i].name == name {
			clone[i].weight = weight
			return clone
		}
	}
	panic("workload: a distribution has no bucket " + name)
}

func between(lo, hi int64) func(*Generator) (int64, int64) {
	return func(*Generator) (int64, int64) { return lo, hi }
}

func exactly(n int64) func(*Generator) (int64, int64) { return between(n, n) }

// The workload's leases have ids from LeaseFirst to LeaseLast, or others that no other client
// requests. There are few, so that keys move between them and grants collide.
const (
	LeaseFirst = 1 << 50
	LeaseLast  = LeaseFirst + 3

	maxLeaseTTL = 9_000_000_000 // seconds; etcd's maximum
)

// huge exceeds every counter in a run.
const huge = 1 << 40

var (
	revisions = distribution{
		{"the newest, by 0", 160, exactly(0)},
		{"past", 12, func(g *Generator) (int64, int64) { return max(1, g.known.Compacted), max(1, g.known.Revision) }},
		{"the compacted one", 3, func(g *Generator) (int64, int64) { return g.known.Compacted, g.known.Compacted }},
		{"just compacted away", 2, func(g *Generator) (int64, int64) { return g.known.Compacted - 1, g.known.Compacted - 1 }},
		{"the newest, by number", 4, func(g *Generator) (int64, int64) { return g.known.Revision, g.known.Revision }},
		{"future", 2, func(g *Generator) (int64, int64) { return g.known.Revision + 1, g.known.Revision + 20 }},
		{"negative", 1, between(math.MinInt64, -1)},
		{"huge", 1, between(huge, math.MaxInt64)},
	}
	// revisionsInTxn is mostly 0, as one unreadable revision fails the whole transaction.
	revisionsInTxn = revisions.withWeight("the newest, by 0", 1000)
	pastRevisions  = revisions.withWeight("the newest, by 0", 0)

	compactions = distribution{
		{"past", 60, func(g *Generator) (int64, int64) { return max(1, g.known.Revision-30), max(1, g.known.Revision) }},
		{"the compacted one", 3, func(g *Generator) (int64, int64) { return g.known.Compacted, g.known.Compacted }},
		{"the next to compact", 4, func(g *Generator) (int64, int64) { return g.known.Compacted + 1, g.known.Compacted + 1 }},
		{"the newest", 6, func(g *Generator) (int64, int64) { return g.known.Revision, g.known.Revision }},
		{"future", 3, func(g *Generator) (int64, int64) { return g.known.Revision + 1, g.known.Revision + 20 }},
		{"zero", 1, exactly(0)},
		{"negative", 1, between(math.MinInt64, -1)},
		{"huge", 1, between(huge, math.MaxInt64)},
	}

	// streamedRevisions favours rare revisions, as there are few streams.
	streamedRevisions = revisions.withWeight("the newest, by 0", 24).withWeight("negative", 8)
	hashedRevisions   = revisions.withWeight("the newest, by 0", 12)

	// revisionFilters are the minimum and maximum revisions of a range.
	revisionFilters = distribution{
		{"none", 180, exactly(0)},
		{"past", 30, func(g *Generator) (int64, int64) { return 1, max(1, g.known.Revision) }},
		{"around the newest", 6, func(g *Generator) (int64, int64) { return g.known.Revision - 1, g.known.Revision + 1 }},
		{"negative", 1, between(math.MinInt64, -1)},
		{"huge", 1, between(huge, math.MaxInt64)},
	}

	limits = distribution{
		{"none", 60, exactly(0)},
		{"one", 12, exactly(1)},
		{"some", 12, between(2, 4)},
		{"about all keys", 8, func(g *Generator) (int64, int64) { return int64(g.mix.Keys) - 1, int64(g.mix.Keys) + 1 }},
		{"negative", 2, between(math.MinInt64, -1)},
		{"huge", 2, between(huge, math.MaxInt64)},
		{"the greatest", 2, exactly(math.MaxInt64)},
	}

	// versions are those in compares.
	versions = distribution{
		{"no key", 30, exactly(0)},
		{"small", 60, between(1, 5)},
		{"negative", 1, between(math.MinInt64, -1)},
		{"huge", 1, between(huge, math.MaxInt64)},
	}

	// comparedRevisions are those in compares.
	comparedRevisions = distribution{
		{"no key", 50, exactly(0)},
		{"past", 50, func(g *Generator) (int64, int64) { return 1, g.known.Revision + 1 }},
		{"negative", 1, between(math.MinInt64, -1)},
		{"huge", 1, between(huge, math.MaxInt64)},
	}

	// leases are the lease ids in puts. See LeaseFirst.
	leases = distribution{
		{"none", 450, exactly(0)},
		{"granted, perhaps", 50, between(LeaseFirst, LeaseLast)},
		{"negative, granted, perhaps", 10, between(-2, -1)},
		{"never granted", 1, between(1<<60, math.MaxInt64-1)},
	}
	comparedLeases = leases.withWeight("none", 60)
	revokedLeases  = leases.withWeight("none", 1)

	// leaseIDs are the ids in requests for leases.
	leaseIDs = distribution{
		{"the member's choice", 5, exactly(0)},
		{"taken, perhaps", 60, between(LeaseFirst, LeaseLast)},
		{"negative", 15, between(-2, -1)},
		{"the least", 1, exactly(math.MinInt64)},
		{"the greatest", 1, exactly(math.MaxInt64)},
	}
	// leaseTTLs are times to live.
	leaseTTLs = distribution{
		{"short", 40, between(1, 4)},
		{"usual", 40, between(5, 30)},
		{"zero", 3, exactly(0)},
		{"negative", 3, between(math.MinInt64, -1)},
		{"about the longest", 3, between(maxLeaseTTL-1, maxLeaseTTL+1)},
		{"huge", 1, between(huge, math.MaxInt64)},
	}

	// valueSizes are in bytes. A nonempty value is never shorter than its unique prefix.
	valueSizes = distribution{
		{"empty", 2, exactly(0)},
		{"short", 140, between(1, 16)},
		{"long", 60, func(g *Generator) (int64, int64) { return 17, int64(g.mix.MaxValue) }},
		{"near the request size limit", 1, func(g *Generator) (int64, int64) {
			return int64(g.mix.MaxRequest) - 60, int64(g.mix.MaxRequest) + 20
		}},
	}

	// comparisons and operations are the lengths of a transaction's lists.
	comparisons = distribution{
		{"none", 12, exactly(0)},
		{"one", 56, exactly(1)},
		{"some", 30, between(2, 3)},
		{"near the limit", 2, func(g *Generator) (int64, int64) { return int64(g.mix.MaxTxn) - 1, int64(g.mix.MaxTxn) + 1 }},
	}
	operations = distribution{
		{"none", 12, exactly(0)},
		{"one", 45, exactly(1)},
		{"some", 42, between(2, 3)},
		{"near the limit", 1, func(g *Generator) (int64, int64) { return int64(g.mix.MaxTxn) - 1, int64(g.mix.MaxTxn) + 1 }},
	}
)
