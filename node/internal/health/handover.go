package health

import (
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// Handover is the task that moves leadership to a better member. Its reasons are, in order:
//
//  1. The leader is unhealthy, its CatchUpLane hangs, or its only quorum has a stalled WAL or
//     needs a snapshot that it cannot read. It still sends heartbeats, so no election would start.
//  2. Its round trip to a quorum is slow, and a survey shows that a follower's takes under half.
//  3. It is configured to avoid leadership, and a survey shows a follower that would not be slow.
//
// Raft takes no proposals during a transfer, so attempts are spaced. If all members are equally
// slow, none is better, and there is no transfer.
type Handover struct {
	core.NopTask
	env     *core.Env
	monitor *Monitor
	raft    *core.RawNode
	// lastIndex returns the end of this member's log.
	lastIndex func() uint64
	// retryAt delays the next attempt of an unhealthy leader.
	retryAt port.Instant
	// surveyAt delays the next survey, by backoff after an attempt. Both outlast a term, so that
	// members cannot pass leadership back and forth.
	surveyAt port.Instant
	backoff  time.Duration
	attempt  attempt
	// commit is the leader's commit index, and progressAt when it last advanced or covered the log.
	commit     uint64
	progressAt port.Instant
	// campaignAt delays this member's campaigns after it has stepped down.
	campaignAt port.Instant
}

// attempt is a transfer in progress. Its target must have the log up to last, and had it up to
// match when Raft was last asked.
type attempt struct {
	to          port.MemberID
	last, match uint64
}

// Durations in election timeouts.
const (
	// retryTimeouts leaves as much time for writes as a failed transfer takes from them.
	retryTimeouts = 2
	// electionTimeouts is how long followers may take to campaign after their leader steps down.
	electionTimeouts = 2
	// restTimeouts is the pause after a survey that has found no better member.
	restTimeouts = 5
	// stableTimeouts is for how long a follower must be healthy to be preferred without need.
	stableTimeouts = 10
	minBackoff     = 10
	maxBackoff     = 320
)

// NewHandover returns the task that gives up leadership.
func NewHandover(
	env *core.Env, monitor *Monitor, raft *core.RawNode, lastIndex func() uint64,
) *Handover {
	return &Handover{env: env, monitor: monitor, raft: raft, lastIndex: lastIndex}
}

var (
	markStalledLeader = mark.Rare("a leader whose disk stalls hands leadership over")
	markAllStalled    = mark.Rare("a leader's disk stalls, and nobody has more of the log on " +
		"a disk")
	markSlowLeader  = mark.Rare("a slow leader hands leadership to a faster member")
	markNoneFaster  = mark.Rare("a survey finds no better leader")
	markAvoidLeader = mark.Staged("a leader that avoids leadership hands it over")
)

// BeginTerm implements core.Task.
func (h *Handover) BeginTerm(uint64) {
	h.retryAt = 0
	h.progressAt = h.env.Now()
	h.attempt = attempt{}
}

func (h *Handover) begin(to port.MemberID) {
	h.attempt = attempt{to, h.lastIndex(), h.env.MatchIndex(to)}
	h.raft.TransferLeadership(to)
}

var (
	markTransferExtended = mark.Rare("a leadership transfer waits for a target that catches up")
	markLongBacklog      = mark.Staged("a leader steps down, as its backlog delays a transfer")
)

// ExtendTransfer restarts a transfer whose target still catches up. Raft gives up after an election
// timeout, which a slow leader may need for its backlog alone. New proposals would wait behind that
// backlog anyway. It must follow Raft's tick at once, or they would add to it.
//
// If the rest of the backlog would take longer than an election, the leader steps down instead.
func (h *Handover) ExtendTransfer() {
	a := &h.attempt
	if a.to == 0 || h.env.Raft().BasicStatus().LeadTransferee != 0 {
		return
	}
	match := h.env.MatchIndex(a.to)
	if !h.env.IsLeader() || match <= a.match || match >= a.last || !isFit(h.monitor.peer(a.to)) {
		*a = attempt{}
		return
	}
	backlog := a.last - match
	if backlog > electionTimeouts*(match-a.match) && h.reportsOtherQuorum(uint64(a.to)) {
		markLongBacklog.Hit()
		h.env.Log(port.Warn, "stepping down because replication is too slow for a leadership "+
			"transfer; check this member's network", "to", a.to, "backlog-entries", backlog)
		*a = attempt{}
		h.stepDown(h.env.Now())
		return
	}
	markTransferExtended.Hit()
	a.match = match
	h.raft.TransferLeadership(a.to)
}

// Tick implements core.Task. It must follow Monitor.Tick.
func (h *Handover) Tick(now port.Instant) {
	if !h.env.IsLeader() || h.env.Stopping() || h.env.Err() != nil || h.attempt.to != 0 {
		return
	}
	m := h.monitor
	timeout := h.env.ElectionTimeout()
	cause := m.verdict.Cause
	if cause == Healthy && m.hooks.LowOnDisk() {
		cause = DiskFull // another leader may find a quorum with space
	}
	h.trackCommit(now)
	if cause != Healthy {
		h.leaveUnhealthy(now, cause)
	}
	if h.attempt.to == 0 && m.catchUpStalled && h.hasLaggingFollower() {
		h.leaveStalled(now)
		return
	}
	if h.attempt.to == 0 && h.needsUnreadableSnapshot(now) {
		if h.maybeStepDown(now) {
			h.env.Log(port.Warn, "stepping down because the snapshot for a lagging follower is "+
				"unreadable, and nothing commits; check this member's disk")
		}
		return
	}
	if h.attempt.to == 0 && h.needsStalledFollower() {
		steppedDown := h.maybeStepDown(now)
		if steppedDown {
			h.env.Log(port.Warn, "stepping down because nothing commits: a follower's WAL is "+
				"stalled, and others are unreachable; check this member's network")
		}
		return
	}
	if cause != Healthy {
		m.survey = survey{}
		return
	}
	slow := m.isSlowLeader()
	avoids := h.env.Config().AvoidLeadership && h.successor(0, h.isPreferred) != 0
	switch {
	case !slow && !avoids || now < h.surveyAt || h.hasOlderVoter():
		m.survey = survey{}
	case !m.survey.active:
		m.survey = survey{active: true, since: now}
	default:
		m.survey.successors = m.selectVoters(func(p *peer) bool {
			return m.isFresh(p) && h.isBetter(p, slow)
		})
		if m.survey.complete(now, timeout) {
			h.leaveSurveyed(now, slow)
		}
	}
}

// leaveUnhealthy tries to hand over to a healthy follower. After a stalled write, that follower
// must have a clearly faster disk, and entries on it that this member lacks. It may be low on disk
// space if no other qualifies, as under the NOSPACE alarm.
func (h *Handover) leaveUnhealthy(now port.Instant, cause Cause) {
	if cause == NoQuorum || now < h.retryAt {
		return // without a quorum, Raft steps down
	}
	var minMatch uint64
	if cause == WALStalled {
		minMatch = h.env.MatchIndex(h.env.ID()) + 1
	}
	faster := func(p *peer) bool { return 2*p.report.walLatency < h.monitor.walLatency.value }
	to := h.successor(minMatch, func(p *peer) bool {
		if cause == WALStalled {
			return isFit(p) && faster(p)
		}
		return p.hasReport && isFit(p) && (cause == DiskFull || h.hasFastDisk(p))
	})
	if to == 0 && cause == WALStalled {
		to = h.successor(minMatch, func(p *peer) bool {
			return p.report.cause == Healthy && faster(p)
		})
	}
	if to == 0 {
		markAllStalled.HitIf(cause == WALStalled)
		return
	}
	markStalledLeader.HitIf(cause == WALStalled)
	h.retryAt = now.Add(retryTimeouts * h.env.ElectionTimeout())
	h.env.Log(port.Warn, "transferring leadership because this member is unhealthy", "to", to,
		"cause", cause.String())
	h.begin(to)
}

// isBetter reports whether a follower would lead better, by its survey result. The margins keep the
// reasons from alternating: a preferred follower will not find this member twice as fast.
func (h *Handover) isBetter(p *peer, slow bool) bool {
	m := h.monitor
	rtt := p.report.quorumRTT
	faster := slow && 2*rtt < m.quorumRTT
	preferred := h.env.Config().AvoidLeadership && h.isPreferred(p) &&
		rtt < max(m.slowRTT()/2, m.quorumRTT*3/2)
	return isFit(p) && h.hasFastDisk(p) && (faster || preferred)
}

// leaveSurveyed hands over if the survey shows a better follower.
func (h *Handover) leaveSurveyed(now port.Instant, slow bool) {
	m := h.monitor
	timeout := h.env.ElectionTimeout()
	to := h.successor(0, func(p *peer) bool {
		return p.report.flags.has(surveyed) && h.isBetter(p, slow)
	})
	if to == 0 {
		// The followers' results take a round trip to arrive.
		if now.Sub(m.survey.since) > (surveyTimeouts+1)*timeout {
			markNoneFaster.Hit()
			h.surveyAt = now.Add(restTimeouts * timeout)
		}
		return
	}
	if now.Sub(h.surveyAt) > maxBackoff*timeout {
		h.backoff = 0
	}
	h.backoff = min(max(2*h.backoff, minBackoff*timeout), maxBackoff*timeout)
	h.surveyAt = now.Add(h.backoff)
	if slow {
		markSlowLeader.Hit()
		h.env.Log(port.Warn, "transferring leadership because this member is slow", "to", to,
			"quorum-rtt", m.quorumRTT, "successor-quorum-rtt", m.peer(to).report.quorumRTT)
	} else {
		markAvoidLeader.Hit()
		h.env.Log(port.Info, "transferring leadership because this member avoids it", "to", to)
	}
	h.begin(to)
}

// Successor returns the best follower to lead after this member stops, or 0.
func (h *Handover) Successor() port.MemberID {
	if to := h.successor(0, func(p *peer) bool { return isFit(p) && h.hasFastDisk(p) }); to != 0 {
		return to
	}
	return h.env.Successor(0)
}

// successor returns the best eligible follower, or 0. Those that avoid leadership come last.
func (h *Handover) successor(minMatch uint64, eligible func(*peer) bool) port.MemberID {
	for _, unwanted := range [...]flags{avoidsLeadership, 0} {
		to := h.env.SuccessorAmong(minMatch, func(id port.MemberID) bool {
			p := h.monitor.peer(id)
			return !p.report.flags.has(unwanted) && eligible(p)
		})
		if to != 0 {
			return to
		}
	}
	return 0
}

// isFit reports whether nothing in a follower's report speaks against it as a leader.
func isFit(p *peer) bool {
	return p.report.cause == Healthy && !p.report.flags.has(lowOnDisk|catchUpStalled)
}

func (h *Handover) hasFastDisk(p *peer) bool {
	return p.report.walLatency <= max(h.env.ElectionTimeout()/2, h.monitor.walLatency.value)
}

// isPreferred reports whether a follower is worth leaving a working leader for.
func (h *Handover) isPreferred(p *peer) bool {
	return p.hasReport && !p.report.flags.has(avoidsLeadership) && isFit(p) &&
		h.env.Now().Sub(p.healthySince) >= stableTimeouts*h.env.ElectionTimeout()
}

// hasOlderVoter reports whether a running voter would not understand pings.
func (h *Handover) hasOlderVoter() bool {
	for _, id := range h.env.ConfState().GetVoters() {
		if p := h.monitor.peer(port.MemberID(id)); !p.hasReport && h.monitor.isFresh(p) {
			return true
		}
	}
	return false
}
