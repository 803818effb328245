package health

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
)

// A survey is a time in which followers ping each other, to show whether they have a quorum without
// their leader. They exchange no messages otherwise. The leader asks for it in its reports.

// maxWALTimeouts is the longest WAL write of a member that counts towards another quorum, in
// election timeouts.
const maxWALTimeouts = 2

// continueSurvey is a follower's part. It ends the survey if the leader has gone silent.
func (m *Monitor) continueSurvey(now port.Instant) {
	if now.Sub(m.summaryAt) > m.env.ElectionTimeout() {
		m.surveying = false
		return
	}
	for _, id := range m.env.ConfState().GetVoters() {
		if to := port.MemberID(id); to != m.env.ID() {
			m.sendPing(to, report{stamp: now})
		}
	}
}

func (m *Monitor) sendPing(to port.MemberID, r report) {
	m.network.Send(to, port.Urgent, r.appendTo([]byte{wire.KindPing}))
}

// ReceivePing handles a message of wire.KindPing.
func (m *Monitor) ReceivePing(from port.MemberID, payload []byte) error {
	r, err := decodeReport(payload[1:], false)
	switch {
	case err != nil:
	case r.flags.has(pong):
		p := m.peer(from)
		p.noteEcho(r.echo, m.env.Now())
		p.pong = r
	default:
		m.sendPing(from, m.pong(r.stamp))
	}
	return err
}

func (m *Monitor) pong(echo port.Instant) report {
	own := m.ownReport()
	return report{echo: echo, flags: pong | own.flags&lowOnDisk, walLatency: own.walLatency}
}

// surveyFlags returns a follower's surveyed, otherQuorum and otherQuorumHasSpace.
func (m *Monitor) surveyFlags(now port.Instant) flags {
	if !m.surveying || !slices.Contains(m.env.ConfState().GetVoters(), uint64(m.env.ID())) {
		return 0
	}
	timeout, leader := m.env.ElectionTimeout(), m.peer(m.env.Leader())
	reaches := func(unwanted flags) bool {
		counts := func(r report) bool {
			return r.walLatency <= maxWALTimeouts*timeout && !r.flags.has(unwanted)
		}
		silence := m.quorumMax(0, func(p *peer) time.Duration {
			if p == leader || p.echoedAt == 0 || !counts(p.pong) {
				return Forever
			}
			return now.Sub(p.echoedAt)
		})
		return silence <= timeout && counts(m.pong(0))
	}
	return surveyed | otherQuorum.when(reaches(0)) | otherQuorumHasSpace.when(reaches(lowOnDisk))
}
