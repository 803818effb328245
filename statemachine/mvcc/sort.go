package mvcc

import (
	"bytes"
	"cmp"
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/store"
)

type lessFunc func(a, b *store.Version) bool

// sortVersions sorts versions, which are in key order, as far as req requires. Like etcd, it uses
// sort.Sort and compares only the sort target, so that ties come out in the same order as in etcd.
func sortVersions(req *pb.RangeRequest, versions []*store.Version, less lessFunc, p *Pacer) {
	descending := req.GetSortOrder() == pb.RangeRequest_DESCEND
	if less == nil || len(versions) < 2 || inKeyOrder(req) {
		return
	}
	if req.GetLimit() == 1 { // as for lock waiters; this needs no full sort
		first, unique := findFirst(versions, descending, func(a, b *store.Version) bool {
			return p.spend(visitBytes) && less(a, b)
		})
		if unique {
			versions[0] = first
			return
		}
	}
	if descending {
		sort.Sort(sort.Reverse(&versionSorter{versions, less, p}))
	} else {
		sort.Sort(&versionSorter{versions, less, p})
	}
}

// inKeyOrder reports whether req needs no sort. A sort target without an order is ascending.
func inKeyOrder(req *pb.RangeRequest) bool {
	return req.GetSortTarget() == pb.RangeRequest_KEY && req.GetSortOrder() != pb.RangeRequest_DESCEND
}

// lessBy returns the comparison for a sort target. It returns nil for values (see valueComparer),
// and for an unknown target, which request validation refuses.
func lessBy(target pb.RangeRequest_SortTarget) lessFunc {
	switch target {
	case pb.RangeRequest_KEY:
		return func(a, b *store.Version) bool { return bytes.Compare(a.Key(), b.Key()) < 0 }
	case pb.RangeRequest_VERSION:
		return func(a, b *store.Version) bool { return a.Fields().Number < b.Fields().Number }
	case pb.RangeRequest_CREATE:
		return func(a, b *store.Version) bool { return a.Fields().Create < b.Fields().Create }
	case pb.RangeRequest_MOD:
		return func(a, b *store.Version) bool { return a.Main() < b.Main() }
	}
	return nil
}

// findFirst returns the version that sorts first. unique is false if several versions tie for the
// first position; only the sort can then choose between them.
func findFirst(
	versions []*store.Version, descending bool, less lessFunc,
) (first *store.Version, unique bool) {
	first = versions[0]
	unique = true
	for _, v := range versions[1:] {
		a := v
		b := first
		if descending {
			a, b = b, a
		}
		switch {
		case less(a, b):
			first = v
			unique = true
		case !less(b, a):
			unique = false
		}
	}
	return first, unique
}

type versionSorter struct {
	vs    []*store.Version
	less  lessFunc
	pacer *Pacer
}

func (s *versionSorter) Len() int      { return len(s.vs) }
func (s *versionSorter) Swap(i, j int) { s.vs[i], s.vs[j] = s.vs[j], s.vs[i] }

// Less finds all versions equal after a cancellation, which ends the sort in linear time.
func (s *versionSorter) Less(i, j int) bool {
	return s.pacer.spend(visitBytes) && s.less(s.vs[i], s.vs[j])
}

// sortByValue performs a pending sort by value, and applies the limit. It may wait for the disk.
func (r *RangeResult) sortByValue() error {
	if r.unsorted == nil {
		return nil
	}
	// The order of ties depends on the initial order. Sort a copy, so that a failure preserves it.
	c := newValueComparer(r.store, r.versions, r.pacer)
	sorted := slices.Clone(r.versions)
	sortVersions(r.unsorted, sorted, c.less, r.pacer)
	if err := cmp.Or(r.pacer.Err(), c.err); err != nil {
		return err
	}
	r.versions = sorted
	r.truncate(r.unsorted.GetLimit())
	r.unsorted = nil
	return nil
}

const (
	// prefixOverhead is the memory of an entry in valueComparer.prefixes, without its bytes.
	prefixOverhead = 64
)

var minPrefixLen = mark.NewThreshold("mvcc.minPrefixLen", 1, 32)

// prefixBudget is the total size of the value prefixes of one sort, in bytes. It is exceeded
// only if there are so many values that prefixes would be shorter than minPrefixLen.
var prefixBudget = mark.NewThreshold("mvcc.prefixBudget", 1, 8<<20)

// valueComparer compares versions by value. The values may not fit into memory, so it keeps only a
// prefix of each. If two prefixes are equal, it reads both values again.
type valueComparer struct {
	store    *store.Store
	pacer    *Pacer
	prefixes map[*store.Version][]byte // of values that are not in memory; never iterated
	// recent caches the last two values read, newest first. A sort compares many with one pivot.
	recent [2]cachedValue
	err    error // of the first unreadable value; the order is then invalid
}

type cachedValue struct {
	version *store.Version
	value   []byte
}

// newValueComparer reads the prefixes.
func newValueComparer(s *store.Store, versions []*store.Version, p *Pacer) *valueComparer {
	c := &valueComparer{store: s, pacer: p, prefixes: map[*store.Version][]byte{}}
	prefixLen := max(prefixBudget.Get()/len(versions), minPrefixLen.Get())
	held := (cap(versions) + len(versions)) * pointerBytes // the sort works on a copy
	p.hold(held)
	for _, v := range versions {
		if p.Err() == nil && !s.InMemory(v) {
			value := c.value(v)
			c.prefixes[v] = bytes.Clone(value[:min(len(value), prefixLen)])
			held += min(len(value), prefixLen) + prefixOverhead
			p.hold(held + len(c.recent)*len(value))
		}
	}
	return c
}

func (c *valueComparer) less(x, y *store.Version) bool {
	if c.err != nil {
		return false
	}
	p := c.prefix(x)
	q := c.prefix(y)
	n := min(len(p), len(q))
	if order := bytes.Compare(p[:n], q[:n]); order != 0 {
		return order < 0
	}
	if n == x.ValueSize() || n == y.ValueSize() { // one value is a prefix of the other
		return x.ValueSize() < y.ValueSize()
	}
	return bytes.Compare(c.value(x), c.value(y)) < 0
}

func (c *valueComparer) prefix(v *store.Version) []byte {
	if prefix, ok := c.prefixes[v]; ok {
		return prefix
	}
	return c.value(v)
}

func (c *valueComparer) value(v *store.Version) []byte {
	if c.recent[0].version == v {
		return c.recent[0].value
	}
	c.recent[0], c.recent[1] = c.recent[1], c.recent[0]
	if c.recent[0].version != v {
		c.pacer.spend(v.Size()) // the next comparison notices a cancellation
		value, err := c.store.Value(v)
		c.recent[0] = cachedValue{version: v, value: value}
		c.err = cmp.Or(c.err, err)
	}
	return c.recent[0].value
}
