package statemachine

import (
	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/auth"
)

var (
	// minMergedRoles is the number of roles from which a user's grants are merged.
	minMergedRoles = mark.NewThreshold("statemachine.minMergedRoles", 1, 5)
	// grantCacheRanges is the capacity of a grantCache. A range takes 32 bytes.
	grantCacheRanges = mark.NewThreshold("statemachine.grantCacheRanges", 1, 1<<18)
)

const (
	// mergedOverhead is the memory of a mergedGrants without its ranges, in ranges.
	mergedOverhead = 4
	// A full cache is emptied once the checks that it could not serve have visited missFactor times
	// as many roles as it holds ranges. Idle users then make room, and refilling the cache costs a
	// fraction of those checks.
	missFactor = 8
)

// grantCache holds the merged grants of users with many roles, so that the cost of a check does not
// depend on their number. Merging at a user's first check keeps a change of a role cheap, however
// many users have it. A machine and its views share one cache, and any goroutine may use it. It
// affects the time of a check, and never the result.
type grantCache struct {
	current atomic.Pointer[grantGeneration]
}

// grantGeneration is the content of a cache for one state of the users and roles.
type grantGeneration struct {
	// changes identifies the state. The tables count it, so no code that writes them can forget to
	// invalidate the cache.
	changes uint64
	ranges  atomic.Int64 // in all entries
	missed  atomic.Int64 // see missFactor
	// debt is the ranges that merges have read, less the roles that checks have visited since. No
	// merge starts while it is positive. A change empties the cache, so frequent changes would
	// otherwise make each check a merge.
	debt    atomic.Int64
	buckets [256]atomic.Pointer[mergedGrants]
}

// mergedGrants is the union of the grants of a user's roles. It is immutable once it is cached.
type mergedGrants struct {
	user string
	grants
	next *mergedGrants // in the bucket
}

// find returns the merged grants of a user with so many roles in t, or nil if the caller must visit
// the roles.
func (c *grantCache) find(t *tables, user string, roles int) *grants {
	if roles < minMergedRoles.Get() {
		return nil
	}
	g := c.generation(t.users.Changes() + t.roles.Changes())
	if g == nil {
		return nil
	}
	bucket := &g.buckets[xxhash.Sum64String(user)%uint64(len(g.buckets))]
	first := bucket.Load()
	for m := first; m != nil; m = m.next {
		if m.user == user {
			return &m.grants
		}
	}
	if capacity := int64(grantCacheRanges.Get()); g.ranges.Load() >= capacity {
		missed := g.missed.Add(int64(roles))
		if missed > missFactor*capacity {
			c.current.CompareAndSwap(g, nil)
		}
		return nil
	}
	if g.debt.Load() > 0 {
		g.debt.Add(-int64(roles))
		return nil
	}
	m, cost := t.mergeGrants(user)
	g.debt.Add(int64(cost))
	m.next = first
	// If another goroutine has changed the bucket meanwhile, the next check merges again.
	added := bucket.CompareAndSwap(first, m)
	if added {
		g.ranges.Add(int64(cap(m.read) + cap(m.write) + mergedOverhead))
	}
	return &m.grants
}

// generation returns the content for a state, and drops that of an older one. It returns nil for a
// view that is older than the content.
func (c *grantCache) generation(changes uint64) *grantGeneration {
	for {
		g := c.current.Load()
		switch {
		case g == nil || g.changes < changes:
			c.current.CompareAndSwap(g, &grantGeneration{changes: changes})
		case g.changes == changes:
			return g
		default:
			return nil
		}
	}
}

// mergeGrants also returns the number of ranges that it has read.
func (t *tables) mergeGrants(name string) (m *mergedGrants, cost int) {
	u, _ := t.users.Get(user{name: name})
	var read, write []auth.Range
	t.eachGrants(u.roles, func(g *grants) bool {
		read = append(read, g.read...)
		write = append(write, g.write...)
		return true
	})
	m = &mergedGrants{user: u.name, grants: grants{auth.Join(read), auth.Join(write)}}
	return m, len(read) + len(write)
}
