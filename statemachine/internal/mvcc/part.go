package mvcc

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/store"
)

// RangePart answers the beginning of a range, for a caller that reads a large range in parts. It answers as Range does, in the order of keys, with these
// differences. It stops at r's limit (0: none), or before the answer takes more than maxBytes as AppendKVs writes it; one key-value always
// fits. It does not count: More says whether there is another key-value after the last one. It ignores sort options. It costs what the
// part takes, and the keys that it passes over because they do not exist at r's revision or because r's filters leave them out. Errors are
// those of Range.
func (v *View) RangePart(r *pb.RangeRequest, maxBytes int) (*RangeResult, error) {
	rd := &v.Reader
	rev := max(r.GetRevision(), 0)
	if err := rd.CheckRevision(rev); err != nil {
		return nil, err
	}
	if rev == 0 {
		rev = rd.rev
	}
	res := &RangeResult{Revision: rd.rev, store: rd.store, keysOnly: r.GetKeysOnly()}
	s := NewSpan(r.GetKey(), r.GetRangeEnd())
	if s.point {
		rd.rangeOne(res, s.from, rev)
		res.versions = filter(res.versions, r)
		return res, nil
	}
	limit := r.GetLimit()
	if limit > 0 {
		res.versions = make([]*store.Version, 0, min(limit, int64(rd.live.Len()), 4096))
	}
	rd.visit(s, rev, func(ver *store.Version) bool {
		if !passesFilters(ver, r) {
			return true
		}
		size := res.encodedSize(ver)
		if n := len(res.versions); n > 0 && res.size+size > maxBytes || limit > 0 && int64(n) >= limit {
			res.More = true
			return false
		}
		res.versions = append(res.versions, ver)
		res.note(ver, size)
		return true
	})
	return res, nil
}

// Take moves the first key-values of an answer to an answer of their own: limit of them at most (0: any number), and no more than fit into
// maxBytes as AppendKVs writes them, but at least one if there is one. r forgets them: a reader that takes one part after another keeps
// only what is left.
func (r *RangeResult) Take(limit int64, maxBytes int) *RangeResult {
	n, size := 0, 0
	for n < len(r.versions) && (limit <= 0 || int64(n) < limit) {
		more := r.encodedSize(r.versions[n])
		if n > 0 && size+more > maxBytes {
			break
		}
		size += more
		n++
	}
	r.size = 0
	part := &RangeResult{Revision: r.Revision, store: r.store, size: size, outside: r.outside, keysOnly: r.keysOnly, hasLease: r.hasLease}
	part.versions = append(make([]*store.Version, 0, n), r.versions[:n]...)
	clear(r.versions[:n])
	r.versions = r.versions[n:]
	if r.bodies != nil {
		bodies := *r.bodies
		part.bodies = new(append(make([][]byte, 0, n), bodies[:n]...))
		clear(bodies[:n])
		r.bodies = new(bodies[n:])
	}
	return part
}
