package mvcc

import (
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/store"
)

// smallResultLen is the number of versions that a range collects before it counts the keys and
// allocates the whole list. A list of a million pointers that grows by appending is copied
// repeatedly. During garbage collection each copy scans every pointer, and cannot be preempted.
var smallResultLen = mark.NewThreshold("mvcc.smallResultLen", 2, 4096)

var (
	markRangeCompacted   = mark.New("a range is refused, as its revision is compacted")
	markRangeAtCompacted = mark.New("a range reads the very revision that was compacted to")
)

// Range executes a range request. Its errors are ErrGRPCCompacted, ErrGRPCFutureRev and, for a sort
// by value, a store.ValueError.
func (rd *Reader) Range(req *pb.RangeRequest) (*RangeResult, error) {
	res, err := rd.selectVersions(req)
	if err == nil {
		err = res.sortByValue()
	}
	if err != nil {
		return nil, err
	}
	return res, nil
}

// RangePart returns the beginning of a range, for a caller that reads a large range in parts. It
// has the errors of Range, and differs from it as follows:
//   - It stops at the request's limit, or before RangeResult.Size would exceed maxBytes. The first
//     key-value always fits.
//   - It does not count. More reports whether another key-value follows.
//   - It ignores the sort options, and returns keys in order.
//
// Its cost is proportional to the result, plus the keys that it skips because they do not exist at
// the requested revision or do not pass the filters.
func (rd *Reader) RangePart(req *pb.RangeRequest, maxBytes int) (*RangeResult, error) {
	rev := max(req.GetRevision(), 0)
	if err := rd.CheckRevision(rev); err != nil {
		return nil, err
	}
	if rev == 0 {
		rev = rd.rev
	}
	res := &RangeResult{Revision: rd.rev, store: rd.store, pacer: rd.pacer}
	res.keysOnly = req.GetKeysOnly()
	s := NewSpan(req.GetKey(), req.GetRangeEnd())
	if s.point {
		rd.collectOne(res, s.start, rev, req)
		return res, nil
	}
	limit := req.GetLimit()
	if limit > 0 {
		capacity := min(limit, int64(rd.live.Len()), int64(smallResultLen.Get()))
		res.versions = make([]*store.Version, 0, capacity)
	}
	rd.scanAt(s, rev, func(v *store.Version) bool {
		if !passesFilters(v, req) {
			return true
		}
		size := res.encodedSize(v)
		n := len(res.versions)
		if n > 0 && res.size+size > maxBytes || limit > 0 && int64(n) >= limit {
			res.More = true
			return false
		}
		res.add(v, size)
		return true
	})
	return res, rd.Err()
}

// ResponseBytes returns an upper bound of the memory that the response to req takes. It reads no
// value. Its errors are ErrGRPCCompacted and ErrGRPCFutureRev.
func (rd *Reader) ResponseBytes(req *pb.RangeRequest) (int64, error) {
	res, err := rd.selectVersions(req)
	if err != nil {
		return 0, err
	}
	return res.messageBytes(), nil
}

// ScanCost estimates the number of keys that Range scans, from the live keys and without visiting
// them. It is 0 for a single key, and for a count at the current revision.
func (rd *Reader) ScanCost(req *pb.RangeRequest) int64 {
	s := NewSpan(req.GetKey(), req.GetRangeEnd())
	if s.point || req.GetCountOnly() && req.GetRevision() <= 0 {
		return 0
	}
	keys := int64(count(rd.live, s))
	switch limit := scanLimit(req); {
	case hasRevisionFilter(req):
	case limit > 0:
		keys = min(keys, limit)
	case wantsLastKeys(req) && req.GetRevision() <= 0 && req.GetLimit() < keys/tailGrowth:
		keys = req.GetLimit() + 1
	}
	return keys
}

// selectVersions is like Range, but reads no value. It leaves a sort by value to sortByValue.
func (rd *Reader) selectVersions(req *pb.RangeRequest) (*RangeResult, error) {
	rev := req.GetRevision()
	switch {
	case rev > rd.rev:
		return nil, rpctypes.ErrGRPCFutureRev
	case rev <= 0:
		rev = rd.rev
	case rev < rd.compacted, rd.skipped(rev):
		markRangeCompacted.Hit()
		return nil, rpctypes.ErrGRPCCompacted
	}
	markRangeAtCompacted.HitIf(rev == rd.compacted)
	if !rd.pacer.spend(visitBytes) {
		return nil, errCanceled
	}
	res := &RangeResult{Revision: rd.rev, store: rd.store, pacer: rd.pacer}
	res.keysOnly = req.GetKeysOnly()
	s := NewSpan(req.GetKey(), req.GetRangeEnd())
	switch {
	case s.point:
		rd.collectOne(res, s.start, rev, req)
		if req.GetCountOnly() {
			res.versions = nil
			return res, nil
		}
	case req.GetCountOnly():
		res.Count = rd.countAt(s, rev)
		return res, rd.Err()
	case wantsLastKeys(req):
		rd.collectLast(res, s, rev, req)
	default:
		rd.collect(res, s, rev, req)
	}
	if req.GetSortTarget() == pb.RangeRequest_VALUE && len(res.versions) > 1 {
		res.unsorted = req
		return res, rd.Err()
	}
	res.sortByField(req)
	res.truncate(req.GetLimit())
	return res, rd.Err()
}

