package call

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Recorder provides a member's recorded activity. Any goroutine may call it.
type Recorder interface {
	// Activity returns the last seconds of activity (0 for all), without the revision and the most
	// written keys. Writes after revision recent count as recent.
	Activity(seconds int64) (a *inspectpb.ActivityResponse, recent int64)
	// PeerNumbers returns the numbers of the other members that respond within a second.
	PeerNumbers() []*inspectpb.Numbers
	// Verdict sums up the cluster's health, from a response that has Others.
	Verdict(*inspectpb.ActivityResponse) *inspectpb.Verdict
	// AddEvents adds the member's events to a response, and those of the others if withOthers is
	// set.
	AddEvents(a *inspectpb.ActivityResponse, withOthers bool)
	// Report returns the response to Inspect.Report.
	Report() *inspectpb.ReportResponse
}

// errNoRecorder is returned by a member without a Recorder.
var errNoRecorder = status.Error(codes.Unimplemented, "detcd: this member does not record activity")

// Activity reports a member's activity (Inspect.Activity). It uses local state, so it needs no
// leader. Any user may call it, like Status, but the response names only keys that the caller may
// read.
var Activity = Unary[*inspectpb.ActivityRequest, *inspectpb.ActivityResponse]{
	Method:           inspectpb.Inspect_Activity_FullMethodName,
	scope:            statusScope[*inspectpb.ActivityRequest],
	HasPriority:      alwaysPriority[*inspectpb.ActivityRequest],
	ServedByLearners: func(*inspectpb.ActivityRequest) bool { return true },
	Begin: func(_ Limits, r *inspectpb.ActivityRequest) (Step, error) {
		if r.GetSeconds() < 0 {
			return Step{}, status.Error(codes.InvalidArgument, "detcd: seconds must not be negative")
		}
		return Step{Need: Need{Kind: Work}}, nil
	},
	Authorize: requireUser[*inspectpb.ActivityRequest],
	FinishForCaller: func(access statemachine.Access, r *inspectpb.ActivityRequest, o Outcome) (*inspectpb.ActivityResponse, error) {
		if o.Recorder == nil {
			return nil, errNoRecorder
		}
		a, recent := o.Recorder.Activity(r.GetSeconds())
		a.Revision = o.View.Revision()
		if o.View.Following().Phase != logentry.Copying { // no users protect the keys yet
			a.Prefixes, a.Users = hotKeysAndUsers(o.View, access, recent)
		}
		if f := o.Status.Follow; f.Phase.Follows() {
			a.ShadowBehindMs = new(f.Behind.Milliseconds())
		}
		if r.GetOthers() {
			a.Others = o.Recorder.PeerNumbers()
			a.Verdict = o.Recorder.Verdict(a)
		}
		if r.GetEvents() {
			o.Recorder.AddEvents(a, r.GetOthers())
		}
		return a, nil
	},
}

// Report returns the member's data for a bug report (Inspect.Report). It includes log lines, so it
// is for administrators only.
var Report = Unary[*inspectpb.ReportRequest, *inspectpb.ReportResponse]{
	Method:           inspectpb.Inspect_Report_FullMethodName,
	scope:            statusScope[*inspectpb.ReportRequest],
	HasPriority:      alwaysPriority[*inspectpb.ReportRequest],
	ServedByLearners: func(*inspectpb.ReportRequest) bool { return true },
	Begin: func(Limits, *inspectpb.ReportRequest) (Step, error) {
		return Step{Need: Need{Kind: Work}}, nil
	},
	Authorize: requireAdmin[*inspectpb.ReportRequest],
	Finish: func(_ *inspectpb.ReportRequest, o Outcome) (*inspectpb.ReportResponse, error) {
		if o.Recorder == nil {
			return nil, errNoRecorder
		}
		return o.Recorder.Report(), nil
	},
}
