package requests

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/node/inspectpb"
)

// CheckWitness holds the promise of linearizability, with the committed log as its witness. It takes linear time, but for sorting.
//
//   - The naive model replays the log; that must explain every answer in full, with its revisions and counts.
//   - Every acknowledged write stands in the log, at a place of its own.
//   - Nothing else does: no request that nobody made, none more often than it was made, none that was refused.
//   - The places agree with real time.
//   - A read that may be stale is what the model says of the entry that it names, and one run of one member does not go back.
//
// It trusts members in one thing: where in the log they say that a request took effect. A wrong place is found where answers or times
// contradict it. CheckPorcupine is not told of places, and covers the rest. A request that is carried out twice is missed if an equal one of
// unknown outcome can be taken for the second.
func CheckWitness(log []linearizability.Applied, h linearizability.History) *linearizability.Violation {
	return CheckWitnessServing(log, h, func(*pb.InternalRaftRequest) bool { return false })
}

// CheckWitnessServing is CheckWitness for runs in which members also write on behalf of calls that are not in the history: those of the lock and
// election services. served says whether a request in the log may be one of these. Package locks checks that somebody asked for them.
func CheckWitnessServing(log []linearizability.Applied, h linearizability.History, served func(*pb.InternalRaftRequest) bool) *linearizability.Violation {
	w := witness{log: log, history: h, state: model.New(), claimed: make(map[logPosition]int, len(h)), served: served}
	for _, check := range []func() *linearizability.Violation{w.checkLogOrder, w.claimPositions, w.replay, w.checkAllRequested, w.checkRealTime} {
		if v := check(); v != nil {
			return v
		}
	}
	return nil
}

// checkLogOrder wants the log in order, each place once.
func (w *witness) checkLogOrder() *linearizability.Violation {
	for i := 1; i < len(w.log); i++ {
		if a, b := w.log[i-1], w.log[i]; (logPosition{a.Index, a.Position}).compare(logPosition{b.Index, b.Position}) >= 0 {
			return linearizability.Broken("linearizability", nil, "the log has entry %d.%d after entry %d.%d", b.Index, b.Position, a.Index, a.Position).
				About(linearizability.Subject{Entries: []uint64{a.Index, b.Index}})
		}
	}
	return nil
}

// checkRealTime wants the places to agree with the order of calls and returns.
func (w *witness) checkRealTime() *linearizability.Violation {
	var positioned []int
	for i := range w.history {
		if o := &w.history[i]; o.Index > 0 && o.Outcome != linearizability.Unknown {
			positioned = append(positioned, i)
		}
	}
	all := ordering{invariant: "linearizability (real time)", ops: positioned, rank: rankOf,
		exempt: func(o *linearizability.Operation) bool { return mayBeStale(o.Request) }}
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

// rankOf numbers the places in the log in their order. A read of the state after an entry comes behind all that the entry holds.
func rankOf(o *linearizability.Operation) uint64 {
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
	log     []linearizability.Applied
	history linearizability.History
	state   *model.State
	claimed map[logPosition]int // which operation says it is there
	reads   []int               // by the entry they name
	served  func(*pb.InternalRaftRequest) bool
}

// claimPositions sorts the operations into writes, each at its own place, and reads.
func (w *witness) claimPositions() *linearizability.Violation {
	for i := range w.history {
		o := &w.history[i]
		if o.Outcome == linearizability.Unknown || o.Index == 0 {
			if mayBeStale(o.Request) && (o.Outcome == linearizability.Answered || o.Outcome == linearizability.Refused && isStateError(o.Err)) {
				// A member that has just been founded answers from the empty state before the first entry.
				w.reads = append(w.reads, i)
				continue
			}
			if o.Outcome == linearizability.Answered || o.Outcome == linearizability.Refused && isStateError(o.Err) {
				return linearizability.Broken("linearizability", []int{i}, "the answer depends on the state, but is from no place in the log:\n%s", describe(i, o))
			}
			continue
		}
		if !mayWrite(o.Request) {
			w.reads = append(w.reads, i)
			continue
		}
		at := logPosition{o.Index, o.Position}
		if other, taken := w.claimed[at]; taken {
			return linearizability.Broken("linearizability", []int{other, i}, "ops %d and %d both say they are entry %d.%d:\n%s\n%s", other, i, at.index, at.position,
				describe(other, &w.history[other]), describe(i, o)).About(linearizability.Subject{Entries: []uint64{at.index}})
		}
		w.claimed[at] = i
	}
	slices.SortStableFunc(w.reads, func(a, b int) int { return cmp.Compare(w.history[a].Index, w.history[b].Index) })
	return nil
}

func (w *witness) replay() *linearizability.Violation {
	next, found := 0, 0
	readUpTo := func(index uint64) *linearizability.Violation {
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
			_, _ = w.state.Apply(a.Request) // nobody was told what came of it
			continue
		}
		// The client's own word counts for who it is, and not the log's.
		response, err := w.state.ApplyFor(w.history[i].By, a.Request)
		found++
		if want := wrapRequest(w.history[i].Request); !sameRequest(want, a.Request) {
			return linearizability.Broken("linearizability", []int{i}, "entry %d.%d of the log is not what op %d asked for, but: %s\n%s", a.Index, a.Position, i,
				linearizability.Text(a.Request), describe(i, &w.history[i])).About(linearizability.Subject{Entries: []uint64{a.Index}})
		}
		if v := w.checkResponse(i, response, err); v != nil {
			return v
		}
	}
	if found < len(w.claimed) {
		return w.missingWriteViolation()
	}
	return readUpTo(linearizability.Never)
}