func (rd *Reader) collectOne(res *RangeResult, key []byte, rev int64, req *pb.RangeRequest) {
	v := rd.GetAt(key, rev)
	if v == nil {
		return
	}
	res.Count = 1
	if passesFilters(v, req) {
		res.single[0] = v
		res.versions = res.single[:]
		res.external = v.External()
	}
}

// collect adds the versions that pass req's filters to res, up to scanLimit. It counts all keys.
func (rd *Reader) collect(res *RangeResult, s Span, rev int64, req *pb.RangeRequest) {
	limit := scanLimit(req)
	if limit > 0 && limit <= int64(smallResultLen.Get()) {
		res.versions = make([]*store.Version, 0, limit)
	}
	filtered := hasRevisionFilter(req)
	truncated := false
	rd.scanAt(s, rev, func(v *store.Version) bool {
		if limit > 0 && int64(len(res.versions)) >= limit {
			truncated = true
			return false
		}
		res.Count++
		if filtered && !passesFilters(v, req) {
			return true
		}
		if len(res.versions) == smallResultLen.Get() {
			total := int64(count(rd.live, s))
			if limit > 0 {
				total = min(total, limit)
			}
			collected := res.versions
			total = max(total, int64(len(collected))+1)
			res.versions = make([]*store.Version, len(collected), total)
			copy(res.versions, collected)
		}
		size := 0 // a limit would discard the sum
		if req.GetLimit() <= 0 {
			size = res.encodedSize(v)
		}
		res.add(v, size)
		return true
	})
	if truncated {
		res.Count = rd.countAt(s, rev)
	}
}

// wantsLastKeys reports whether the response needs only the end of the range.
func wantsLastKeys(req *pb.RangeRequest) bool {
	return req.GetSortTarget() == pb.RangeRequest_KEY &&
		req.GetSortOrder() == pb.RangeRequest_DESCEND && req.GetLimit() > 0
}

// tailGrowth is the factor between the tails that collectLast tries. All that fail have a third
// more keys than the longest of them.
const tailGrowth = 4

var markTailTooShort = mark.Rare("the last live keys of a range are too few for a descending read")

// collectLast is collect for a request that wantsLastKeys. It tries ever longer tails of the live
// keys, as some did not exist at rev or fail the filters. One version more than the limit
// determines More.
func (rd *Reader) collectLast(res *RangeResult, s Span, rev int64, req *pb.RangeRequest) {
	keys := int64(count(rd.live, s))
	n := min(req.GetLimit(), keys) + 1
	if rev != rd.rev {
		n = max(n, int64(count(rd.dead, s))) // each tail may visit all of these too
	}
	for ; n <= keys/tailGrowth && rd.Err() == nil; n *= tailGrowth {
		tail := s
		tail.start, _ = rd.NthKey(Live, s.start, int(keys-n))
		rd.collect(res, tail, rev, req)
		if int64(len(res.versions)) > req.GetLimit() {
			res.Count = rd.countAt(s, rev)
			return
		}
		markTailTooShort.Hit()
		res.versions = res.versions[:0]
		res.Count = 0
	}
	rd.collect(res, s, rev, req)
}

// scanLimit returns how many versions in key order suffice for the response, or 0 if all are
// needed. It exceeds the request's limit by one, to determine More.
func scanLimit(req *pb.RangeRequest) int64 {
	n := req.GetLimit()
	if n <= 0 || n == math.MaxInt64 || !inKeyOrder(req) {
		return 0
	}
	return n + 1
}

func hasRevisionFilter(req *pb.RangeRequest) bool {
	return req.GetMinModRevision() != 0 || req.GetMaxModRevision() != 0 ||
		req.GetMinCreateRevision() != 0 || req.GetMaxCreateRevision() != 0
}

func passesFilters(v *store.Version, req *pb.RangeRequest) bool {
	if !hasRevisionFilter(req) {
		return true
	}
	within := func(n, low, high int64) bool {
		return (low == 0 || n >= low) && (high == 0 || n <= high)
	}
	kv := v.Fields()
	return within(kv.Mod, req.GetMinModRevision(), req.GetMaxModRevision()) &&
		within(kv.Create, req.GetMinCreateRevision(), req.GetMaxCreateRevision())
}
