package health

import (
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// Handover is the task that moves leadership away from a member that still sends heartbeats, so
// that no election would start. It has two rules:
//
//   - The leader transfers to a follower that has a lesser handicap.
//   - It steps down if it cannot store writes in time, no transfer can work, and a survey shows a
//     quorum without it that can. Otherwise it stays: it still serves.
//
// Latency triggers neither: a distant leader stays, as in etcd.
type Handover struct {
	core.NopTask
	env     *core.Env
	monitor *Monitor
	timer   *ElectionTimer
	raft    *core.RawNode
	log     Replication

	// transfers and stepDowns outlast a term, so that members cannot pass leadership back and forth.
	transfers, stepDowns backoff
	// transferred is set if a transfer was attempted for the current need.
	transferred bool

	// queueing is how long the entries sent so far would occupy the slowest supported link.
	queueing time.Duration
	// progress is the most that followers have received of the log up to commit. progressAt is when
	// either last grew, or the whole log was committed.
	commit, progress uint64
	progressAt       port.Instant
}

// Replication is the leader's state outside Raft.
type Replication struct {
	// LastIndex returns the end of this member's log.
	LastIndex func() uint64
	// Chunks returns a follower's progress in a snapshot transfer.
	Chunks func(port.MemberID) uint32
}

// Durations in election timeouts.
const (
	// retryTimeouts leaves as much time for writes as a failed transfer takes from them.
	retryTimeouts = 2
	// abstainTimeouts lets the followers miss their leader, and then campaign at least once.
	abstainTimeouts = 3
	// stuckTimeouts exceeds two WAL writes of maxWALTimeouts in a row.
	stuckTimeouts = 2*maxWALTimeouts + 1
	// stableTimeouts is for how long a follower must be healthy to be preferred without need.
	stableTimeouts = 10
	maxQueueing    = 20
	// calmTimeouts without need for an attempt reset its backoff.
	calmTimeouts = 60
	minBackoff   = 10
	maxBackoff   = 320
)

// byteTime is the time for one byte on the slowest link that is expected to carry a leader's
// traffic: 2 Mbit/s.
const byteTime = 4 * time.Microsecond

// handicap ranks what speaks against a member as leader.
type handicap int

const (
	noHandicap handicap = iota
	avoids
	// impaired is a member that is low on disk space.
	impaired
	// failing is a member whose WAL is stalled or about to fail.
	failing
)

func handicapOf(cause Cause, f flags) handicap {
	switch {
	case cause == WALStalled || cause == DiskFull || f.has(outOfSpace):
		return failing
	case f.has(lowOnDisk):
		return impaired
	case f.has(avoidsLeadership):
		return avoids
	}
	return noHandicap
}

// NewHandover returns the task that gives up leadership.
func NewHandover(
	env *core.Env, monitor *Monitor, timer *ElectionTimer, raft *core.RawNode, log Replication,
) *Handover {
	return &Handover{env: env, monitor: monitor, timer: timer, raft: raft, log: log}
}

var (
	markStalledLeader = mark.Rare("a leader whose disk stalls hands leadership over")
	markAvoidLeader   = mark.Staged("a leader that avoids leadership hands it over")
	markNoneBetter    = mark.Rare("a stalled or full leader finds no better member")
	markStepDown      = mark.Rare("a leader steps down for a quorum without it")
)

// BeginTerm implements core.Task.
func (h *Handover) BeginTerm(uint64) {
	h.transferred = false
	h.queueing = 0
	h.progress = 0
	h.progressAt = h.env.Now()
}

// EntrySent records the size of an entry that was sent to a follower.
func (h *Handover) EntrySent(bytes int) { h.queueing += time.Duration(bytes) * byteTime }

// Tick implements core.Task. It must follow Monitor.Tick.
func (h *Handover) Tick(now port.Instant) {
	if !h.env.IsLeader() || h.env.Stopping() || h.env.Err() != nil {
		return
	}
	h.measure(now)
	timeout := h.env.ElectionTimeout()
	own := handicapOf(h.monitor.verdict.Cause, h.monitor.ownFlags())
	stuck := now.Sub(h.progressAt) > stuckTimeouts*timeout+h.queueing
	lacksSpace := h.needsLowVoter()
	troubled := own > avoids || stuck || lacksSpace
	h.monitor.surveying = troubled && !h.monitor.anyPeer(h.isOlderVoter)
	h.transferred = h.transferred && troubled
	if !troubled && own != avoids || h.env.Raft().BasicStatus().LeadTransferee != 0 {
		return
	}

	to := h.successor(func(id port.MemberID) bool { return h.improves(id, own) != "" })
	markNoneBetter.HitIf(to == 0 && own != avoids)
	recent := now.Sub(h.transfers.at) < retryTimeouts*timeout
	failed := own > avoids && h.transferred && to != 0 && recent
	stuck = stuck || lacksSpace && h.anyReports(otherQuorumHasSpace)
	switch {
	case (failed || stuck && h.stepDowns.due(now)) && h.anyReports(otherQuorum):
		h.stepDown(now, failed)
	case to != 0 && (h.transfers.due(now) || own == failing && !recent):
		h.transfer(now, to, h.improves(to, own))
	}
}

// measure updates queueing and progress.
func (h *Handover) measure(now port.Instant) {
	timeout, tick := h.env.ElectionTimeout(), h.env.Config().TickInterval
	h.queueing = min(max(h.queueing-tick, 0), maxQueueing*timeout)
	commit := h.env.Raft().BasicStatus().GetCommit()
	var progress uint64
	for _, id := range h.env.ConfState().GetVoters() {
		follower := port.MemberID(id)
		progress += min(h.env.MatchIndex(follower), commit) + uint64(h.log.Chunks(follower))
	}
	if commit != h.commit || commit == h.log.LastIndex() || progress > h.progress {
		h.commit = commit
		h.progress = progress
		h.progressAt = now
	}
}

// The reasons for a transfer, as they are logged.
const (
	reasonStalled  = "this member is unhealthy"
	reasonImpaired = "this member's disk is low on space"
	reasonAvoids   = "this member avoids it"
)

// improves returns why a follower would lead better than this member, or "".
func (h *Handover) improves(id port.MemberID, own handicap) (reason string) {
	m, p := h.monitor, h.monitor.peer(id)
	r := &p.report
	theirs := handicapOf(r.cause, r.flags)
	if m.verdict.Cause == WALStalled {
		// An entry that only the follower has on disk is proof even from a build without reports.
		ahead := h.env.MatchIndex(id) > h.env.MatchIndex(h.env.ID())
		if ahead && r.cause == Healthy && 2*r.walLatency < m.walLatency.value {
			return reasonStalled
		}
		return ""
	}
	switch {
	case !h.isCandidate(p, own) || r.cause != Healthy || theirs >= own:
	case own > avoids:
		return reasonImpaired
	case h.isPreferred(id):
		return reasonAvoids
	}
	return ""
}

// isCandidate reports whether a follower is known well enough, and has the disk, to lead.
func (h *Handover) isCandidate(p *peer, own handicap) bool {
	return p.hasReport && p.heardAt >= h.monitor.termAt && (own == failing || h.hasFastDisk(p))
}

func (h *Handover) transfer(now port.Instant, to port.MemberID, reason string) {
	markStalledLeader.HitIf(reason == reasonStalled)
	markAvoidLeader.HitIf(reason == reasonAvoids)
	level := port.Warn
	if reason == reasonAvoids {
		level = port.Info
	}
	h.env.Log(level, "transferring leadership because "+reason, "to", to,
		"cause", h.monitor.verdict.Cause.String())
	h.transfers.record(now, h.env.ElectionTimeout())
	h.transferred = true
	h.raft.TransferLeadership(to)
}

func (h *Handover) stepDown(now port.Instant, transferFailed bool) {
	markStepDown.Hit()
	reason := "the leadership transfer has failed"
	if !transferFailed {
		reason = "nothing commits, or only with a disk that is low on space"
		h.stepDowns.record(now, h.env.ElectionTimeout())
	}
	h.env.Log(port.Warn, "stepping down for a quorum of the other members; check this member's "+
		"disk and network", "reason", reason)
	h.monitor.surveying = false
	h.monitor.avoidUntil = now.Add(stableTimeouts * h.env.ElectionTimeout())
	h.timer.resumeAt = now.Add(abstainTimeouts * h.env.ElectionTimeout())
	h.raft.StepDown()
}

// backoff spaces attempts by a pause that doubles. at is the time of the last one.
type backoff struct {
	at    port.Instant
	pause time.Duration
}

func (b *backoff) due(now port.Instant) bool { return now.Sub(b.at) >= b.pause }

func (b *backoff) record(now port.Instant, electionTimeout time.Duration) {
	if now.Sub(b.at) > b.pause+calmTimeouts*electionTimeout {
		b.pause = 0
	}
	b.pause = min(max(2*b.pause, minBackoff*electionTimeout), maxBackoff*electionTimeout)
	b.at = now
}

// Successor returns the best follower to lead after this member stops or is removed, or 0.
func (h *Handover) Successor() port.MemberID {
	to := h.successor(func(id port.MemberID) bool {
		p := h.monitor.peer(id)
		return p.report.cause == Healthy && h.hasFastDisk(p)
	})
	if to == 0 {
		to = h.env.Successor(0)
	}
	return to
}

// successor returns an eligible follower with the least handicap, or 0.
func (h *Handover) successor(eligible func(port.MemberID) bool) (to port.MemberID) {
	for most := noHandicap; most <= failing && to == 0; most++ {
		to = h.env.SuccessorAmong(0, func(id port.MemberID) bool {
			r := &h.monitor.peer(id).report
			return handicapOf(r.cause, r.flags) <= most && eligible(id)
		})
	}
	return to
}

func (h *Handover) hasFastDisk(p *peer) bool {
	return p.report.walLatency <= max(h.env.ElectionTimeout()/2, h.monitor.walLatency.value)
}

// isPreferred reports whether a follower is worth leaving a working leader for.
func (h *Handover) isPreferred(id port.MemberID) bool {
	p := h.monitor.peer(id)
	return p.hasReport && handicapOf(p.report.cause, p.report.flags) == noHandicap &&
		h.env.Now().Sub(p.healthySince) >= stableTimeouts*h.env.ElectionTimeout()
}

// isOlderVoter reports whether a member would get pings, and not understand them.
func (h *Handover) isOlderVoter(id port.MemberID, p *peer) bool {
	return !p.hasReport && slices.Contains(h.env.ConfState().GetVoters(), uint64(id))
}

// needsLowVoter reports that this leader commits only under the NOSPACE alarm, and misses a voter
// that another leader may reach. If it hears all, no other would do better.
func (h *Handover) needsLowVoter() bool {
	var low, missing bool
	for _, id := range h.env.ConfState().GetVoters() {
		p := h.monitor.peer(port.MemberID(id))
		fresh := h.monitor.isFresh(p)
		low = low || fresh && p.report.flags.has(lowOnDisk)
		missing = missing || !fresh && port.MemberID(id) != h.env.ID()
	}
	return h.monitor.Quorum().Space != core.Enough && low && missing
}

func (h *Handover) anyReports(f flags) bool {
	return h.monitor.anyPeer(func(_ port.MemberID, p *peer) bool { return p.report.flags.has(f) })
}
