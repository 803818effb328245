package clusterhealth

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/detcd/detcd/node/inspectpb"
)

const (
	adviceStartMissing  = "Start the missing members, or check the network."
	adviceRestoreQuorum = adviceStartMissing +
		" If they are permanently lost, see docs/disaster-recovery.md#recover-from-quorum-loss."
	adviceOtherHistory = "Do not delete any data directory: the side without a leader may have " +
		"the only copy. See docs/disaster-recovery.md#members-have-different-histories."
	adviceOtherCluster = "Both sides may accept writes. After a recovery or restore, stop the " +
		"members that run on old data, and keep their data directories: see " +
		"docs/disaster-recovery.md#recover-from-quorum-loss. Otherwise correct the endpoints or " +
		"peer URLs."
	adviceUnhealthy = "See docs/monitoring.md#health."
	adviceUnchecked = "To check all members, use top with --cluster."
)

// Problems have no codes, so they are recognized by their texts, which older members send too.
const (
	// UnhealthyPrefix begins the problem of an unhealthy member. Its cause and ")" follow.
	UnhealthyPrefix = "This member is unhealthy ("

	otherHistorySuffix = " has a different history than this member."
	otherClusterSuffix = " belongs to a different cluster than this member."
)

// OtherHistory returns the problem of a member that drops a peer's messages.
func OtherHistory(peer string) *inspectpb.Problem {
	return urgentProblem(peer+otherHistorySuffix, adviceOtherHistory)
}

// OtherCluster returns the problem of a member that finds another cluster at a peer's URL.
func OtherCluster(peer string) *inspectpb.Problem {
	return urgentProblem(peer+otherClusterSuffix, adviceOtherCluster)
}

// NoResponse returns the problem of a client that cannot reach a quorum of the voters.
func NoResponse(down, voters int) *inspectpb.Problem {
	return urgentProblem(fmt.Sprintf("No response from %d of %d voting members. If they are "+
		"down, quorum is lost and writes fail.", down, voters), adviceRestoreQuorum)
}

// NoSpaceEffect describes a NOSPACE alarm. exhaustedQuota is 0 if the quota is not its cause.
func NoSpaceEffect(exhaustedQuota int64) string {
	const effect = "writes that add data are rejected"
	if exhaustedQuota == 0 {
		return effect
	}
	return "the data has reached the quota of " + humanize.Bytes(uint64(exhaustedQuota)) + ", so " +
		effect
}

func urgentProblem(text, advice string) *inspectpb.Problem {
	return &inspectpb.Problem{Text: text, Advice: advice, Urgent: true}
}

func isOtherHistory(p *inspectpb.Problem) bool {
	return strings.HasSuffix(p.GetText(), otherHistorySuffix)
}

func isNoLeader(p *inspectpb.Problem) bool { return strings.HasPrefix(p.GetText(), "No leader") }

func isNoResponse(p *inspectpb.Problem) bool { return p.GetAdvice() == adviceRestoreQuorum }

// unreachableMember returns the subject of a problem such as "Member m2 is unreachable.", or "".
func unreachableMember(p *inspectpb.Problem) string {
	for _, suffix := range []string{" is unreachable.", " is not reached."} {
		if subject, found := strings.CutSuffix(p.GetText(), suffix); found {
			return strings.TrimPrefix(subject, "Member ")
		}
	}
	return ""
}

// Covers reports whether the verdict already states or explains a problem. A split explains all
// outages, whose own advice is harmful then: a started member may give the wrong side a quorum.
func (v Verdict) Covers(p *inspectpb.Problem) bool {
	if v.State == Split {
		return p.GetText() == v.Text || isNoLeader(p) || isNoResponse(p) || unreachableMember(p) != "" ||
			strings.HasSuffix(p.GetText(), otherClusterSuffix)
	}
	return v.cluster.covers(p)
}

func (c *cluster) covers(p *inspectpb.Problem) bool {
	switch {
	case isNoLeader(p):
		return c.leader == 0 || c.quorumLost()
	case isNoResponse(p):
		return c.quorumLost()
	}
	name := unreachableMember(p)
	return slices.ContainsFunc(c.missing, func(id uint64) bool { return c.names.of(id) == name })
}
