package statemachine

import (
	"cmp"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// errUnknownRequest is the result of a request that this build does not recognize.
var errUnknownRequest = status.Error(codes.Unimplemented, "etcdserver: unknown request")

// ApplyNothing applies an empty entry, such as Raft appends at the start of a term.
func (m *Machine) ApplyNothing(index, term uint64) { m.advance(index, term) }

var markFormatMismatch = mark.Staged(
	"a proposal has no effect: its format version is too new, or its upgrade is a repeat")

// Apply applies a committed proposal: its requests in order, or its single change, such as a
// membership change or a format upgrade. It returns one result per request, or one for the change.
// Without wantResults, requests have no results, but the same effects.
//
// fresh is false, and the proposal has no effect, if it is a duplicate, comes from an old
// incarnation or a non-member, or the cluster's format version does not allow it.
func (m *Machine) Apply(index, term uint64, e *logentry.Proposal, wantResults bool) (results []Result, fresh bool) {
	return m.applyProposal(math.MaxInt64, index, term, e, wantResults)
}

// applyProposal is like Apply, but skips the remaining requests once maxRevision is reached.
func (m *Machine) applyProposal(maxRevision int64, index, term uint64, e *logentry.Proposal, wantResults bool) (results []Result, fresh bool) {
	m.advance(index, term)
	m.valueErr = nil
	m.conflicts = nil
	m.maxRevision = maxRevision
	m.unixMs = e.UnixMs
	if !m.formatAllows(e) {
		markFormatMismatch.Hit()
		return nil, false
	}
	if !m.admit(e) {
		return nil, false
	}
	if e.Note != nil {
		m.applyBackupNote(e.Note, e.UnixMs)
		return []Result{{Response: &pb.EmptyResponse{}}}, true
	}
	m.recordWritten(e.UnixMs)
	switch {
	case e.Raise != 0:
		m.setFormat(e.Raise)
		return []Result{{Response: &pb.EmptyResponse{}}}, true
	case e.Change != nil:
		if err := m.access(logentry.NewCallerCursor(e).Next()).Admin(); err != nil {
			return []Result{{Err: err}}, true
		}
		return []Result{m.applyMemberChange(e.Change)}, true
	}
	if e.Gap != (logentry.Gap{}) {
		m.applyGap(e.Gap)
	}
	if wantResults {
		results = make([]Result, len(e.Requests))
	}
	callers := logentry.NewCallerCursor(e)
	for i, r := range e.Requests {
		if m.Revision() >= maxRevision {
			markWithinEntry.Hit()
			break
		}
		if callers.AtRunStart() {
			m.setAuthor(e, callers)
		}
		caller := callers.Next()
		resp, err := m.apply(r, logentry.LocalReadSet(e, r), caller, wantResults)
		if err == ErrDeferred {
			m.conflicts = append(m.conflicts, i)
		}
		if wantResults && err != nil {
			results[i].Err = err
		} else if wantResults {
			results[i] = Result{Response: resp, Unread: m.takeUnread()}
		}
	}
	return results, true
}

// Deferred returns the indexes of the last proposal's requests that were aborted with ErrDeferred.
func (m *Machine) Deferred() []int { return m.conflicts }

// Undecided returns the ValueError of an unreadable value that the last proposal needed for a
// request without a read set, or nil. That request's effect is unknown, so the machine is unusable.
// ReadAhead detects this in advance.
func (m *Machine) Undecided() error { return m.valueErr }

var markDeniedAtApply = mark.Rare("a request is denied permission at apply time")

// access returns a caller's permissions in the current state.
func (m *Machine) access(caller logentry.Caller) Access {
	return newAccess(&m.head, &m.tables, m.merged, caller)
}

// apply applies one request. Without wantResponse it may return nil.
func (m *Machine) apply(
	r *pb.InternalRaftRequest, localReadSet *logentry.ReadSet, caller logentry.Caller,
	wantResponse bool,
) (proto.Message, error) {
	if r == nil {
		return nil, errUnknownRequest
	}
	if m.alarms.Len() > 0 {
		if err := m.checkAlarms(r); err != nil {
			return nil, err
		}
	}
	if m.auth.enabled {
		if err := m.access(caller).Request(r); err != nil {
			markDeniedAtApply.Hit()
			return nil, err
		}
	}
	switch {
	case m.following.Phase.Follows() && logentry.BelongsToSource(r):
		return nil, m.following.RefusesWrites()
	case r.Put != nil && !r.Put.IgnoreValue:
		return m.applyPut(&evaluator{Reader: m.keys.Reader()}, r.Put, wantResponse)
	case r.Put != nil, r.Txn != nil:
		return m.applyDependent(r, localReadSet, wantResponse)
	case r.DeleteRange != nil:
		resp := m.execDeleteRange(r.DeleteRange, wantResponse)
		m.commit()
		return resp, nil
	case r.Range != nil:
		if !wantResponse {
			return nil, nil
		}
		rd := m.keys.Reader()
		resp, pending, err := rd.DeferRange(r.Range)
		if err != nil {
			return nil, err
		}
		m.loadOrDefer(pending)
		return resp, nil
	case r.Compaction != nil:
		return m.compact(r.Compaction)
	}
	return m.applyOther(r)
}

// applyDependent applies a request whose effect may depend on values. localReadSet is the result of
// ReadAhead, or nil.
func (m *Machine) applyDependent(
	r *pb.InternalRaftRequest, localReadSet *logentry.ReadSet, wantResponse bool,
) (resp proto.Message, err error) {
	eval := evaluator{Reader: m.keys.Reader(), copies: &m.copies}
	eval.readSet, err = logentry.DecodeReadSet(r)
	if err != nil {
		return nil, errUnknownRequest
	}
	eval.readSet = cmp.Or(localReadSet, eval.readSet)
	if r.Put != nil {
		resp, err = m.applyPut(&eval, r.Put, wantResponse)
	} else {
		resp, err = m.txn(eval, r.Txn, wantResponse)
	}
	if _, unreadable := err.(*store.ValueError); unreadable {
		m.valueErr = err
	} else if err == ErrDeferred {
		m.markHotKeys(r, eval.readSet)
	}
	return resp, err
}

func (m *Machine) applyPut(eval *evaluator, r *pb.PutRequest, wantResponse bool) (*pb.PutResponse, error) {
	if err := m.checkPut(eval, r); err != nil {
		return nil, err
	}
	if err := m.chargePut(r); err != nil {
		return nil, err
	}
	resp := m.execPut(eval, r, wantResponse)
	m.commit()
	return resp, nil
}

// applyOther applies a request that is not about keys.
func (m *Machine) applyOther(r *pb.InternalRaftRequest) (proto.Message, error) {
	switch {
	case r.LeaseGrant != nil:
		return m.leaseGrant(r.LeaseGrant)
	case r.LeaseRevoke != nil:
		return m.leaseRevoke(r.LeaseRevoke)
	case r.LeaseCheckpoint != nil:
		return m.leaseCheckpoint(r.LeaseCheckpoint), nil
	case r.Alarm != nil:
		return m.applyAlarm(r.Alarm), nil
	case r.ClusterVersionSet != nil:
		m.clusterVersion = r.ClusterVersionSet.GetVer()
		return &pb.EmptyResponse{}, nil
	case r.ClusterMemberAttrSet != nil:
		m.publishMember(r.ClusterMemberAttrSet)
		return &pb.EmptyResponse{}, nil
	case r.DowngradeInfoSet != nil:
		return m.setDowngrade(r.DowngradeInfoSet)
	case r.DowngradeVersionTest != nil:
		return &pb.EmptyResponse{}, nil
	}
	if f := logentry.FollowOf(r); f != nil && m.format >= format.Shadows {
		return &pb.EmptyResponse{}, m.applyFollow(f)
	}
	return m.applyAuth(r)
}

// header returns a response header with the open transaction's revision.
func (m *Machine) header() *pb.ResponseHeader {
	return &pb.ResponseHeader{Revision: m.keys.TxnRevision()}
}

var (
	markPutLeaseGone = mark.New(
		"a put is rejected at apply time, as its lease no longer exists")
	markIgnoreOnMissingKey = mark.New("a put with ignore_value or ignore_lease finds no key")
)

// checkPut checks that a put's lease exists and, with ignore_value or ignore_lease, its key.
func (m *Machine) checkPut(eval *evaluator, r *pb.PutRequest) error {
	if err := m.checkLease(r.GetLease()); err != nil {
		markPutLeaseGone.Hit()
		return err
	}
	if !r.GetIgnoreValue() && !r.GetIgnoreLease() {
		return nil
	}
	old := eval.Get(r.GetKey())
	if old == nil {
		markIgnoreOnMissingKey.Hit()
		return rpctypes.ErrGRPCKeyNotFound
	}
	if r.GetIgnoreValue() {
		_, err := eval.value(old)
		return err
	}
	return nil
}

var markIgnoreOnDeletedKey = mark.Staged(
	"a put with ignore_value or ignore_lease finds its key deleted by its own transaction")

// execPut executes a put that passed checkPut. The same transaction may have deleted the key since,
// by a range that CheckTxn does not see as overlapping. With ignore_value or ignore_lease, etcd
// then panics; here the kept value or lease is empty.
func (m *Machine) execPut(eval *evaluator, r *pb.PutRequest, wantResponse bool) *pb.PutResponse {
	value, lease := r.GetValue(), r.GetLease()
	if r.GetIgnoreValue() || r.GetIgnoreLease() {
		if old := m.keys.Current(r.GetKey()); old != nil {
			if r.GetIgnoreValue() {
				var err error // checkPut read the value, so only a disk can fail now
				value, err = eval.value(old)
				m.valueErr = cmp.Or(m.valueErr, err)
			}
			if r.GetIgnoreLease() {
				lease = old.Fields().Lease
			}
		} else {
			markIgnoreOnDeletedKey.Hit()
		}
	}
	old := m.put(r.GetKey(), value, lease)
	if !wantResponse {
		return nil
	}
	resp := &pb.PutResponse{Header: m.header()}
	if r.GetPrevKv() && old != nil {
		m.loadOrDefer(m.keys.DeferPrevKV(resp, old))
	}
	return resp
}

func (m *Machine) execDeleteRange(r *pb.DeleteRangeRequest, wantResponse bool) *pb.DeleteRangeResponse {
	var deleted []*store.Version
	s := mvcc.NewSpan(r.GetKey(), r.GetRangeEnd())
	n := m.keys.DeleteRange(s, func(old *store.Version) {
		m.afterDelete(old)
		if wantResponse && r.GetPrevKv() {
			deleted = append(deleted, old)
		}
	})
	if !wantResponse {
		return nil
	}
	resp := &pb.DeleteRangeResponse{Deleted: n}
	if len(deleted) > 0 {
		m.loadOrDefer(m.keys.DeferPrevKVs(resp, deleted))
	}
	resp.Header = m.header()
	return resp
}

var markWithinEntry = mark.Rare("replay to a revision stops in the middle of an entry")

// ApplyUntil is like Apply, but skips the remaining requests once the state reaches revision. It
// requires Revision() <= revision.
func (m *Machine) ApplyUntil(revision int64, index, term uint64, e *logentry.Proposal) {
	m.applyProposal(revision, index, term, e, false)
}

// setAuthor sets the author of the writes of the proposal's next request.
func (m *Machine) setAuthor(e *logentry.Proposal, callers *logentry.CallerCursor) {
	if e.UnixMs == 0 || m.format < format.Authors {
		m.keys.SetAuthor(nil)
		return
	}
	a := store.Author{UnixMs: e.UnixMs}
	a.User, a.Address = callers.Peek()
	m.keys.SetAuthor(&a)
}
