package call

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
)

// Recorder is what a member notes of itself while it runs. Any goroutine may call it.
type Recorder interface {
	// Activity tells of the last seconds, 0 for all that is noted: everything but the revision and
	// what was written most. Writes after the revision recent are the recent ones.
	Activity(seconds int64) (a *inspectpb.ActivityResponse, recent int64)
	// Others are the numbers of those other members that tell them within a second.
	Others() []*inspectpb.Numbers
	// Report is the answer of that call.
	Report() *inspectpb.ReportResponse
}

// errNoRecorder is the answer of a member that notes nothing of itself.
var errNoRecorder = status.Error(codes.Unimplemented, "detcd: this member does not record activity")

// Activity tells how a member does, from what it knows itself (Inspect.Activity). So it answers when
// there is no leader, too. Every user may ask, as with Status; of what was written, the answer names
// only keys that the caller may read.
var Activity = Unary[*inspectpb.ActivityRequest, *inspectpb.ActivityResponse]{
	Method:   inspectpb.Inspect_Activity_FullMethodName,
	scope:    statusScope[*inspectpb.ActivityRequest],
	Mends:    alwaysPriority[*inspectpb.ActivityRequest],
	Learners: func(*inspectpb.ActivityRequest) bool { return true },
	Begin: func(_ Limits, r *inspectpb.ActivityRequest) (Step, error) {
		if r.GetSeconds() < 0 {
			return Step{}, status.Error(codes.InvalidArgument, "detcd: seconds must not be negative")
		}
		return Step{Need: Need{Kind: Work}}, nil
	},
	May: requireUser[*inspectpb.ActivityRequest],
	Tell: func(access statemachine.Access, r *inspectpb.ActivityRequest, o Outcome) (*inspectpb.ActivityResponse, error) {
		if o.Recorder == nil {
			return nil, errNoRecorder
		}
		a, recent := o.Recorder.Activity(r.GetSeconds())
		a.Revision = o.View.Revision()
		if o.View.Following().Phase != statemachine.Copying { // no users protect the keys yet
			a.Prefixes, a.Users = hotKeysAndUsers(o.View, access, recent)
		}
		if f := o.Status.Follow; f.Phase.Follows() {
			a.ShadowBehindMs = new(f.Behind.Milliseconds())
		}
		if r.GetOthers() {
			a.Others = o.Recorder.Others()
		}
		return a, nil
	},
}

// Report has what a bug report needs of the member that is asked (Inspect.Report). Its log lines are
// for administrators only.
var Report = Unary[*inspectpb.ReportRequest, *inspectpb.ReportResponse]{
	Method:   inspectpb.Inspect_Report_FullMethodName,
	scope:    statusScope[*inspectpb.ReportRequest],
	Mends:    alwaysPriority[*inspectpb.ReportRequest],
	Learners: func(*inspectpb.ReportRequest) bool { return true },
	Begin: func(Limits, *inspectpb.ReportRequest) (Step, error) {
		return Step{Need: Need{Kind: Work}}, nil
	},
	May: requireAdmin[*inspectpb.ReportRequest],
	Finish: func(_ *inspectpb.ReportRequest, o Outcome) (*inspectpb.ReportResponse, error) {
		if o.Recorder == nil {
			return nil, errNoRecorder
		}
		return o.Recorder.Report(), nil
	},
}
