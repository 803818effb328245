package requests

import (
	"io"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
)

const (
	// maxPorcupineOps limits the operations in one search. Only the start of a longer window is
	// checked.
	maxPorcupineOps = 500
	// maxPorcupineSteps limits a search, whose steps can grow exponentially with the concurrent
	// operations. Unlike a timeout, it gives the same verdict on every machine.
	maxPorcupineSteps = 50_000
)

// Report counts the operations that porcupine checked.
type Report struct {
	// Checked operations were checked. Undecided ones are in windows whose search hit the step or
	// time limit. Skipped ones exceeded a window's size limit.
	Checked, Undecided, Skipped int
	// Responses counts the successful responses to clients that a search has confirmed, each once.
	// Checked also counts operations that were made from the log, or have no response.
	Responses int
	// Visualize writes the failing group's history as an HTML page. It is nil without a violation.
	Visualize func(io.Writer) error
}

// CheckPorcupine checks linearizability by search (porcupine's version of Wing and Gong's
// algorithm). It uses only the contents of responses, not log positions or revisions. group returns
// an operation's key group. Groups must share no key, and "" means all keys. With several groups, a
// read of all keys is skipped, as no single group explains it. A write to all keys merges the
// groups.
//
// A lease revocation joins every group that may have a key with that lease. Groups are searched
// separately, so each may linearize it at a different time. Only revocations in the history are
// known; WithMemberWrites adds those that no client requested.
//
// It skips serializable reads, reads of old revisions, compactions and lease grants. Results that
// depend on a revision are accepted as reported. CheckWitness covers all of these.
func CheckPorcupine(h linearizability.History, group func(i int) string, timeout time.Duration) (Report, *linearizability.Violation) {
	var report Report
	groups := make(map[string][]int)
	var revokes []int // these delete keys in any group
	for i := range h {
		switch _, isRevoke := h[i].Request.(*pb.LeaseRevokeRequest); {
		case !isModelled(&h[i]):
		case isRevoke:
			revokes = append(revokes, i)
		default:
			groups[group(i)] = append(groups[group(i)], i)
		}
	}
	if len(groups) > 1 {
		groups[""] = slices.DeleteFunc(groups[""], func(i int) bool { return !mayWrite(h[i].Request) })
		if len(groups[""]) == 0 {
			delete(groups, "")
		}
	}
	if all := groups[""]; len(all) > 0 && len(groups) > 1 {
		for name, ops := range groups {
			if name != "" {
				all = append(all, ops...)
			}
		}
		slices.Sort(all)
		groups = map[string][]int{"": all}
	}
	names := make([]string, 0, len(groups))
	for name, ops := range groups {
		names = append(names, name)
		if len(revokes) > 0 {
			leaseSet := leasesOf(h, ops)
			for _, i := range revokes {
				if leaseSet[h[i].Request.(*pb.LeaseRevokeRequest).GetID()] {
					ops = append(ops, i)
				}
			}
			slices.Sort(ops)
			groups[name] = ops
		}
	}
	slices.Sort(names)
	confirmed := make(map[int]bool)
	deadline := time.Now().Add(timeout)
	for _, name := range names {
		for _, w := range splitWindows(h, groups[name]) {
			report.Skipped += w.dropped
			remaining := time.Until(deadline)
			if remaining <= 0 {
				report.Undecided += w.newOps
				continue
			}
			s := newSearch(w.initial, maxPorcupineSteps)
			result := porcupine.CheckOperationsTimeout(s.model(), w.ops, remaining)
			switch {
			case result == porcupine.Ok:
				report.Checked += w.newOps
				for i, op := range w.ops {
					if op.Output != nil && op.ClientId != MemberClient {
						confirmed[w.origin[i]] = true
					}
				}
				report.Responses = len(confirmed)
			case result == porcupine.Unknown || s.exhausted():
				report.Undecided += w.newOps
			default:
				failure := w.findExcerpt()
				report.Visualize = failure.draw
				return report, linearizability.NewViolation("linearizability (porcupine)", failure.origin, "%s", failure.describe(h, len(w.ops), name))
			}
		}
	}
	return report, nil
}

// leasesOf returns the leases to which the operations may attach keys.
func leasesOf(h linearizability.History, ops []int) map[int64]bool {
	leaseSet := make(map[int64]bool)
	var visit func(m proto.Message)
	visit = func(m proto.Message) {
		switch r := m.(type) {
		case *pb.PutRequest:
			leaseSet[r.GetLease()] = true
		case *pb.TxnRequest:
			for _, op := range slices.Concat(r.GetSuccess(), r.GetFailure()) {
				visit(op.GetRequestPut())
				visit(op.GetRequestTxn())
			}
		}
	}
	for _, i := range ops {
		visit(h[i].Request)
	}
	return leaseSet
}

// isModelled reports whether porcupine checks an operation. One with neither a response nor an
// effect is irrelevant.
func isModelled(o *linearizability.Operation) bool {
	if o.Outcome == linearizability.Rejected || mayBeStale(o.Request) {
		return false
	}
	switch r := o.Request.(type) {
	case *pb.RangeRequest:
		return o.Outcome == linearizability.Succeeded && r.GetRevision() <= 0
	case *pb.TxnRequest:
		return o.Outcome == linearizability.Succeeded || !isReadOnly(r)
	case *pb.PutRequest, *pb.DeleteRangeRequest, *pb.LeaseRevokeRequest:
		return true
	}
	return false
}
