package search

import (
	"bytes"
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func (e *execution) read(r *pb.RangeRequest, resp *pb.RangeResponse) *mismatch {
	if m := e.matchKeys(resp.GetKvs(), r.GetKeysOnly()); m != nil {
		return m
	}
	found := slices.Collect(e.now.within(r.GetKey(), r.GetRangeEnd()))
	if listsAll(r, resp) {
		if m := e.matchAbsent(found, resp.GetKvs()); m != nil {
			return m
		}
	}
	if resp.GetCount() != int64(len(found)) { // neither a limit nor a filter lowers the count
		return e.wrongCount(r.GetKey(), r.GetRangeEnd(), found, resp.GetCount())
	}
	if !e.selects(found, r, resp) {
		return e.wrongSelection(r.GetKey(), r.GetRangeEnd())
	}
	return nil
}

// listsAll reports whether a key that a response omits does not exist.
func listsAll(r *pb.RangeRequest, resp *pb.RangeResponse) bool {
	return !resp.GetMore() && !r.GetCountOnly() &&
		r.GetMinModRevision()|r.GetMaxModRevision() == 0 &&
		r.GetMinCreateRevision()|r.GetMaxCreateRevision() == 0
}

// selects reports whether a response has the right ones of the found keys, in the right order. The
// API leaves the order of ties open.
func (e *execution) selects(found []*version, r *pb.RangeRequest, resp *pb.RangeResponse) bool {
	kvs := resp.GetKvs()
	if r.GetCountOnly() {
		return len(kvs) == 0
	}
	found = slices.DeleteFunc(found, func(v *version) bool {
		return !between(v.Mod, r.GetMinModRevision(), r.GetMaxModRevision()) ||
			!between(v.Create, r.GetMinCreateRevision(), r.GetMaxCreateRevision())
	})
	limited := r.GetLimit() > 0 && r.GetLimit() < int64(len(found))
	length := len(found)
	if limited {
		length = int(r.GetLimit())
	}
	if len(kvs) != length || resp.GetMore() != limited {
		return false
	}
	order := sortOrder(r)
	sorted := slices.SortedStableFunc(slices.Values(found), order)
	if slices.EqualFunc(sorted[:length], kvs, func(v *version, kv *mvccpb.KeyValue) bool {
		return bytes.Equal(v.key, kv.GetKey())
	}) {
		return true
	}
	// Without a sort order, etcd sorts only the first keys, one more than the limit.
	if limited && r.GetSortOrder() == pb.RangeRequest_NONE &&
		isFirstOf(found[:length+1], kvs, order) {
		return true
	}
	return isFirstOf(found, kvs, order)
}

// isFirstOf reports whether kvs are the first of these versions, in some order of the ties.
func isFirstOf(versions []*version, kvs []*mvccpb.KeyValue, order func(a, b *version) int) bool {
	unlisted := make(map[string]*version, len(versions))
	for _, v := range versions {
		unlisted[string(v.key)] = v
	}
	sorted := slices.SortedFunc(slices.Values(versions), order)
	for i, kv := range kvs {
		v := unlisted[string(kv.GetKey())]
		if v == nil || order(v, sorted[i]) != 0 {
			return false
		}
		delete(unlisted, string(kv.GetKey()))
	}
	return true
}

// between reports whether n is within the bounds that are not 0.
func between(n, least, most int64) bool {
	return (least == 0 || n >= least) && (most == 0 || n <= most)
}

func sortOrder(r *pb.RangeRequest) func(a, b *version) int {
	return func(a, b *version) int {
		if r.GetSortOrder() == pb.RangeRequest_DESCEND {
			a, b = b, a
		}
		switch r.GetSortTarget() {
		case pb.RangeRequest_VERSION:
			return cmp.Compare(a.Count, b.Count)
		case pb.RangeRequest_CREATE:
			return cmp.Compare(a.Create, b.Create)
		case pb.RangeRequest_MOD:
			return cmp.Compare(a.Mod, b.Mod)
		case pb.RangeRequest_VALUE:
			return bytes.Compare(a.Value, b.Value)
		}
		return bytes.Compare(a.key, b.key)
	}
}
