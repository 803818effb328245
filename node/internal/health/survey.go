package health

import (
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// survey is a time in which followers ping each other, to measure how fast each would lead.
// Followers exchange no messages otherwise. The leader starts and ends it through its reports.
type survey struct {
	active bool
	since  port.Instant
	// successors are the followers to which the leader would hand over, by their results so far.
	successors voterSet
}

// voterSet has one bit per voter, in the order of the ConfState. Members may briefly disagree on
// that after a membership change, so it is only fit for hints.
type voterSet uint64

// surveyTimeouts is how many election timeouts a measurement takes to settle.
const surveyTimeouts = 2

func (s *survey) complete(now port.Instant, electionTimeout time.Duration) bool {
	return s.active && now.Sub(s.since) >= surveyTimeouts*electionTimeout
}

// continueSurvey is a follower's part. It ends the survey if the leader has gone silent.
func (m *Monitor) continueSurvey(now port.Instant, elapsed time.Duration) {
	if now.Sub(m.quorumAt) > m.env.ElectionTimeout() {
		m.survey = survey{}
		return
	}
	m.measureRTT(now, elapsed, m.survey.since)
	m.ping(now)
}

var markMayMissSuccessor = mark.Staged("a follower does not reach a likely successor of its leader")

// mayMissSuccessor reports whether this follower does not reach one of the likely successors of its
// leader. The handover may then cut it off, with the calls that it has accepted.
func (m *Monitor) mayMissSuccessor(now port.Instant) bool {
	if m.survey.successors == 0 || m.env.IsLeader() {
		return false
	}
	unreachable := m.selectVoters(func(p *peer) bool {
		return now.Sub(max(p.echoedAt, m.survey.since)) > m.maxLag()
	})
	mayMiss := unreachable&m.survey.successors != 0
	markMayMissSuccessor.HitIf(mayMiss)
	return mayMiss
}

// surveyResult returns the quorumRTT to report. The average starts at 0, and would make every
// follower look fast. So the last round trips bound it until it has settled.
func (m *Monitor) surveyResult(now port.Instant) time.Duration {
	timeout := m.env.ElectionTimeout()
	if !m.survey.active || m.env.IsLeader() || m.survey.complete(now, timeout) {
		return m.quorumRTT
	}
	return max(m.quorumRTT, m.quorumMax(func(p *peer) time.Duration {
		if p.echoedAt < m.survey.since {
			return timeout
		}
		return p.rtt
	}))
}

// measureRTT updates quorumRTT from the round trips that began at each tick after since. One that
// is overdue counts too, so a process that is starved of CPU is slow even on a fast network.
//
// The average is weighted by time, over about an election timeout.
func (m *Monitor) measureRTT(now port.Instant, elapsed time.Duration, since port.Instant) {
	rtt := m.quorumMax(func(p *peer) time.Duration {
		overdue := now.Sub(max(p.echoedAt, since)) - m.env.Config().TickInterval
		if p.echoedAt < since {
			return max(overdue, 0)
		}
		return max(overdue, p.rtt)
	})
	timeout := m.env.ElectionTimeout()
	percent := 100 * min(elapsed, timeout) / timeout
	m.quorumRTT += (min(rtt, timeout) - m.quorumRTT) * max(percent, 1) / 100
}
