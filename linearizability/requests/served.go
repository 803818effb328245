package requests

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/model"
)

// Nobody is the client of operations that WithServed adds.
const Nobody = -1

// WithServed returns a history with the writes of the log that no client made: members end leases, and carry out lock and election calls. They
// stand behind the clients' operations, one operation each. A search that sees keys come and go needs to know of them. Their answers are those of
// the truth: without them the search would have to try all that each may have done, and come to no end. They have their places in the log, and the time in
// which they happened: after all that stands before them had been called, and by the time that the first member had applied them.
//
// A write that may be one of a client's, which does not know what became of it, is not added, unless it ends a lease, or is a compaction that a member has
// signed.
//
// The result is for CheckPorcupine only. CheckWitness would take the log's word for what it is to judge. Settle may come before it or after.
// The group of an operation that is added is that of its keys, as for any operation; a lock's keys must be in the group of the transactions that are
// fenced with them.
func WithServed(t *linearizability.Truth, h linearizability.History) linearizability.History {
	s := clientWrites{claimed: make(map[logPosition]int), unknown: make(map[string]bool)}
	for i := range h {
		switch o := &h[i]; {
		case !mayWrite(o.Request):
		case o.Outcome == linearizability.Unknown:
			s.unknown[requestKey(wrapRequest(o.Request))] = true
		case o.Index > 0:
			s.claimed[logPosition{o.Index, o.Position}] = i
		}
	}
	all := append(linearizability.History(nil), h...)
	lastCall := uint64(0)
	for at, a := range t.Log() {
		if i, claimed := s.claimed[logPosition{a.Index, a.Position}]; claimed {
			lastCall = max(lastCall, h[i].Call)
		} else if t.Answer(at) != nil && s.isMemberWrite(a.Request) {
			applied := t.When(at).Stamp
			all = append(all, linearizability.Operation{Client: Nobody, Call: min(lastCall, applied), Return: applied,
				Request: unwrapRequest(a.Request), Outcome: linearizability.Answered, Response: t.Answer(at), Index: a.Index, Position: a.Position})
		}
	}
	return all
}

// clientWrites is what clients know of their writes.
type clientWrites struct {
	claimed map[logPosition]int // the operation that was answered as being there
	unknown map[string]bool     // by requestKey: those of unknown outcome
}

// isMemberWrite says whether a request that no client claims is one that a member made.
func (s *clientWrites) isMemberWrite(r *pb.InternalRaftRequest) bool {
	switch {
	case unwrapRequest(r) == nil, r.GetLeaseGrant() != nil:
		return false
	case r.GetLeaseRevoke() != nil, r.GetCompaction() != nil && model.ByItself(r):
		return true
	}
	return !s.unknown[requestKey(r)]
}
