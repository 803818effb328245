package requests

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/inspectpb"
)

// CheckWitness checks linearizability, with the committed log as the witness. It takes linear time
// after sorting.
//
//   - Replaying the log in the model yields every response exactly, including revisions and counts.
//   - Every acknowledged write has its own position in the log.
//   - The log has no request that was never made, was rejected, or appears more often than it was
//     made.
//   - The positions agree with real time.
//   - A read that may be stale matches the model at the entry that it names, and a process never
//     serves an older state than before.
//
// It trusts only the log positions that members report, and detects a wrong one if responses or
// times contradict it. CheckPorcupine ignores positions, and covers the rest. A request that is
// applied twice is missed if an equal one of unknown outcome can account for the duplicate.
func CheckWitness(log []observed.Applied, h observed.History) *observed.Violation {
	return CheckWitnessWithMemberWrites(log, h, func(*pb.InternalRaftRequest) bool { return false })
}

// CheckWitnessWithMemberWrites is CheckWitness for runs in which members also write for lock and
// election calls, which are not in the history. served reports whether a logged request may be such
// a write. The locks package checks that they were requested.
func CheckWitnessWithMemberWrites(log []observed.Applied, h observed.History, served func(*pb.InternalRaftRequest) bool) *observed.Violation {
	w := witness{log: log, history: h, state: model.New(), claimed: make(map[logPosition]int, len(h)), served: served}
	for _, check := range []func() *observed.Violation{w.checkLogOrder, w.claimPositions, w.replay, w.checkAllRequested, w.checkRealTime} {
		if v := check(); v != nil {
			return v
		}
	}
	return nil
}

// checkLogOrder checks that log positions strictly increase.
func (w *witness) checkLogOrder() *observed.Violation {
	for i := 1; i < len(w.log); i++ {
		if a, b := w.log[i-1], w.log[i]; (logPosition{a.Index, a.Position}).compare(logPosition{b.Index, b.Position}) >= 0 {
			return observed.NewViolation("linearizability", nil, "the log has entry %d.%d after entry %d.%d", b.Index, b.Position, a.Index, a.Position).
				WithSubject(observed.Subject{Entries: []uint64{a.Index, b.Index}})
		}
	}
	return nil
}

// checkRealTime checks that positions agree with the order of calls and returns.
func (w *witness) checkRealTime() *observed.Violation {
	var positioned []int
	for i := range w.history {
		if o := &w.history[i]; o.Index > 0 && o.Outcome != observed.Unknown {
			positioned = append(positioned, i)
		}
	}
	all := ordering{invariant: "linearizability (real time)", ops: positioned, rank: rankOf,
		exempt: func(o *observed.Operation) bool { return mayBeStale(o.Request) }}
	if v := all.check(w.history); v != nil {
		return w.explainStaleRead(v)
	}
	for _, ops := range groupByProcess(w.history, w.reads) {
		if v := (ordering{invariant: "a member's state never goes back", ops: ops, rank: rankOf}).check(w.history); v != nil {
			return w.explainStaleRead(v)
		}
	}
	return nil
}

// rankOf numbers log positions in order. A read at an entry ranks after all of that entry's writes.
func rankOf(o *observed.Operation) uint64 {
	const inEntryBits = 24
	inEntry := uint64(1)<<inEntryBits - 1
	if mayWrite(o.Request) {
		inEntry = min(uint64(o.Position), inEntry-1)
	}
	return o.Index<<inEntryBits | inEntry
}

type logPosition struct {
	index    uint64
	position uint32
}

func (p logPosition) compare(q logPosition) int {
	return cmp.Or(cmp.Compare(p.index, q.index), cmp.Compare(p.position, q.position))
}

type witness struct {
	log     []observed.Applied
	history observed.History
	state   *model.State
	claimed map[logPosition]int // the operation that reported each position
	reads   []int               // sorted by applied index
	served  func(*pb.InternalRaftRequest) bool
}

