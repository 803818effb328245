// Package clusterhealth has the one rule that sums up a cluster's health. detcdctl applies it to
// the responses of its endpoints, for top and report. A member applies it to its own response, for
// the web UI. With less evidence the result is Unchecked, and never Healthy.
//
// Concurrency: it has no state.
package clusterhealth

import (
	"cmp"
	"slices"

	"github.com/dustin/go-humanize/english"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/inspectpb"
)

// State is the class of a verdict.
type State string

// The states.
const (
	Split     State = "split"
	NoQuorum  State = "no_quorum"
	Degraded  State = "degraded"
	Attention State = "attention"
	Unchecked State = "unchecked"
	Healthy   State = "healthy"
)

var worstFirst = []State{Split, NoQuorum, Degraded, Attention, Unchecked, Healthy}

// Response is the result of querying one endpoint.
type Response struct {
	// ID is the member at the endpoint, or 0 if that is unknown.
	ID uint64
	// Status and Activity are nil after a failure. Only etcd has a Status without an Activity.
	Status   *pb.StatusResponse
	Activity *inspectpb.ActivityResponse
	// Down means that the endpoint did not respond at all.
	Down bool
}

func (r Response) isShadow() bool { return r.Activity != nil && r.Activity.ShadowBehindMs != nil }

// Verdict is a cluster's health in one line.
type Verdict struct {
	State State
	// Text names members by name. Redacted is the same with IDs, so it is safe in a report.
	Text, Redacted string
	Advice         string
	Urgent         bool

	cluster *cluster
}

// Of returns the verdict on the responses. problems are all that the display has found.
//
// A shadow is meant to be a second cluster beside its source. So the two are judged separately, and
// the worse verdict counts.
func Of(responses []Response, problems []*inspectpb.Problem) Verdict {
	if !slices.ContainsFunc(responses, Response.isShadow) {
		return ofCluster(responses, problems)
	}
	isSource := func(r Response) bool { return r.Status != nil && !r.isShadow() }
	shadow := ofCluster(slices.DeleteFunc(slices.Clone(responses), isSource), problems)
	if !slices.ContainsFunc(responses, isSource) {
		return shadow
	}
	source := ofCluster(slices.DeleteFunc(slices.Clone(responses), Response.isShadow), problems)
	if source.State == Unchecked { // as etcd always is
		source.Text = "Unchecked: the health of the shadow's source is unknown"
		source.Redacted = source.Text
		source.Urgent = false
	}
	if slices.Index(worstFirst, source.State) < slices.Index(worstFirst, shadow.State) {
		return source
	}
	return shadow
}

func ofCluster(responses []Response, problems []*inspectpb.Problem) Verdict {
	c := summarize(responses)
	v := c.judge(problems, c.names)
	v.Redacted = c.judge(problems, nil).Text
	v.cluster = c
	return v
}

// judge checks for a split first, as each side may look healthy or merely degraded.
func (c *cluster) judge(problems []*inspectpb.Problem, n names) Verdict {
	urgent := func(state State, text, advice string) Verdict {
		return Verdict{State: state, Text: text, Advice: advice, Urgent: true}
	}
	switch {
	case len(c.sides) > 1 || len(c.otherCluster) > 0:
		return urgent(Split, "Split: members belong to different clusters: "+c.sidesText(n),
			adviceOtherCluster)
	case len(c.histories) > 1 || slices.ContainsFunc(problems, isOtherHistory):
		return urgent(Split, "Split: members have different histories", adviceOtherHistory)
	case len(c.responding) == 0:
		return urgent(Unchecked, "Unknown: no endpoint returned its status", "")
	case c.quorumLost() && c.unqueried:
		return urgent(NoQuorum, "Quorum lost: "+c.missingText(n),
			"If they are running, they may have quorum among themselves. "+adviceRestoreQuorum)
	case c.quorumLost():
		return urgent(NoQuorum, "Quorum lost: "+c.missingText(n), adviceRestoreQuorum)
	case c.leader == 0:
		reason := cmp.Or(c.missingText(n), "writes and linearizable reads fail")
		return urgent(NoQuorum, "No leader: "+reason, adviceRestoreQuorum)
	case len(c.missing) > 0:
		return urgent(Degraded, "Degraded: "+c.missingText(n), adviceStartMissing)
	case len(c.unhealthy) > 0:
		return urgent(Degraded, "Degraded: "+c.unhealthyText(n), adviceUnhealthy)
	case c.endpointDown:
		return urgent(Degraded, "Degraded: not all endpoints returned their status", "")
	}
	return c.judgeAvailable(slices.DeleteFunc(slices.Clone(problems), c.covers), n)
}

// judgeAvailable judges a cluster in which no member is known to be down or unhealthy.
func (c *cluster) judgeAvailable(problems []*inspectpb.Problem, n names) Verdict {
	var gap, advice string
	switch {
	case c.endpointFailed:
		gap = "not all endpoints returned their status"
	case len(c.unchecked) > 0:
		gap = "the health of " + n.list(c.unchecked) + " is unknown"
		advice = adviceUnchecked
	}
	switch {
	case len(problems) > 0:
		text := "Needs attention: " + english.Plural(len(problems), "problem", "")
		if gap != "" {
			text += ", and " + gap
		}
		urgent := slices.ContainsFunc(problems, (*inspectpb.Problem).GetUrgent)
		return Verdict{State: Attention, Text: text, Advice: advice, Urgent: urgent}
	case gap != "":
		text := "Unchecked: no problem was found, but " + gap
		return Verdict{State: Unchecked, Text: text, Advice: advice, Urgent: c.endpointFailed}
	}
	return Verdict{State: Healthy, Text: "Healthy: " + n.of(c.leader) + " is the leader"}
}
