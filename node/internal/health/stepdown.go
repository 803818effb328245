package health

import (
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// This file has the handover of a leader that has a quorum for heartbeats, but not for entries.

// abstainTimeouts lets the followers miss their leader, and then campaign at least once.
const abstainTimeouts = 3

var (
	markCatchUpStalled = mark.Rare("a leader whose catch-up reads hang transfers leadership")
	markStepDown       = mark.Rare("a leader that cannot catch up a quorum steps down")
)

func (h *Handover) trackCommit(now port.Instant) {
	commit := h.env.Raft().BasicStatus().GetCommit()
	if commit != h.commit || commit == h.lastIndex() {
		h.commit = commit
		h.progressAt = now
	}
}

// hasLaggingFollower reports whether a responsive follower is unhealthy for lack of entries.
func (h *Handover) hasLaggingFollower() bool {
	lags := func(id uint64) bool {
		p := h.monitor.peer(port.MemberID(id))
		return h.monitor.isFresh(p) && p.report.cause == Lagging &&
			h.env.MatchIndex(port.MemberID(id)) < h.commit
	}
	conf := h.env.ConfState()
	return slices.ContainsFunc(conf.GetVoters(), lags) ||
		slices.ContainsFunc(conf.GetLearners(), lags)
}

// leaveStalled transfers leadership to a member that can catch up the lagging follower. If this
// member reaches none, the lagging follower may be part of its only quorum.
func (h *Handover) leaveStalled(now port.Instant) {
	to := h.successor(0, func(p *peer) bool { return p.hasReport && isFit(p) && h.hasFastDisk(p) })
	if to == 0 || now < h.retryAt {
		steppedDown := h.maybeStepDown(now)
		if steppedDown {
			h.env.Log(port.Warn, "stepping down because disk reads for a lagging follower hang, "+
				"and nothing commits; check this member's disk")
		}
		return
	}
	markCatchUpStalled.Hit()
	h.retryAt = now.Add(retryTimeouts * h.env.ElectionTimeout())
	h.env.Log(port.Warn, "transferring leadership because disk reads for a lagging follower "+
		"hang; check this member's disk", "to", to)
	h.begin(to)
}

// needsUnreadableSnapshot reports whether commits wait for a follower whose snapshot this leader
// cannot read. While entries commit, it reaches a current peer, which can repair a damaged value.
func (h *Handover) needsUnreadableSnapshot(now port.Instant) bool {
	return now.Sub(h.progressAt) >= h.env.ElectionTimeout() &&
		h.monitor.hooks.SnapshotUnreadable() && h.hasLaggingFollower()
}

// needsStalledFollower reports whether this leader reaches a quorum only with a follower whose WAL
// is stalled, while another voter is out of its reach.
func (h *Handover) needsStalledFollower() bool {
	voters := h.env.ConfState().GetVoters()
	var stalled, silent int
	for _, id := range voters {
		p := h.monitor.peer(port.MemberID(id))
		switch {
		case port.MemberID(id) == h.env.ID():
		case !h.monitor.isFresh(p):
			silent++
		case p.report.cause == WALStalled:
			stalled++
		}
	}
	return stalled > 0 && silent > 0 && len(voters)-stalled-silent <= len(voters)/2
}

// maybeStepDown ends a leadership under which nothing commits. Heartbeats succeed, so Raft would
// keep it. The leader steps down if a survey shows a quorum without it. Otherwise it stays: it
// still serves reads and renewals, which it could not after winning another election.
func (h *Handover) maybeStepDown(now port.Instant) (steppedDown bool) {
	m := h.monitor
	timeout := h.env.ElectionTimeout()
	switch {
	case now.Sub(h.progressAt) < timeout || h.hasOlderVoter():
		m.survey = survey{}
	case !m.survey.active:
		m.survey = survey{active: true, since: now}
	case slices.ContainsFunc(h.env.ConfState().GetVoters(), h.reportsOtherQuorum):
		markStepDown.Hit()
		h.stepDown(now)
		return true
	}
	return false
}

func (h *Handover) stepDown(now port.Instant) {
	h.monitor.survey = survey{}
	h.campaignAt = now.Add(abstainTimeouts * h.env.ElectionTimeout())
	h.raft.StepDown()
}

func (h *Handover) reportsOtherQuorum(id uint64) bool {
	p := h.monitor.peer(port.MemberID(id))
	return h.monitor.isFresh(p) && p.report.flags.has(otherQuorum)
}

// reachesOtherQuorum reports whether a quorum without the leader responds to this follower's
// survey. A member with a slow WAL does not count, as it could not store its vote in time.
func (m *Monitor) reachesOtherQuorum(now port.Instant) bool {
	if !m.survey.active || m.env.IsLeader() || m.walLatency.value > m.env.ElectionTimeout()/2 {
		return false
	}
	leader := m.peer(m.env.Leader())
	return m.quorumMax(func(p *peer) time.Duration {
		if p == leader || p.echoedAt == 0 || p.walStalled {
			return Forever
		}
		return now.Sub(p.echoedAt)
	}) <= m.env.ElectionTimeout()
}

// Abstains reports whether Raft's election timer must rest. A member that has just stepped down has
// the longest log, and would often win again. One with a stalled WAL would win pre-votes, but cannot
// store its own vote: each campaign would only raise its term, and so abort the others'.
func (h *Handover) Abstains() bool {
	if h.env.Leader() != 0 {
		return false
	}
	return h.env.Now() < h.campaignAt || h.monitor.hooks.WALWait() >= h.env.ElectionTimeout()
}