// isStateError says whether an error is one that only the state can give; others may come from validation.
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

// missingWriteViolation names a write that was answered and is not in the log.
func (w *witness) missingWriteViolation() *linearizability.Violation {
	inLog := make(map[logPosition]bool, len(w.log))
	for _, a := range w.log {
		inLog[logPosition{a.Index, a.Position}] = true
	}
	for i := range w.history {
		o := &w.history[i]
		if at := (logPosition{o.Index, o.Position}); w.claimed[at] == i && mayWrite(o.Request) && o.Index > 0 && !inLog[at] {
			return linearizability.Broken("nothing acknowledged is lost", []int{i}, "op %d was answered as entry %d.%d, which is not in the log:\n%s", i, at.index, at.position, describe(i, o)).
				About(linearizability.Subject{Entries: []uint64{at.index}})
		}
	}
	panic("linearizability: a write is missing and can't be found")
}

func (w *witness) read(o *linearizability.Operation) (proto.Message, error) {
	if err := w.state.May(o.By, o.Request); err != nil {
		return nil, err
	}
	switch r := o.Request.(type) {
	case *pb.RangeRequest:
		return w.state.Read(&pb.InternalRaftRequest{Range: r})
	case *pb.TxnRequest:
		return w.state.Read(&pb.InternalRaftRequest{Txn: r})
	case *pb.HashKVRequest:
		if before := w.state.HashKVBefore(r); before != nil && o.Outcome == linearizability.Answered && o.Response.(*pb.HashKVResponse).GetCompactRevision() == before.GetCompactRevision() {
			return before, nil // the member remembers it
		}
		resp, err := w.state.HashKV(r)
		if err != nil {
			return nil, err
		}
		return resp, nil
	case *pb.StatusRequest, *pb.HashRequest, *pb.MemberListRequest, *inspectpb.ReportRequest:
		return w.expectedStatus(o.Response), nil
	case *inspectpb.UsageRequest:
		return w.state.Usage(o.By, r, responseAs[*inspectpb.UsageResponse](o)), nil
	case *inspectpb.FindRequest:
		return w.state.Find(o.By, r, responseAs[*inspectpb.FindResponse](o)), nil
	case *inspectpb.HistoryRequest:
		return w.state.History(o.By, r, responseAs[*inspectpb.HistoryResponse](o)), nil
	case *inspectpb.ActivityRequest:
		return w.state.Activity(o.By, responseAs[*inspectpb.ActivityResponse](o)), nil
	}
	return w.state.AskUsers(o.Request)
}

// responseAs is an operation's answer; nil if it has none, or one of another type.
func responseAs[M proto.Message](o *linearizability.Operation) M {
	m, _ := o.Response.(M)
	return m
}

// checkResponse holds an operation's answer to the model's.
func (w *witness) checkResponse(i int, response proto.Message, err error) *linearizability.Violation {
	o := &w.history[i]
	if (err == nil) != (o.Outcome == linearizability.Answered) || err != nil && (o.Err == nil || rpctypes.ErrorDesc(err) != rpctypes.ErrorDesc(o.Err)) && !isEquivalentAuthError(o, err) {
		return w.outcomeViolation(i, response, err)
	}
	if err == nil && !sameResponse(o.Response, response) {
		return w.responseViolation(i, response)
	}
	return nil
}

// sameResponse says whether a client was told what the model answers, but for what says who
// answered. The model's answer gets that from the other one.
func sameResponse(got, want proto.Message) bool {
	if t, w := headerOf(got), headerOf(want); t != nil && w != nil {
		w.ClusterId, w.MemberId, w.RaftTerm = t.ClusterId, t.MemberId, t.RaftTerm
	}
	return proto.Equal(got, want) || proto.Equal(withoutMemberFields(got), withoutMemberFields(want))
}

// withoutMemberFields is an answer without what says who answered.
func withoutMemberFields(m proto.Message) proto.Message {
	m = proto.Clone(m)
	if h := headerOf(m); h != nil {
		h.ClusterId, h.MemberId, h.RaftTerm = 0, 0, 0
	}
	if a, ok := m.(*pb.AuthenticateResponse); ok {
		a.Token = ""
	}
	return m
}

// sameRequest says whether a request is what stands in the log. What members add does not count: an id for a lease where none was asked for, and the
// least TTL that they grant where less was asked for.
func sameRequest(requested, b *pb.InternalRaftRequest) bool {
	if a, g := requested.GetLeaseGrant(), b.GetLeaseGrant(); a != nil && g != nil {
		return (a.GetID() == 0 || a.GetID() == g.GetID()) && g.GetTTL() >= a.GetTTL()
	}
	return requestKey(requested) == requestKey(b)
}
