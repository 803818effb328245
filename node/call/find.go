package call

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
)

// patternBytes bounds what it takes to compare a key with a pattern.
const patternBytes = 1 << 10

// findFor is for how long one answer searches. It has what was found until then.
const findFor = 50 * time.Millisecond

// Find searches for keys by a part of their names (Inspect.Find), by what the member that is asked
// knows.
var Find = Unary[*inspectpb.FindRequest, *inspectpb.FindResponse]{
	Method: inspectpb.Inspect_Find_FullMethodName, Learners: everywhere[*inspectpb.FindRequest],
	Begin: func(_ Limits, r *inspectpb.FindRequest) (Step, error) {
		if len(r.GetPattern()) > patternBytes {
			return Step{}, status.Errorf(codes.InvalidArgument, "detcd: pattern must be at most %d bytes", patternBytes)
		}
		return Step{Need: Need{Kind: Work}}, notNegative(r.GetLimit())
	},
	May: known[*inspectpb.FindRequest], Weigh: weighSearch[*inspectpb.FindRequest],
	Tell: func(a statemachine.Access, r *inspectpb.FindRequest, o Outcome) (*inspectpb.FindResponse, error) {
		f := o.View.Find(a, &statemachine.FindQuery{
			Pattern: statemachine.NewPattern(r.GetPattern(), r.GetIgnoreCase()),
			Prefix:  r.GetPrefix(), From: r.GetFrom(), Deleted: r.GetDeleted(),
			Limit: within(r.GetLimit(), foundUsual, foundMost),
		}, o.goOnFor(findFor))
		resp := &inspectpb.FindResponse{Revision: o.View.Revision(), Next: f.Next, Searched: f.Searched}
		for i := range f.Keys {
			k := &f.Keys[i]
			resp.Keys = append(resp.Keys, &inspectpb.FoundKey{
				Key: k.Key, CreateRevision: k.Create, ModRevision: k.Mod, Version: k.Number, Bytes: k.Bytes, Deleted: k.Deleted,
			})
		}
		return resp, nil
	},
}
