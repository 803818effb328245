package requests

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
)

const invariantRevisions = "revisions only grow"

// CheckRevisions checks that revisions only grow. A request made after another has returned gets no
// older revision, from any member, and a newer one if it wrote. No two writes share a revision. A
// read that may be stale, such as a serializable range or Status, may lag behind earlier responses,
// but still bounds later requests. A process never reports an older revision than before, for any
// request.
//
// It reads only headers, and needs no log. It misses a wrong revision that is in order, which
// CheckWitness detects.
func CheckRevisions(h observed.History) *observed.Violation {
	var withRevision []int
	writes := make(map[int64]int)
	for i := range h {
		revision := headerOf(h[i].Response).GetRevision()
		if h[i].Outcome != observed.Succeeded || revision == 0 {
			continue
		}
		withRevision = append(withRevision, i)
		if !changedKeys(h[i].Response) {
			continue
		}
		if j, taken := writes[revision]; taken {
			return observed.NewViolation(invariantRevisions, []int{j, i}, "ops %d and %d both wrote revision %d", j, i, revision).
				WithSubject(observed.Subject{Revisions: []int64{revision}})
		}
		writes[revision] = i
	}
	rank := func(o *observed.Operation) uint64 { return uint64(headerOf(o.Response).GetRevision()) }
	all := ordering{invariant: invariantRevisions, ops: withRevision, rank: rank,
		exempt: func(o *observed.Operation) bool { return mayBeStale(o.Request) },
		strict: func(o *observed.Operation) bool { return changedKeys(o.Response) }}
	if v := all.check(h); v != nil {
		return v
	}
	for _, ops := range groupByProcess(h, withRevision) {
		if v := (ordering{invariant: invariantRevisions, ops: ops, rank: rank}).check(h); v != nil {
			return v
		}
	}
	return nil
}

// changedKeys reports whether a response shows a change, which has its own revision. A LeaseRevoke
// response does not show whether keys were deleted.
func changedKeys(response proto.Message) bool {
	switch r := response.(type) {
	case *pb.PutResponse:
		return true
	case *pb.DeleteRangeResponse:
		return r.GetDeleted() > 0
	case *pb.TxnResponse:
		for _, op := range r.GetResponses() {
			if op.GetResponsePut() != nil || changedKeys(op.GetResponseDeleteRange()) || changedKeys(op.GetResponseTxn()) {
				return true
			}
		}
	}
	return false
}
