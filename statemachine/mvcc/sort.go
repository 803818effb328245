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

// maxSelected is the largest limit for which a sort first tries selectFirst.
const maxSelected = 1024

// sortByField sorts the versions, which are in key order, as far as req requires. It does nothing
// for a sort by value, and for an unknown target, which request validation refuses.
func (r *RangeResult) sortByField(req *pb.RangeRequest) {
	if len(r.versions) < 2 || inKeyOrder(req) {
		return
	}
	var number func(*store.Version) int64
	switch req.GetSortTarget() {
	case pb.RangeRequest_KEY:
		slices.Reverse(r.versions)
		return
	case pb.RangeRequest_VERSION:
		number = func(v *store.Version) int64 { return v.Fields().Number }
	case pb.RangeRequest_CREATE:
		number = func(v *store.Version) int64 { return v.Fields().Create }
	case pb.RangeRequest_MOD:
		number = (*store.Version).Main
	default:
		return
	}
	// Decoding a version in each comparison would cost a cache miss each time.
	numbers := make([]int64, len(r.versions))
	r.pacer.hold((cap(r.versions) + len(numbers)) * pointerBytes)
	for i, v := range r.versions {
		if !r.pacer.spend(visitBytes) {
			return
		}
		r.prefetch(i)
		numbers[i] = number(v)
	}
	sortVersions(req, r.versions, &numberSorter{r.versions, numbers, r.pacer})
}

// sortVersions sorts versions as far as req's limit requires; those beyond it are then arbitrary.
// by compares and swaps them. Like etcd, it uses sort.Sort and compares only the sort target, so
// that ties come out in the same order as in etcd.
func sortVersions(req *pb.RangeRequest, versions []*store.Version, by sort.Interface) {
	if req.GetSortOrder() == pb.RangeRequest_DESCEND {
		by = sort.Reverse(by)
	}
	if limit := req.GetLimit(); limit > 0 && limit <= maxSelected && limit < int64(len(versions)) {
		if indexes, ok := selectFirst(by, int(limit)); ok {
			first := make([]*store.Version, len(indexes))
			for i, index := range indexes {
				first[i] = versions[index]
			}
			copy(versions, first)
			return
		}
	}
	sort.Sort(by)
}

// inKeyOrder reports whether req needs no sort. A sort target without an order is ascending.
func inKeyOrder(req *pb.RangeRequest) bool {
	return req.GetSortTarget() == pb.RangeRequest_KEY && req.GetSortOrder() != pb.RangeRequest_DESCEND
}

// selectFirst returns the indexes of the n elements that sort first, in order, and usually compares
// each of the others once. data must have more than n. It returns false if any of the n ties with
// another element; only the sort can then choose between them.
func selectFirst(data sort.Interface, n int) (indexes []int, ok bool) {
	best := make([]int, 0, n+1) // the extra one reveals a tie at the limit
	// Keys are often nearly in order already. From the wrong end, each would displace another.
	last := data.Len() - 1
	backwards := data.Less(last-last/4, last/4)
	for i := range data.Len() {
		if backwards {
			i = last - i
		}
		if len(best) > n {
			if !data.Less(i, best[n]) {
				continue
			}
			best = best[:n]
		}
		at := sort.Search(len(best), func(j int) bool { return data.Less(i, best[j]) })
		best = slices.Insert(best, at, i)
	}
	for i := range n {
		if !data.Less(best[i], best[i+1]) {
			return nil, false
		}
	}
	return best[:n], true
}

// numberSorter sorts versions by a number for each.
type numberSorter struct {
	vs      []*store.Version
	numbers []int64
	pacer   *Pacer
}

func (s *numberSorter) Len() int { return len(s.vs) }

func (s *numberSorter) Swap(i, j int) {
	s.vs[i], s.vs[j] = s.vs[j], s.vs[i]
	s.numbers[i], s.numbers[j] = s.numbers[j], s.numbers[i]
}

// Less is like versionSorter.Less.
func (s *numberSorter) Less(i, j int) bool {
	return s.pacer.spend(visitBytes) && s.numbers[i] < s.numbers[j]
}

type versionSorter struct {
	vs    []*store.Version
	less  func(a, b *store.Version) bool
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
	sortVersions(r.unsorted, sorted, &versionSorter{sorted, c.less, r.pacer})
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