// claimPositions separates reads from writes, and checks that each write has its own position.
func (w *witness) claimPositions() *observed.Violation {
	for i := range w.history {
		o := &w.history[i]
		if o.Outcome == observed.Unknown || o.Index == 0 {
			if mayBeStale(o.Request) && (o.Outcome == observed.Succeeded || o.Outcome == observed.Rejected && isStateError(o.Err)) {
				// A newly bootstrapped member serves the empty state before the first entry.
				w.reads = append(w.reads, i)
				continue
			}
			if o.Outcome == observed.Succeeded || o.Outcome == observed.Rejected && isStateError(o.Err) {
				return observed.NewViolation("linearizability", []int{i}, "the response depends on the state, but has no log position:\n%s", describe(i, o))
			}
			continue
		}
		if !mayWrite(o.Request) {
			w.reads = append(w.reads, i)
			continue
		}
		pos := logPosition{o.Index, o.Position}
		if other, taken := w.claimed[pos]; taken {
			return observed.NewViolation("linearizability", []int{other, i}, "ops %d and %d both claim entry %d.%d:\n%s\n%s", other, i, pos.index, pos.position,
				describe(other, &w.history[other]), describe(i, o)).WithSubject(observed.Subject{Entries: []uint64{pos.index}})
		}
		w.claimed[pos] = i
	}
	slices.SortStableFunc(w.reads, func(a, b int) int { return cmp.Compare(w.history[a].Index, w.history[b].Index) })
	return nil
}

func (w *witness) replay() *observed.Violation {
	next, found := 0, 0
	readUpTo := func(index uint64) *observed.Violation {
		for ; next < len(w.reads) && w.history[w.reads[next]].Index < index; next++ {
			i := w.reads[next]
			response, err := w.read(&w.history[i])
			if v := w.checkResponse(i, response, err); v != nil {
				return v
			}
		}
		return nil
	}
	for _, a := range w.log {
		if v := readUpTo(a.Index); v != nil {
			return v
		}
		i, claimed := w.claimed[logPosition{a.Index, a.Position}]
		if !claimed {
			_, _ = a.Apply(w.state) // no client received the result
			continue
		}
		// Use the client's identity, not the one in the log.
		response, err := a.ApplyFor(w.history[i].Caller, w.state)
		found++
		if want := wrapRequest(w.history[i].Request); !sameRequest(want, a.Request) {
			return observed.NewViolation("linearizability", []int{i}, "entry %d.%d of the log differs from the request of op %d: %s\n%s", a.Index, a.Position, i,
				observed.FormatMessage(a.Request), describe(i, &w.history[i])).WithSubject(observed.Subject{Entries: []uint64{a.Index}})
		}
		if v := w.checkResponse(i, response, err); v != nil {
			return v
		}
	}
	if found < len(w.claimed) {
		return w.missingWriteViolation()
	}
	return readUpTo(observed.Never)
}

// isStateError reports whether only the state can cause err. Other errors may come from validation.
func isStateError(err error) bool {
	if err == nil {
		return false
	}
	for _, stateErr := range []error{rpctypes.ErrGRPCCompacted, rpctypes.ErrGRPCFutureRev, rpctypes.ErrGRPCLeaseNotFound} {
		if rpctypes.ErrorDesc(err) == rpctypes.ErrorDesc(stateErr) {
			return true
		}
	}
	return false
}

// missingWriteViolation returns the violation for an acknowledged write that is not in the log.
func (w *witness) missingWriteViolation() *observed.Violation {
	inLog := make(map[logPosition]bool, len(w.log))
	for _, a := range w.log {
		inLog[logPosition{a.Index, a.Position}] = true
	}
	for i := range w.history {
		o := &w.history[i]
		if pos := (logPosition{o.Index, o.Position}); w.claimed[pos] == i && mayWrite(o.Request) && o.Index > 0 && !inLog[pos] {
			return observed.NewViolation("nothing acknowledged is lost", []int{i}, "op %d was acknowledged as entry %d.%d, which is not in the log:\n%s", i, pos.index, pos.position, describe(i, o)).
				WithSubject(observed.Subject{Entries: []uint64{pos.index}})
		}
	}
	panic("linearizability: a write is missing and can't be found")
}

