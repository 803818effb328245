// Package model is a naive model of etcd v3.7's replicated state, written for clarity alone. The
// real state machine and all recorded responses are checked against it, so it shares no code or
// design with them. It uses a sorted slice, a list of all versions ever written, and full scans.
//
// It responds like a member's apply. Headers carry only the revision, and that of a nested
// transaction is empty. Errors are rpctypes.ErrGRPC* values. Every response is a function of the
// requests applied so far. It omits the steps before a request reaches the log: stateless
// validation (empty keys, duplicate keys in a transaction), choosing a lease id, raising a TTL to
// the minimum, expiry and quota. It models alarms, but not when members raise them.
//
// From detcd it imports only the inspectpb messages.
//
// A State is not safe for concurrent use.
package model

import (
	"errors"
	"maps"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// ErrNotModelled is returned for a request that is not about keys, compaction, leases, alarms or
// users. The state is unchanged.
var ErrNotModelled = errors.New("model: request is not modelled")

const (
	// initialRevision is the revision of an empty store.
	initialRevision = 1
	// neverCompacted is the compact revision before the first compaction. It
	// lies below 0, so that a compaction to revision 0 is accepted once.
	neverCompacted = -1
)

// version is one immutable version of a key.
type version struct {
	key string
	Content
}

// State is the replicated state after some prefix of the log.
type State struct {
	revision  int64
	compacted int64
	// compactions are the revisions of all compactions, in order. It is only appended to.
	compactions []int64
	// gaps are the skipped revisions. It is only appended to.
	gaps []gap
	// current holds the live keys in key order, including a running transaction's writes.
	current []*version
	// history holds every version and deletion, oldest first. It is append-only: compaction rejects
	// reads but removes nothing.
	history  []*version
	leases   map[int64]int64 // id to TTL in seconds
	alarms   []*pb.AlarmMember
	reserves []reserve // of NOSPACE alarms
	auth     authStore
}

// New returns the state of an empty store, at revision 1.
func New() *State {
	return &State{revision: initialRevision, compacted: neverCompacted, leases: map[int64]int64{}, auth: authStore{revision: 1}}
}

// Clone returns an independent copy. Its cost depends on the live keys, not on the history.
func (s *State) Clone() *State {
	return &State{
		revision:    s.revision,
		compacted:   s.compacted,
		compactions: slices.Clip(s.compactions),
		gaps:        slices.Clip(s.gaps),
		current:     slices.Clone(s.current),
		history:     slices.Clip(s.history),
		leases:      maps.Clone(s.leases),
		alarms:      s.alarms,
		reserves:    s.reserves,
		auth:        s.auth,
	}
}

// Revision is the revision of the last write.
func (s *State) Revision() int64 { return s.revision }

// SkipTo advances the revision, if that is newer, to account for writes that the model does not
// see. Keys that those writes do not touch stay correct.
func (s *State) SkipTo(revision int64) { s.revision = max(s.revision, revision) }

// gap is the revisions between two others.
type gap struct{ after, before int64 }

// AddGap advances to a revision, as a restored cluster does. Reads of those in between are refused.
func (s *State) AddGap(revision int64) {
	s.gaps = append(s.gaps, gap{s.revision, revision})
	s.revision = revision
}

// unreadable reports whether a revision is compacted or skipped.
func (s *State) unreadable(revision int64) bool {
	return revision < s.compacted || slices.ContainsFunc(s.gaps, func(g gap) bool {
		return g.after < revision && revision < g.before
	})
}

// CompactRevision is the revision of the last compaction, or -1 before the
// first: reads below it are refused.
func (s *State) CompactRevision() int64 { return s.compacted }

// Apply applies a logged request, and returns either its response or an error. If several fields
// are set, etcd's precedence applies. A request outside the model returns ErrNotModelled.
func (s *State) Apply(r *pb.InternalRaftRequest) (proto.Message, error) {
	return s.ApplyFor(CallerOf(r), r)
}

// ApplyFor is Apply for caller c, ignoring the caller in the request's header.
func (s *State) ApplyFor(c Caller, r *pb.InternalRaftRequest) (proto.Message, error) {
	if err := s.checkAlarms(r); err != nil {
		return nil, err
	}
	if err := s.Authorize(c, r); err != nil {
		return nil, err
	}
	return s.Read(r)
}

// Read executes a request without checking alarms or permissions. Reads bypass the log, so no alarm
// rejects them.
func (s *State) Read(r *pb.InternalRaftRequest) (proto.Message, error) {
	switch {
	case r.GetRange() != nil:
		return toMessage(s.Range(r.GetRange()))
	case r.GetPut() != nil:
		return toMessage(s.Put(r.GetPut()))
	case r.GetDeleteRange() != nil:
		return toMessage(s.DeleteRange(r.GetDeleteRange()))
	case r.GetTxn() != nil:
		return toMessage(s.Txn(r.GetTxn()))
	case r.GetCompaction() != nil:
		return toMessage(s.Compact(r.GetCompaction()))
	case r.GetLeaseGrant() != nil:
		return toMessage(s.LeaseGrant(r.GetLeaseGrant()))
	case r.GetLeaseRevoke() != nil:
		return toMessage(s.LeaseRevoke(r.GetLeaseRevoke()))
	case r.GetLeaseCheckpoint() != nil:
		return toMessage(s.LeaseCheckpoint(r.GetLeaseCheckpoint()))
	case r.GetAlarm() != nil:
		return toMessage(s.Alarm(r.GetAlarm()))
	}
	return s.applyAuth(r)
}

// toMessage converts a typed response, so that an error comes with a nil interface.
func toMessage[M proto.Message](m M, err error) (proto.Message, error) {
	if err != nil {
		return nil, err
	}
	return m, nil
}

// versionsAt returns the live keys at a revision, in key order.
func (s *State) versionsAt(revision int64) []*version {
	live := map[string]*version{}
	for _, v := range s.history {
		if v.Mod > revision {
			break
		}
		if v.Count == 0 {
			delete(live, v.key)
		} else {
			live[v.key] = v
		}
	}
	return slices.SortedFunc(maps.Values(live), compareKeys)
}

// find returns the live version of a key, or nil.
func (s *State) find(key []byte) *version {
	if i, found := s.position(string(key)); found {
		return s.current[i]
	}
	return nil
}

// write makes v the newest version of its key.
func (s *State) write(v *version) {
	s.history = append(s.history, v)
	i, found := s.position(v.key)
	switch {
	case v.Count == 0:
		s.current = slices.Delete(s.current, i, i+1)
	case found:
		s.current[i] = v
	default:
		s.current = slices.Insert(s.current, i, v)
	}
}

func (s *State) position(key string) (int, bool) {
	return slices.BinarySearchFunc(s.current, key, func(v *version, key string) int {
		return strings.Compare(v.key, key)
	})
}

func compareKeys(a, b *version) int { return strings.Compare(a.key, b.key) }

// within returns the versions in the range [key, end). As in etcd, an empty end means one key, and
// "\x00" means no upper bound.
func within(versions []*version, key, end []byte) []*version {
	var in []*version
	for _, v := range versions {
		if inRange(v.key, key, end) {
			in = append(in, v)
		}
	}
	return in
}

func inRange(k string, key, end []byte) bool {
	switch {
	case len(end) == 0:
		return k == string(key)
	case len(end) == 1 && end[0] == 0:
		return k >= string(key)
	default:
		return k >= string(key) && k < string(end)
	}
}

// keyValue returns v as a KeyValue, which shares the immutable value.
func (v *version) keyValue() *mvccpb.KeyValue {
	return &mvccpb.KeyValue{
		Key:            []byte(v.key),
		Value:          slices.Clip(v.Value),
		CreateRevision: v.Create,
		ModRevision:    v.Mod,
		Version:        v.Count,
		Lease:          v.Lease,
	}
}

func header(revision int64) *pb.ResponseHeader { return &pb.ResponseHeader{Revision: revision} }
