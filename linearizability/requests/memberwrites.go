package requests

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
)

// MemberClient is the client id of operations that WithMemberWrites adds.
const MemberClient = -1

// WithMemberWrites returns h plus one operation for each logged write that a member made itself,
// for a lease expiry or a lock or election call. The search needs them to explain the changes to
// keys. Their responses come from t. Each has its log position. It begins once all earlier writes
// were called, and returns when the first member applied it.
//
// A write that may be a client's request of unknown outcome is not added, unless it is a lease
// revocation or a compaction marked as a member's own.
//
// The result is only for CheckPorcupine: CheckWitness would check the log against itself.
func WithMemberWrites(
	t *observed.CommittedLog, h observed.History,
) observed.History {
	writes := clientWrites{claimed: make(map[logPosition]int), unknown: make(map[string]bool)}
	for i := range h {
		switch o := &h[i]; {
		case !mayWrite(o.Request):
		case o.Outcome == observed.Unknown:
			writes.unknown[requestKey(wrapRequest(o.Request))] = true
		case o.Index > 0:
			writes.claimed[logPosition{o.Index, o.Position}] = i
		}
	}
	all := append(observed.History(nil), h...)
	lastCall := uint64(0)
	for pos, a := range t.Log() {
		if i, claimed := writes.claimed[logPosition{a.Index, a.Position}]; claimed {
			lastCall = max(lastCall, h[i].Call)
		} else if t.Response(pos) != nil && writes.isMemberWrite(a.Request) {
			applied := t.AppliedAt(pos).Stamp
			all = append(all, observed.Operation{Client: MemberClient, Call: min(lastCall, applied), Return: applied,
				Request: unwrapRequest(a.Request), Outcome: observed.Succeeded, Response: t.Response(pos), Index: a.Index, Position: a.Position})
		}
	}
	return all
}

// clientWrites indexes the clients' writes.
type clientWrites struct {
	claimed map[logPosition]int // the operation that reported each position
	unknown map[string]bool     // writes of unknown outcome, by requestKey
}

// isMemberWrite reports whether a member made an unclaimed request.
func (w *clientWrites) isMemberWrite(r *pb.InternalRaftRequest) bool {
	switch {
	case unwrapRequest(r) == nil, r.GetLeaseGrant() != nil:
		return false
	case r.GetLeaseRevoke() != nil, r.GetCompaction() != nil && model.IsInternal(r):
		return true
	}
	return !w.unknown[requestKey(r)]
}
