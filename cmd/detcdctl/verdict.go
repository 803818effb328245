package main

import (
	"cmp"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node/inspectpb"
)

// judge returns the verdict of top and report, and all problems, urgent ones first. all[i] is the
// response of pr.members[i].
func (pr *prober) judge(all []memberResponse) (clusterhealth.Verdict, []show.TopProblem) {
	problems := append(pr.problems(pendingVoters(all)), collectProblems(all)...)
	slices.SortStableFunc(problems, func(a, b show.TopProblem) int {
		return -cmp.Compare(urgency(a), urgency(b))
	})
	var found []*inspectpb.Problem
	for _, p := range problems {
		found = append(found, fromTopProblem(p))
	}
	responses := pr.evidence(all)
	if u := pr.unlisted; u != nil {
		v := clusterhealth.Of(slices.Concat(u.responses(), responses), found)
		if v.State == clusterhealth.Split {
			return v, problems
		}
	}
	return clusterhealth.Of(responses, found), problems
}

func (pr *prober) evidence(all []memberResponse) (responses []clusterhealth.Response) {
	for i, resp := range all {
		r := clusterhealth.Response{
			ID:       cmp.Or(resp.status.GetHeader().GetMemberId(), pr.members[i].info.GetID()),
			Activity: resp.activity, Down: resp.err != nil && resp.err.down,
		}
		// After any other error it may be a shadow, whose cluster ID is no sign of a split.
		if resp.activity != nil || resp.err.code == codes.Unimplemented {
			r.Status = resp.status
		}
		responses = append(responses, r)
	}
	return responses
}

// setVerdict adds the verdict to a display. In a split, it withdraws the advice to start members.
func setVerdict(t *show.Top, v clusterhealth.Verdict) {
	t.State = string(v.State)
	t.Verdict = show.TopProblem{Text: v.Text, Advice: v.Advice, Urgent: v.Urgent}
	if v.State != clusterhealth.Split {
		return
	}
	correctAdvice(t.Problems, v)
	t.Problems = slices.Insert(t.Problems, 0, t.Verdict) // perhaps no member knows of it
	for i := range t.Members {
		if t.Members[i].Error == connectionRefused {
			t.Members[i].Advice = ""
		}
	}
}

// correctAdvice gives the advice for a split to the problems that it explains.
func correctAdvice(problems []show.TopProblem, v clusterhealth.Verdict) {
	for i, p := range problems {
		if v.State == clusterhealth.Split && v.Covers(fromTopProblem(p)) {
			problems[i].Advice = v.Advice
		}
	}
}

// withoutRepeats drops the problems and the advice that the verdict has.
func withoutRepeats(problems []show.TopProblem, v clusterhealth.Verdict) (rest []show.TopProblem) {
	for _, p := range problems {
		if v.Covers(fromTopProblem(p)) {
			continue
		}
		if p.Advice == v.Advice {
			p.Advice = ""
		}
		rest = append(rest, p)
	}
	return rest
}

func toTopProblem(p *inspectpb.Problem) show.TopProblem {
	return show.TopProblem{Text: p.GetText(), Advice: p.GetAdvice(), Urgent: p.GetUrgent()}
}

func fromTopProblem(p show.TopProblem) *inspectpb.Problem {
	return &inspectpb.Problem{Text: p.Text, Advice: p.Advice, Urgent: p.Urgent}
}

// pendingVoters returns the members that any response shows as pending. They do not count toward
// quorum yet, but etcd's member list has them as voters.
func pendingVoters(all []memberResponse) (ids []uint64) {
	for _, resp := range all {
		for _, p := range resp.activity.GetMembers() {
			if p.GetPending() {
				ids = append(ids, p.GetId())
			}
		}
	}
	return ids
}
