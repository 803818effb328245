package model

import (
	"bytes"
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Range reads keys at the newest revision or an older one. Errors:
// rpctypes.ErrGRPCFutureRev, rpctypes.ErrGRPCCompacted.
func (s *State) Range(r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return s.rangeAt(r, s.revision)
}

// rangeAt is Range with newest as the current revision. Inside a transaction that has written, that
// is the state's revision plus one.
func (s *State) rangeAt(r *pb.RangeRequest, newest int64) (*pb.RangeResponse, error) {
	switch {
	case r.GetRevision() > newest:
		return nil, rpctypes.ErrGRPCFutureRev
	case r.GetRevision() > 0 && s.unreadable(r.GetRevision()):
		return nil, rpctypes.ErrGRPCCompacted
	}
	versions := s.current
	// Revisions of 0 and below mean the newest.
	if r.GetRevision() > 0 && r.GetRevision() != newest {
		versions = s.versionsAt(r.GetRevision())
	}
	versions = within(versions, r.GetKey(), r.GetRangeEnd())

	// The count is of the keys in range: neither the limit nor the filters on
	// revisions make it smaller.
	resp := &pb.RangeResponse{Header: header(newest), Count: int64(len(versions))}
	if r.GetCountOnly() {
		return resp, nil
	}
	versions = sorted(filtered(versions, r), r)
	if limit := r.GetLimit(); limit > 0 && int64(len(versions)) > limit {
		versions = versions[:limit]
		resp.More = true
	}
	for _, v := range versions {
		resp.Kvs = append(resp.Kvs, rangeResult(v, r))
	}
	return resp, nil
}

func filtered(versions []*version, r *pb.RangeRequest) []*version {
	var kept []*version
	for _, v := range versions {
		if between(v.Mod, r.GetMinModRevision(), r.GetMaxModRevision()) &&
			between(v.Create, r.GetMinCreateRevision(), r.GetMaxCreateRevision()) {
			kept = append(kept, v)
		}
	}
	return kept
}

// between reports whether minimum <= n <= maximum. A bound of 0 is ignored.
func between(n, minimum, maximum int64) bool {
	return (minimum == 0 || n >= minimum) && (maximum == 0 || n <= maximum)
}

// sorted sorts versions, which are in key order, as requested. Like etcd, it uses sort.Sort on the
// target alone. That determines the order of ties, which is visible in the response.
func sorted(versions []*version, r *pb.RangeRequest) []*version {
	by := &byTarget{versions: slices.Clone(versions)}
	switch r.GetSortTarget() {
	case pb.RangeRequest_VERSION:
		by.less = func(a, b *version) bool { return a.Count < b.Count }
	case pb.RangeRequest_CREATE:
		by.less = func(a, b *version) bool { return a.Create < b.Create }
	case pb.RangeRequest_MOD:
		by.less = func(a, b *version) bool { return a.Mod < b.Mod }
	case pb.RangeRequest_VALUE:
		by.less = func(a, b *version) bool { return bytes.Compare(a.Value, b.Value) < 0 }
	default:
		by.less = func(a, b *version) bool { return a.key < b.key }
	}
	if r.GetSortOrder() == pb.RangeRequest_DESCEND {
		sort.Sort(sort.Reverse(by))
	} else {
		sort.Sort(by)
	}
	return by.versions
}

type byTarget struct {
	versions []*version
	less     func(a, b *version) bool
}

func (t *byTarget) Len() int           { return len(t.versions) }
func (t *byTarget) Less(i, j int) bool { return t.less(t.versions[i], t.versions[j]) }
func (t *byTarget) Swap(i, j int)      { t.versions[i], t.versions[j] = t.versions[j], t.versions[i] }

// rangeResult returns a version as Range reports it.
func rangeResult(v *version, r *pb.RangeRequest) *mvccpb.KeyValue {
	kv := v.keyValue()
	if r.GetKeysOnly() {
		kv.Value = nil
	}
	return kv
}
