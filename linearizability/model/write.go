package model

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Put writes a key at the next revision. Errors, in order: rpctypes.ErrGRPCLeaseNotFound,
// rpctypes.ErrGRPCKeyNotFound for ignore_value or ignore_lease on a missing key,
// rpctypes.ErrGRPCNoSpace.
func (s *State) Put(r *pb.PutRequest) (*pb.PutResponse, error) {
	if err := s.checkPut(r); err != nil {
		return nil, err
	}
	if err := s.chargeReserves([]*pb.PutRequest{r}, 0); err != nil {
		return nil, err
	}
	w := s.begin()
	defer w.end()
	return w.put(r), nil
}

// DeleteRange deletes keys at the next revision. If none match, the revision is unchanged. It never
// fails.
func (s *State) DeleteRange(r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	w := s.begin()
	defer w.end()
	return w.deleteRange(r), nil
}

// Compact refuses reads below a revision from now on. Errors:
// rpctypes.ErrGRPCCompacted at or below the last compaction,
// rpctypes.ErrGRPCFutureRev above the newest revision.
func (s *State) Compact(r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	switch {
	case r.GetRevision() <= s.compacted:
		return nil, rpctypes.ErrGRPCCompacted
	case r.GetRevision() > s.revision:
		return nil, rpctypes.ErrGRPCFutureRev
	}
	s.compacted = r.GetRevision()
	s.compactions = append(s.compactions, s.compacted)
	s.refundReserves(s.compacted)
	return &pb.CompactionResponse{Header: header(s.revision)}, nil
}

// checkPut returns the error for a put in the current state, if any.
func (s *State) checkPut(r *pb.PutRequest) error {
	if _, found := s.leases[r.GetLease()]; r.GetLease() != 0 && !found {
		return rpctypes.ErrGRPCLeaseNotFound
	}
	if (r.GetIgnoreValue() || r.GetIgnoreLease()) && s.find(r.GetKey()) == nil {
		return rpctypes.ErrGRPCKeyNotFound
	}
	return nil
}

// writeTxn groups writes that share the next revision. The state's revision advances at the end, if
// anything was written.
type writeTxn struct {
	s     *State
	wrote bool
}

func (s *State) begin() *writeTxn { return &writeTxn{s: s} }

func (w *writeTxn) end() {
	if w.wrote {
		w.s.revision++
	}
}

// revision returns the latest revision, as seen inside the transaction.
func (w *writeTxn) revision() int64 {
	if w.wrote {
		return w.s.revision + 1
	}
	return w.s.revision
}

func (w *writeTxn) write(v *version) {
	w.wrote = true
	v.Mod = w.revision()
	w.s.write(v)
}

// put executes a put that passed checkPut. The transaction may have deleted the key whose value the
// put keeps, as an open-ended delete escapes the duplicate check. Then nothing is kept.
func (w *writeTxn) put(r *pb.PutRequest) *pb.PutResponse {
	resp := &pb.PutResponse{}
	old := w.s.find(r.GetKey())
	if old != nil && r.GetPrevKv() {
		resp.PrevKv = old.keyValue()
	}
	w.write(nextVersion(r, old, w.s.revision+1))
	resp.Header = header(w.revision())
	return resp
}

// nextVersion returns the version that a put creates at a revision. old is the previous one, or
// nil.
func nextVersion(r *pb.PutRequest, old *version, revision int64) *version {
	var before *Content
	if old != nil {
		before = &old.Content
	}
	return &version{key: string(r.GetKey()), Content: AfterPut(r, before, revision)}
}

func (w *writeTxn) deleteRange(r *pb.DeleteRangeRequest) *pb.DeleteRangeResponse {
	resp := &pb.DeleteRangeResponse{}
	for _, old := range within(w.s.current, r.GetKey(), r.GetRangeEnd()) {
		if r.GetPrevKv() {
			resp.PrevKvs = append(resp.PrevKvs, old.keyValue())
		}
		w.write(&version{key: old.key})
		resp.Deleted++
	}
	resp.Header = header(w.revision())
	return resp
}
