package health

import (
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// Handover is the task that moves leadership away from a member that still sends heartbeats, so
// that no election would start. It measures and acts, and leadershipPolicy decides.
type Handover struct {
	core.NopTask
	env     *core.Env
	monitor *Monitor
	timer   *ElectionTimer
	raft    *core.RawNode
	log     Replication

	leadershipPolicy leadershipPolicy
	// sent is the size of the entries that were sent since the last tick.
	sent int
}

// Replication is the leader's state outside Raft.
type Replication struct {
	// LastIndex returns the end of this member's log.
	LastIndex func() uint64
	// Chunks returns a follower's progress in a snapshot transfer.
	Chunks func(port.MemberID) uint32
}

// NewHandover returns the task that gives up leadership.
func NewHandover(
	env *core.Env, monitor *Monitor, timer *ElectionTimer, raft *core.RawNode, log Replication,
) *Handover {
	return &Handover{env: env, monitor: monitor, timer: timer, raft: raft, log: log}
}

// BeginTerm implements core.Task.
func (h *Handover) BeginTerm(uint64) {
	h.leadershipPolicy = h.leadershipPolicy.inNewTerm(h.env.Now())
	h.sent = 0
}

// EntrySent records the size of an entry that was sent to a follower.
func (h *Handover) EntrySent(bytes int) { h.sent += bytes }

// Successor returns the best follower to lead after this member stops or is removed, or 0.
func (h *Handover) Successor() port.MemberID {
	l := h.measure()
	return l.bestSuccessor()
}

var (
	markStalledLeader = mark.Rare("a leader whose disk stalls hands leadership over")
	markAvoidLeader   = mark.Staged("a leader that avoids leadership hands it over")
	markStepDown      = mark.Rare("a leader steps down for a quorum without it")
)

// abstainTimeouts is for how many election timeouts a member that has stepped down does not
// campaign. That lets the followers miss their leader, and then campaign at least once.
const abstainTimeouts = 3

// Tick implements core.Task. It must follow Monitor.Tick.
func (h *Handover) Tick(now port.Instant) {
	if !h.env.IsLeader() || h.env.Stopping() || h.env.Err() != nil {
		return
	}
	l := h.measure()
	var m move
	h.leadershipPolicy, m = h.leadershipPolicy.next(&l)
	h.sent = 0

	h.monitor.peerProbe.set(m.peerProbe, now)
	switch {
	case m.stepDown:
		markStepDown.Hit()
		h.env.Log(port.Warn, "stepping down for a quorum of the other members; check this member's "+
			"disk and network", "reason", m.reason)
		h.monitor.avoidUntil = now.Add(stableTimeouts * l.election)
		h.timer.resumeAt = now.Add(abstainTimeouts * l.election)
		h.raft.StepDown()
	case m.transferTo != 0:
		markStalledLeader.HitIf(m.reason == reasonStalled)
		markAvoidLeader.HitIf(m.reason == reasonAvoids)
		level := port.Warn
		if m.reason == reasonAvoids {
			level = port.Info
		}
		h.env.Log(level, "transferring leadership because "+m.reason, "to", m.transferTo,
			"cause", l.self.cause.String())
		h.raft.TransferLeadership(m.transferTo)
	}
}

func (h *Handover) measure() leadership {
	m, status := h.monitor, h.env.Raft().BasicStatus()
	l := leadership{
		timing: m.timing(), now: h.env.Now(), sent: h.sent, silence: h.env.Now().Sub(m.contactAt),
		commit: status.GetCommit(), last: h.log.LastIndex(),
		transferring: status.LeadTransferee != 0, quorumHasSpace: m.Quorum().Space == core.Enough,
	}
	successors := h.env.Successors()
	l.followers = make([]follower, len(successors))
	for id, p := range m.members {
		f := follower{
			id: id, report: p.report, match: h.env.MatchIndex(id),
			healthyFor: l.now.Sub(p.healthySince),
			voter:      slices.Contains(h.env.ConfState().GetVoters(), uint64(id)),
			fresh:      m.isFresh(p), inTerm: p.heardAt >= m.termAt,
		}
		if f.voter {
			l.received += min(f.match, l.commit) + uint64(h.log.Chunks(id))
		}
		if i := slices.Index(successors, id); i >= 0 {
			f.responds = true
			l.followers[i] = f
		} else if id != h.env.ID() {
			l.followers = append(l.followers, f)
		}
	}
	l.self = follower{report: m.ownReport(), match: h.env.MatchIndex(h.env.ID())}
	l.self.quorumRTT = m.quorumRTT(l.now, m.termAt)
	return l
}
