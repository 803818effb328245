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
	startMissing  = "Start the missing members, or check the network."
	restoreQuorum = startMissing +
		" If they are permanently lost, see docs/disaster-recovery.md#recover-from-quorum-loss."
	chooseHistory = "Do not delete any data directory: the side without a leader may have " +
		"the only copy. See docs/disaster-recovery.md#members-have-different-histories."
	// differentHistory ends the problem of a member that drops a peer's messages.
	differentHistory = " has a different history than this member."
	// unhealthyPrefix begins the problem of an unhealthy member. Its cause and ")" follow.
	unhealthyPrefix = "This member is unhealthy ("
)

// census is what the responses to top show about the membership.
type census struct {
	responding []string
	leader     string // empty if no responding member has one
	// missing members do not respond, and no responding member is connected to them.
	missing []string
	// unqueried means that a missing member was not queried, so it may just be partitioned.
	unqueried             bool
	voters, missingVoters int // without pending ones
}

// takeCensus combines the responses. rows[i] belongs to all[i].
func takeCensus(all []memberAnswer, rows []show.TopMember) (c census) {
	var members []*inspectpb.Peer
	var applied, term, leader uint64
	alive := map[uint64]bool{}
	queried := map[uint64]bool{}
	for i, one := range all {
		queried[rows[i].ID] = true
		if one.failed == nil || !one.failed.down {
			alive[rows[i].ID] = true
		}
		if one.activity == nil {
			continue
		}
		c.responding = append(c.responding, rows[i].Name)
		for _, p := range one.activity.GetMembers() {
			alive[p.GetId()] = alive[p.GetId()] || p.GetReached()
		}
		if one.status.GetRaftAppliedIndex() >= applied {
			applied = one.status.GetRaftAppliedIndex()
			members = one.activity.GetMembers()
		}
		if one.status.GetLeader() != 0 && one.status.GetRaftTerm() >= term {
			term = one.status.GetRaftTerm()
			leader = one.status.GetLeader()
			c.leader = fmt.Sprintf("%x", leader)
		}
	}
	for _, p := range members {
		name := cmp.Or(p.GetName(), fmt.Sprintf("%x", p.GetId()))
		if p.GetId() == leader {
			c.leader = name
		}
		votes := !p.GetLearner() && !p.GetPending()
		if votes {
			c.voters++
		}
		if alive[p.GetId()] {
			continue
		}
		c.missing = append(c.missing, name)
		c.unqueried = c.unqueried || !queried[p.GetId()]
		if votes {
			c.missingVoters++
		}
	}
	slices.Sort(c.missing)
	slices.Sort(c.responding)
	c.responding = slices.Compact(c.responding)
	return c
}

func (c *census) quorumLost() bool {
	return c.missingVoters > 0 && c.voters-c.missingVoters <= c.voters/2
}

// absence is a clause such as "m2 and m3 are down".
func (c *census) absence() string {
	who := english.WordSeries(c.missing, "and") + english.PluralWord(len(c.missing), " is", " are")
	if c.unqueried {
		return who + " unreachable from " + english.WordSeries(c.responding, "and")
	}
	return who + " down"
}

// covers reports whether the verdict already states a problem. Problems have no codes, so it
// matches their texts, including those of earlier server versions.
func (c *census) covers(p show.TopProblem) bool {
	if strings.HasPrefix(p.Text, "No leader") {
		return c.leader == "" || c.quorumLost()
	}
	if p.Advice == restoreQuorum {
		return c.quorumLost()
	}
	return slices.ContainsFunc(c.missing, func(name string) bool {
		return p.Text == "Member "+name+" is unreachable." || p.Text == "Member "+name+" is not reached."
	})
}

// verdictOf sums up the cluster's health in one line, and returns the problems that it leaves out.
func verdictOf(all []memberAnswer, t show.Top) (v show.TopProblem, rest []show.TopProblem) {
	c := takeCensus(all, t.Members)
	rest = slices.DeleteFunc(slices.Clone(t.Problems), c.covers)
	unhealthy := unhealthyMembers(rest)
	v.Urgent = true
	switch {
	case len(c.responding) == 0:
		v.Text = "Unknown: no endpoint returned its status"
	case slices.ContainsFunc(rest, isSplit): // one side may look healthy
		v.Text = "Split: members have different histories"
		v.Advice = chooseHistory
		for i := range rest {
			if isSplit(rest[i]) {
				rest[i].Advice = "" // the verdict has it
			}
		}
	case c.quorumLost():
		v.Text = "Quorum lost: " + c.absence()
		v.Advice = restoreQuorum
		if c.unqueried {
			v.Advice = "If they are running, they may have quorum among themselves. " + restoreQuorum
		}
	case c.leader == "":
		v.Text = "No leader: writes and linearizable reads fail"
		v.Advice = restoreQuorum
		if len(c.missing) > 0 {
			v.Text = "No leader: " + c.absence()
		}
	case len(c.missing) > 0:
		v.Text = "Degraded: " + c.absence()
		v.Advice = startMissing
	case len(unhealthy) > 0:
		v.Text = "Degraded: " + english.WordSeries(unhealthy, "and") +
			english.PluralWord(len(unhealthy), " is", " are") + " unhealthy"
	case slices.ContainsFunc(all, func(one memberAnswer) bool { return one.failed != nil }):
		v.Text = "Degraded: not all endpoints returned their status"
	case len(rest) > 0:
		v.Text = "Needs attention: " + english.Plural(len(rest), "problem", "")
		v.Urgent = rest[0].Urgent // urgent problems come first
	default:
		v.Text = "Healthy: " + c.leader + " is the leader"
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

func isSplit(p show.TopProblem) bool { return strings.HasSuffix(p.Text, differentHistory) }

// pendingVoters returns the members that any response shows as pending. etcd's member list has them
// as voters.
func pendingVoters(all []memberAnswer) (ids []uint64) {
	for _, one := range all {
		for _, p := range one.activity.GetMembers() {
			if p.GetPending() {
				ids = append(ids, p.GetId())
			}
		}
	}
	return ids
}
