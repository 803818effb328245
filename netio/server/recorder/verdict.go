package recorder

import (
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/verdict"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/inspectpb"
)

// Verdict sums up the cluster's health for the web UI, which can query only this member. a is this
// member's response, with Others.
func (r *Recorder) Verdict(a *inspectpb.ActivityResponse) *inspectpb.Verdict {
	status := r.source.Driver.Status()
	problems := slices.Clone(a.GetProblems())
	for _, peer := range a.GetOthers() {
		problems = append(problems, peerProblems(peer, a.GetMembers(), status.NextSnapshot)...)
	}
	self := verdict.Response{
		ID: uint64(status.ID), Activity: a,
		Status: &pb.StatusResponse{Leader: uint64(status.Leader)},
	}
	v := verdict.Of([]verdict.Response{self}, problems)
	return &inspectpb.Verdict{
		State:    string(v.State),
		Summary:  &inspectpb.Problem{Text: v.Text, Advice: v.Advice, Urgent: v.Urgent},
		Problems: slices.DeleteFunc(problems, v.Covers),
	}
}

// peerProblems repeats those checks of a peer that its time series allow, and words the results
// with its name. Its snapshots are assumed to be as large as this member's.
func peerProblems(
	peer *inspectpb.Numbers, members []*inspectpb.Peer, nextSnapshot int64,
) (problems []*inspectpb.Problem) {
	d := diagnosis{
		members: members, points: toPoints(peer), status: node.Status{NextSnapshot: nextSnapshot},
	}
	if len(d.points) > 0 {
		d.checkResources()
		d.checkDisk()
	}
	name := d.memberName(peer.GetMember())
	rename := strings.NewReplacer("This member", name, "this member", "that member")
	for _, p := range append(d.found, peer.GetDetails().GetCertificateProblems()...) {
		problems = append(problems, &inspectpb.Problem{
			Text: rename.Replace(p.GetText()), Advice: p.GetAdvice(), Urgent: p.GetUrgent(),
		})
	}
	return problems
}

// toPoints reverses toSeries. Another build may lack some series.
func toPoints(n *inspectpb.Numbers) []point {
	byName := map[string][]float64{}
	for _, s := range n.GetSeries() {
		byName[s.GetName()] = s.GetValues()
	}
	points := make([]point, len(n.GetUnixMs()))
	for i := range points {
		points[i].unixMillis = n.GetUnixMs()[i]
		for j := range series {
			points[i].values[j] = float32(noValue)
			if values := byName[series[j].name]; i < len(values) {
				points[i].values[j] = float32(values[i])
			}
		}
	}
	return points
}
