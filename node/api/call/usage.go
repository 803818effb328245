package call

import (
	"cmp"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/inspect"
)

// Default and maximum numbers of items in a response.
const (
	defaultParts, maxParts             = 100, 1000
	defaultLargestKeys, maxLargestKeys = 10, 1000
	defaultFoundKeys, maxFoundKeys     = 100, 1000
)

// Usage reports the space used under a prefix (Inspect.Usage). It reads local state, so it needs no
// leader.
var Usage = Unary[*inspectpb.UsageRequest, *inspectpb.UsageResponse]{
	Method: inspectpb.Inspect_Usage_FullMethodName, ServedByLearners: servedByLearners[*inspectpb.UsageRequest],
	Begin: func(_ Limits, r *inspectpb.UsageRequest) (Step, error) {
		return Step{Need: Need{Kind: Work}}, checkNonNegative(r.GetParts(), r.GetLargest())
	},
	Authorize: requireUser[*inspectpb.UsageRequest], EstimateCost: estimateSearch[*inspectpb.UsageRequest], FinishForCaller: finishUsage,
}

func finishUsage(a statemachine.Access, r *inspectpb.UsageRequest, o Outcome) (*inspectpb.UsageResponse, error) {
	amount := func(a *inspect.Amount) *inspectpb.Amount {
		result := &inspectpb.Amount{Keys: a.Keys, LiveBytes: a.Live, HistoryBytes: a.History}
		if o.Status.RecentRevision.For > 0 { // otherwise no write is known to be recent
			result.RecentWrites = a.Recent
		}
		return result
	}
	u, completed := o.View.Usage(a, usageQuery(r, o.Status), o.continueFunc(0))
	if !completed {
		return nil, CancellationError(ErrClientGone, Work)
	}
	resp := &inspectpb.UsageResponse{
		Revision: o.View.Revision(), Total: amount(&u.Total), PartsInAll: u.PartsInAll,
		RecentSeconds: int64(o.Status.RecentRevision.For / time.Second),
	}
	for i := range u.Parts {
		resp.Parts = append(resp.Parts, &inspectpb.Part{Prefix: u.Parts[i].Prefix, Amount: amount(&u.Parts[i].Amount)})
	}
	for _, k := range u.Largest {
		resp.Largest = append(resp.Largest, &inspectpb.KeySize{Key: k.Key, Bytes: k.Bytes})
	}
	return resp, nil
}

// PrepareUsage precomputes the sizes of all keys if the next Usage would be slow: see
// View.UsageOutdated. A member calls it periodically, outside the event loop.
func PrepareUsage(v *statemachine.View, s node.Status, shouldContinue inspect.ContinueFunc) {
	if q := usageQuery(nil, s); v.UsageOutdated(q.Since) {
		v.Usage(v.Access(statemachine.MemberCaller), q, shouldContinue)
	}
}

func usageQuery(r *inspectpb.UsageRequest, s node.Status) *inspect.UsageQuery {
	q := &inspect.UsageQuery{
		Prefix: r.GetPrefix(), Separator: r.GetSeparator(), Since: s.RecentRevision.Revision,
		Parts:   clampLimit(r.GetParts(), defaultParts, maxParts),
		Largest: clampLimit(r.GetLargest(), defaultLargestKeys, maxLargestKeys),
	}
	if len(q.Separator) == 0 {
		q.Separator = []byte("/")
	}
	return q
}

// servedByLearners is a Unary.ServedByLearners that accepts all requests.
func servedByLearners[Req any](Req) bool { return true }

func checkNonNegative(limits ...int32) error {
	for _, l := range limits {
		if l < 0 {
			return status.Error(codes.InvalidArgument, "detcd: a limit is negative")
		}
	}
	return nil
}

// clampLimit returns the requested limit or its default, up to maxLimit.
func clampLimit(requested int32, defaultLimit, maxLimit int) int {
	return min(cmp.Or(int(requested), defaultLimit), maxLimit)
}
