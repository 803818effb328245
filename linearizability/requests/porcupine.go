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
	// maxPorcupineOps is how many operations porcupine is given at a time. Of a longer window (see windows) only the beginning is judged.
	maxPorcupineOps = 500
	// maxPorcupineSteps is how many steps a search may take. Their number can grow exponentially with the operations that are under way at
	// a time. This bound makes the verdict the same on every machine, which a time-out does not.
	maxPorcupineSteps = 50_000
)

// Report says what porcupine could do.
type Report struct {
	// Judged operations took part. Undecided ones are in windows whose search took too many steps, or too long. LeftOut ones are those
	// beyond a window's bound.
	Judged, Undecided, LeftOut int
	// Responses counts the successful responses to clients that a search has confirmed, each once.
	// Judged also counts operations that were made from the log, or have no response.
	Responses int
	// Picture draws the history of the group that broke the promise, as a page of HTML; nil if none did.
	Picture func(io.Writer) error
}

// CheckPorcupine holds the promise of linearizability by search (Wing and Gong's algorithm, as porcupine does it). It looks at the contents of the
// answers alone: it uses neither places in the log nor revisions. group names the group of keys that an operation is about. Operations of
// different groups must share no key; the empty name is for an operation that is about all keys. Where there are several groups such a read is left
// out, as no group by itself explains it; such a write makes one group of them all.
//
// The end of a lease is part of every group in which a key may have been on it. Each group is searched by itself, so the search may put that end at another time in each. It knows only
// of ends that are in the history; WithServed adds those that no client asked for.
//
// Left out are reads that may be stale, reads of the past, compactions, and grants of leases. In the other operations, what only a revision
// decides is taken as it was answered. CheckWitness covers all of that.
func CheckPorcupine(h linearizability.History, group func(i int) string, timeout time.Duration) (Report, *linearizability.Violation) {
	var report Report
	groups := make(map[string][]int)
	var revokes []int // of leases, which take keys of all groups with them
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
			report.LeftOut += w.dropped
			remaining := time.Until(deadline)
			if remaining <= 0 {
				report.Undecided += w.newOps
				continue
			}
			s := newSearch(w.initial, maxPorcupineSteps)
			result := porcupine.CheckOperationsTimeout(s.model(), w.ops, remaining)
			switch {
			case result == porcupine.Ok:
				report.Judged += w.newOps
				for i, op := range w.ops {
					if op.Output != nil && op.ClientId != Nobody {
						confirmed[w.origin[i]] = true
					}
				}
				report.Responses = len(confirmed)
			case result == porcupine.Unknown || s.exhausted():
				report.Undecided += w.newOps
			default:
				failure := w.findExcerpt()
				report.Picture = failure.draw
				return report, linearizability.Broken("linearizability (porcupine)", failure.origin, "%s", failure.describe(h, len(w.ops), name))
			}
		}
	}
	return report, nil
}

// leasesOf are those that operations may put keys on.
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

// isModelled says whether an operation is in porcupine's model, and matters: one without an answer and without an effect does not.
func isModelled(o *linearizability.Operation) bool {
	if o.Outcome == linearizability.Refused || mayBeStale(o.Request) {
		return false
	}
	switch r := o.Request.(type) {
	case *pb.RangeRequest:
		return o.Outcome == linearizability.Answered && r.GetRevision() <= 0
	case *pb.TxnRequest:
		return o.Outcome == linearizability.Answered || !isReadOnly(r)
	case *pb.PutRequest, *pb.DeleteRangeRequest, *pb.LeaseRevokeRequest:
		return true
	}
	return false
}
