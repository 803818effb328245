package requests

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/search"
)

// These limit a search, whose steps give the same verdict on every machine, unlike a timeout. The
// quick one is for the search that the log can replace.
var (
	quickSearch = search.Options{MaxSteps: 2000, StepsPerOperation: 3}
	fullSearch  = search.Options{MaxSteps: 200_000, StepsPerOperation: 20}
)

// Report is what porcupine checked.
type Report struct {
	// Responses counts the successful responses to clients that are in its model.
	Responses int
	// Undecided is set if the search reached its limit.
	Undecided bool
	// Visualize writes a violation as an HTML page. It is nil without one.
	Visualize func(io.Writer) error
}

// CheckPorcupine checks the key-value requests with package search. It uses only the responses and
// their times, not log positions. h must have every write: WithMemberWrites adds those that no
// client requested.
func CheckPorcupine(h observed.History) (Report, *observed.Violation) {
	return checkPorcupine(h, fullSearch)
}

func checkPorcupine(
	h observed.History, options search.Options,
) (report Report, _ *observed.Violation) {
	operations := make([]search.Operation, len(h))
	names := map[int]string{MemberClient: "a member"}
	for i, o := range h {
		if o.Outcome == observed.Rejected || search.NoResponse(o.Request) == nil {
			continue
		}
		if names[o.Client] == "" {
			names[o.Client] = fmt.Sprint("client ", o.Client)
		}
		operations[i] = search.Operation{Client: names[o.Client], Call: int64(o.Call), Request: o.Request}
		if o.Outcome == observed.Succeeded {
			operations[i].Return = int64(o.Return)
			operations[i].Response = o.Response
			if o.Client != MemberClient {
				report.Responses++
			}
		}
	}
	options.Format = observed.FormatMessage
	result := search.Check(context.Background(), search.History{Operations: operations}, options)
	report.Undecided = result.Undecided != ""
	v := result.Violation
	if v == nil {
		return report, nil
	}
	report.Visualize = v.Draw
	return report, observed.NewViolation("linearizability (porcupine)", v.Operations,
		"%s", v.Text)
}

// CheckPorcupineWithLog is CheckPorcupine with the members' own writes. Only if that is undecided
// does it also take the writes of unknown outcome from the log.
func CheckPorcupineWithLog(
	t *observed.CommittedLog, h observed.History,
) (Report, *observed.Violation) {
	report, v := checkPorcupine(WithMemberWrites(t, h), quickSearch)
	if !report.Undecided {
		return report, v
	}
	h = slices.Clone(h)
	for i := range h {
		if h[i].Outcome == observed.Unknown {
			h[i] = observed.Operation{Outcome: observed.Rejected}
		}
	}
	return CheckPorcupine(WithMemberWrites(t, h))
}
