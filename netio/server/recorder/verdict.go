package recorder

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node/inspectpb"
)

// Verdict sums up the cluster's health for the web UI, which can query only this member. a is this
// member's response, with Others.
func (r *Recorder) Verdict(a *inspectpb.ActivityResponse) *inspectpb.Verdict {
	status := r.source.Driver.Status()
	problems := append(allProblems(a), r.clockSkew(a.GetMembers())...)
	self := clusterhealth.Response{
		ID: uint64(status.ID), Activity: a,
		Status: &pb.StatusResponse{Leader: uint64(status.Leader)},
	}
	v := clusterhealth.Of([]clusterhealth.Response{self}, problems)
	return &inspectpb.Verdict{
		State:    string(v.State),
		Summary:  &inspectpb.Problem{Text: v.Text, Advice: v.Advice, Urgent: v.Urgent},
		Problems: slices.DeleteFunc(problems, v.Covers),
	}
}

// clockSkew returns the problem, if any, of the clocks at the last PeerNumbers.
func (r *Recorder) clockSkew(members []*inspectpb.Peer) []*inspectpb.Problem {
	offsets := r.peers.clockOffsets.Load()
	if offsets == nil {
		return nil
	}
	var clocks []clusterhealth.Clock
	for _, m := range members {
		if offset, known := (*offsets)[m.GetId()]; known {
			name := cmp.Or(m.GetName(), fmt.Sprintf("%x", m.GetId()))
			clocks = append(clocks, clusterhealth.Clock{Member: name, Offset: offset})
		}
	}
	return clusterhealth.ClockSkew(clocks)
}

// allProblems returns this member's problems, and those that only its peers have found.
func allProblems(a *inspectpb.ActivityResponse) []*inspectpb.Problem {
	all := slices.Clone(a.GetProblems())
	for _, peer := range a.GetOthers() {
		name := (&diagnosis{members: a.GetMembers()}).memberName(peer.GetMember())
		for _, p := range peer.GetProblems() {
			text := name + " reports: " + p.GetText()
			same := func(own *inspectpb.Problem) bool { return own.GetText() == p.GetText() }
			if rest, found := strings.CutPrefix(p.GetText(), "This member"); found {
				text = name + rest
			} else if slices.ContainsFunc(a.GetProblems(), same) {
				continue
			}
			all = append(all, &inspectpb.Problem{Text: text, Advice: p.GetAdvice(), Urgent: p.GetUrgent()})
		}
	}
	return all
}
