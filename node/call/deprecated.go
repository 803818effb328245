package call

import (
	"time"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
)

// FindWhile is Find, but stops searching when goOn returns false.
//
// Deprecated: Use Find with a Pace.
func FindWhile(goOn statemachine.GoOn) Unary[*inspectpb.FindRequest, *inspectpb.FindResponse] {
	return withPace(Find, fixedPace(goOn))
}

// UsageWhile is Usage, but stops searching when goOn returns false.
//
// Deprecated: Use Usage with a Pace.
func UsageWhile(goOn statemachine.GoOn) Unary[*inspectpb.UsageRequest, *inspectpb.UsageResponse] {
	return withPace(Usage, fixedPace(goOn))
}

type fixedPace statemachine.GoOn

func (p fixedPace) GoOnFor(time.Duration) statemachine.GoOn { return statemachine.GoOn(p) }

func withPace[Req, Resp any](u Unary[Req, Resp], pace Pace) Unary[Req, Resp] {
	tell := u.Tell
	u.Tell = func(a statemachine.Access, r Req, o Outcome) (Resp, error) {
		o.pace = pace
		return tell(a, r, o)
	}
	return u
}
