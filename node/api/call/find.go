package call

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/inspect"
)

// maxPatternBytes bounds the cost of matching a key.
const maxPatternBytes = 1 << 10

// findTimeout limits the search for one response, which returns the matches so far.
const findTimeout = 50 * time.Millisecond

// Find searches the member's local state for keys that match a pattern (Inspect.Find).
var Find = Unary[*inspectpb.FindRequest, *inspectpb.FindResponse]{
	Method: inspectpb.Inspect_Find_FullMethodName, ServedByLearners: servedByLearners[*inspectpb.FindRequest],
	Begin: func(_ Limits, r *inspectpb.FindRequest) (Step, error) {
		if len(r.GetPattern()) > maxPatternBytes {
			return Step{}, status.Errorf(codes.InvalidArgument, "detcd: pattern must be at most %d bytes", maxPatternBytes)
		}
		return Step{Need: Need{Kind: Work}}, checkNonNegative(r.GetLimit())
	},
	Authorize: requireUser[*inspectpb.FindRequest], EstimateCost: estimateSearch[*inspectpb.FindRequest],
	FinishForCaller: func(a statemachine.Access, r *inspectpb.FindRequest, o Outcome) (*inspectpb.FindResponse, error) {
		f := o.View.Find(a, &inspect.FindQuery{
			Pattern: inspect.NewPattern(r.GetPattern(), r.GetIgnoreCase()),
			Prefix:  r.GetPrefix(), From: r.GetFrom(), Deleted: r.GetDeleted(), Locks: r.GetLocks(),
			Limit: clampLimit(r.GetLimit(), defaultFoundKeys, maxFoundKeys),
		}, o.continueFunc(findTimeout))
		resp := &inspectpb.FindResponse{Revision: o.View.Revision(), Next: f.Next, Searched: f.Searched}
		for i := range f.Keys {
			k := &f.Keys[i]
			resp.Keys = append(resp.Keys, &inspectpb.FoundKey{
				Key: k.Key, CreateRevision: k.Create, ModRevision: k.Mod, Version: k.Number, Bytes: k.Bytes, Deleted: k.Deleted,
				Lease: k.Lease,
			})
		}
		return resp, nil
	},
}
