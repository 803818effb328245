package health

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// survey is a time in which followers ping each other, to measure how fast each would lead.
// Followers exchange no messages otherwise. The leader starts and ends it through its reports.
type survey struct {
	active bool
	since  port.Instant
}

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

// mayMissSuccessor reports whether this surveyed follower reaches fewer voters than its leader. A
// handover may then cut it off, with the calls that it has accepted.
func (m *Monitor) mayMissSuccessor(now port.Instant) bool {
	if !m.survey.active || m.env.IsLeader() || m.env.Leader() == 0 {
		return false
	}
	unreachable := m.countVoters(func(p *peer) bool {
		return now.Sub(max(p.echoedAt, m.survey.since)) > m.maxLag()
	})
	return unreachable > m.peer(m.env.Leader()).report.unreachable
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
