package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

const (
	adviceStartMissing  = "Start the missing members, or check the network."
	adviceRestoreQuorum = adviceStartMissing +
		" If they are permanently lost, see docs/disaster-recovery.md#recover-from-quorum-loss."
	adviceSplitHistory = "Do not delete any data directory: the side without a leader may have " +
		"the only copy. See docs/disaster-recovery.md#members-have-different-histories."
	// differentHistorySuffix ends the problem of a member that drops a peer's messages.
	differentHistorySuffix = " has a different history than this member."
	// unhealthyPrefix begins the problem of an unhealthy member. Its cause and ")" follow.
	unhealthyPrefix = "This member is unhealthy ("
)

// memberSummary summarizes the membership from the responses to top.
type memberSummary struct {
	responding []string
	leader     string // empty if no responding member has one
	// missing members do not respond, and no responding member is connected to them.
	missing []string
	// unqueried means that a missing member was not queried, so it may just be partitioned.
	unqueried             bool
	voters, missingVoters int // without pending ones
}

// summarizeMembers combines the responses. rows[i] belongs to all[i].
func summarizeMembers(all []memberResponse, rows []show.TopMember) (summary memberSummary) {
	var members []*inspectpb.Peer
	var applied, term, leader uint64
	alive := map[uint64]bool{}
	queried := map[uint64]bool{}
	for i, resp := range all {
		queried[rows[i].ID] = true
		if resp.err == nil || !resp.err.down {
			alive[rows[i].ID] = true
		}
		if resp.activity == nil {
			continue
		}
		summary.responding = append(summary.responding, rows[i].Name)
		for _, p := range resp.activity.GetMembers() {
			alive[p.GetId()] = alive[p.GetId()] || p.GetReached()
		}
		if resp.status.GetRaftAppliedIndex() >= applied {
			applied = resp.status.GetRaftAppliedIndex()
			members = resp.activity.GetMembers()
		}
		if resp.status.GetLeader() != 0 && resp.status.GetRaftTerm() >= term {
			term = resp.status.GetRaftTerm()
			leader = resp.status.GetLeader()
			summary.leader = fmt.Sprintf("%x", leader)
		}
	}
	for _, p := range members {
		name := cmp.Or(p.GetName(), fmt.Sprintf("%x", p.GetId()))
		if p.GetId() == leader {
			summary.leader = name
		}
		votes := !p.GetLearner() && !p.GetPending()
		if votes {
			summary.voters++
		}
		if alive[p.GetId()] {
			continue
		}
		summary.missing = append(summary.missing, name)
		summary.unqueried = summary.unqueried || !queried[p.GetId()]
		if votes {
			summary.missingVoters++
		}
	}
	slices.Sort(summary.missing)
	slices.Sort(summary.responding)
	summary.responding = slices.Compact(summary.responding)
	return summary
}

func (s *memberSummary) quorumLost() bool {
	return s.missingVoters > 0 && s.voters-s.missingVoters <= s.voters/2
}

// missingText returns a clause such as "m2 and m3 are down".
func (s *memberSummary) missingText() string {
	subject := english.WordSeries(s.missing, "and") + english.PluralWord(len(s.missing), " is", " are")
	if s.unqueried {
		return subject + " unreachable from " + english.WordSeries(s.responding, "and")
	}
	return subject + " down"
}

// covers reports whether the verdict already states a problem. Problems have no codes, so it
// matches their texts, including those of earlier server versions.
func (s *memberSummary) covers(p show.TopProblem) bool {
	if strings.HasPrefix(p.Text, "No leader") {
		return s.leader == "" || s.quorumLost()
	}
	if p.Advice == adviceRestoreQuorum {
		return s.quorumLost()
	}
	return slices.ContainsFunc(s.missing, func(name string) bool {
		return p.Text == "Member "+name+" is unreachable." || p.Text == "Member "+name+" is not reached."
	})
}

// verdictOf sums up the cluster's health in one line, and returns the problems that it leaves out.
func verdictOf(all []memberResponse, t show.Top) (v show.TopProblem, rest []show.TopProblem) {
	summary := summarizeMembers(all, t.Members)
	rest = slices.DeleteFunc(slices.Clone(t.Problems), summary.covers)
	unhealthy := unhealthyMembers(rest)
	v.Urgent = true
	switch {
	case len(summary.responding) == 0:
		v.Text = "Unknown: no endpoint returned its status"
	case slices.ContainsFunc(rest, isSplit): // one side may look healthy
		v.Text = "Split: members have different histories"
		v.Advice = adviceSplitHistory
		for i := range rest {
			if isSplit(rest[i]) {
				rest[i].Advice = "" // the verdict has it
			}
		}
	case summary.quorumLost():
		v.Text = "Quorum lost: " + summary.missingText()
		v.Advice = adviceRestoreQuorum
		if summary.unqueried {
			v.Advice = "If they are running, they may have quorum among themselves. " + adviceRestoreQuorum
		}
	case summary.leader == "":
		v.Text = "No leader: writes and linearizable reads fail"
		v.Advice = adviceRestoreQuorum
		if len(summary.missing) > 0 {
			v.Text = "No leader: " + summary.missingText()
		}
	case len(summary.missing) > 0:
		v.Text = "Degraded: " + summary.missingText()
		v.Advice = adviceStartMissing
	case len(unhealthy) > 0:
		v.Text = "Degraded: " + english.WordSeries(unhealthy, "and") +
			english.PluralWord(len(unhealthy), " is", " are") + " unhealthy"
	case slices.ContainsFunc(all, func(resp memberResponse) bool { return resp.err != nil }):
		v.Text = "Degraded: not all endpoints returned their status"
	case len(rest) > 0:
		v.Text = "Needs attention: " + english.Plural(len(rest), "problem", "")
		v.Urgent = rest[0].Urgent // urgent problems come first
	default:
		v.Text = "Healthy: " + summary.leader + " is the leader"
		v.Urgent = false
	}
	return v, rest
}

// unhealthyMembers returns names with causes, such as "m2 (lagging)".
func unhealthyMembers(problems []show.TopProblem) (all []string) {
	for _, p := range problems {
		rest, found := strings.CutPrefix(p.Text, unhealthyPrefix)
		if !found {
			continue
		}
		cause, _, _ := strings.Cut(rest, ")")
		for _, name := range p.Members {
			all = append(all, name+" ("+cause+")")
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func isSplit(p show.TopProblem) bool { return strings.HasSuffix(p.Text, differentHistorySuffix) }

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