func (w *witness) read(o *observed.Operation) (proto.Message, error) {
	if err := w.state.Authorize(o.Caller, o.Request); err != nil {
		return nil, err
	}
	switch r := o.Request.(type) {
	case *pb.RangeRequest:
		return w.state.Read(&pb.InternalRaftRequest{Range: r})
	case *pb.TxnRequest:
		return w.state.Read(&pb.InternalRaftRequest{Txn: r})
	case *pb.HashKVRequest:
		if before := w.state.HashKVBefore(r); before != nil && o.Outcome == observed.Succeeded && o.Response.(*pb.HashKVResponse).GetCompactRevision() == before.GetCompactRevision() {
			return before, nil // the member cached it
		}
		resp, err := w.state.HashKV(r)
		if err != nil {
			return nil, err
		}
		return resp, nil
	case *pb.StatusRequest, *pb.HashRequest, *pb.MemberListRequest, *inspectpb.ReportRequest,
		*inspectpb.BackupStateRequest:
		return w.expectedStatus(o.Response), nil
	case *inspectpb.UsageRequest:
		return w.state.Usage(o.Caller, r, responseAs[*inspectpb.UsageResponse](o)), nil
	case *inspectpb.FindRequest:
		return w.state.Find(o.Caller, r, responseAs[*inspectpb.FindResponse](o)), nil
	case *inspectpb.HistoryRequest:
		return w.state.History(o.Caller, r, responseAs[*inspectpb.HistoryResponse](o)), nil
	case *inspectpb.ActivityRequest:
		return w.state.Activity(o.Caller, responseAs[*inspectpb.ActivityResponse](o)), nil
	}
	return w.state.ReadAuth(o.Request)
}

// responseAs returns an operation's response, or nil if it has none of type M.
func responseAs[M proto.Message](o *observed.Operation) M {
	m, _ := o.Response.(M)
	return m
}

// checkResponse compares an operation's result with the model's.
func (w *witness) checkResponse(i int, response proto.Message, err error) *observed.Violation {
	o := &w.history[i]
	if (err == nil) != (o.Outcome == observed.Succeeded) || err != nil && (o.Err == nil || rpctypes.ErrorDesc(err) != rpctypes.ErrorDesc(o.Err)) && !isEquivalentAuthError(o, err) {
		return w.outcomeViolation(i, response, err)
	}
	if err == nil && !sameResponse(o.Response, response) {
		return w.responseViolation(i, response)
	}
	return nil
}

// sameResponse reports whether a response equals the model's, ignoring member-specific fields. It
// copies those header fields into want.
func sameResponse(got, want proto.Message) bool {
	if gotHeader, wantHeader := headerOf(got), headerOf(want); gotHeader != nil && wantHeader != nil {
		wantHeader.ClusterId = gotHeader.ClusterId
		wantHeader.MemberId = gotHeader.MemberId
		wantHeader.RaftTerm = gotHeader.RaftTerm
	}
	return proto.Equal(got, want) || proto.Equal(withoutMemberFields(got), withoutMemberFields(want))
}

// withoutMemberFields returns a copy of a response without its cluster id, member id, term and
// token.
func withoutMemberFields(m proto.Message) proto.Message {
	m = proto.Clone(m)
	if h := headerOf(m); h != nil {
		h.ClusterId = 0
		h.MemberId = 0
		h.RaftTerm = 0
	}
	if a, ok := m.(*pb.AuthenticateResponse); ok {
		a.Token = ""
	}
	return m
}

// sameRequest reports whether a request matches a logged one. It allows for a lease id that the
// member chose, and a TTL that it raised to the minimum.
func sameRequest(requested, logged *pb.InternalRaftRequest) bool {
	if a, g := requested.GetLeaseGrant(), logged.GetLeaseGrant(); a != nil && g != nil {
		return (a.GetID() == 0 || a.GetID() == g.GetID()) && g.GetTTL() >= a.GetTTL()
	}
	return requestKey(requested) == requestKey(logged)
}
