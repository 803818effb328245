package health

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

// peerProbe is a time in which followers ping each other, to show whether they could lead. They
// exchange no messages otherwise. The leader asks for it in its reports.
type peerProbe struct {
	active bool
	since  port.Instant
	// rtt is a follower's longest recent round trip to a quorum.
	rtt peak
}

// Durations in election timeouts.
const (
	// probeTimeouts is how long a follower measures before its round trip counts.
	probeTimeouts = 2
	// maxWALTimeouts is the longest WAL write of a member that counts towards another quorum.
	maxWALTimeouts = 2
)

func (s *peerProbe) set(active bool, now port.Instant) {
	if active != s.active {
		*s = peerProbe{active: active, since: now}
	}
}

// continueProbe is a follower's part. It ends the survey if the leader has gone silent.
func (m *Monitor) continueProbe(now port.Instant) {
	if now.Sub(m.summaryAt) > m.env.ElectionTimeout() {
		m.peerProbe = peerProbe{}
		return
	}
	m.peerProbe.rtt.observe(m.quorumRTT(now, m.peerProbe.since), now, m.env.ElectionTimeout())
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
	r, err := decodeReport(payload[1:])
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

// quorumRTT returns the round trip time to a quorum, by those that began at each tick after since.
// One that is overdue counts too.
func (m *Monitor) quorumRTT(now, since port.Instant) time.Duration {
	return m.quorumMax(0, func(p *peer) time.Duration {
		overdue := now.Sub(max(p.echoedAt, since)) - m.env.Config().TickInterval
		if p.echoedAt < since {
			return max(overdue, 0)
		}
		return max(overdue, p.rtt)
	})
}

// probeFlags returns a follower's probed, and what it knows of another quorum.
func (m *Monitor) probeFlags(now port.Instant) flags {
	if !m.peerProbe.active || !slices.Contains(m.env.ConfState().GetVoters(), uint64(m.env.ID())) {
		return 0
	}
	timeout, leader := m.env.ElectionTimeout(), m.peer(m.env.Leader())
	reaches := func(unwanted flags, maxWAL time.Duration) bool {
		counts := func(r report) bool {
			return r.walLatency <= maxWAL && !r.flags.has(unwanted)
		}
		silence := m.quorumMax(0, func(p *peer) time.Duration {
			if p == leader || p.echoedAt == 0 || !counts(p.pong) {
				return Forever
			}
			return now.Sub(p.echoedAt)
		})
		return silence <= timeout && counts(m.pong(0))
	}
	return probed.when(now.Sub(m.peerProbe.since) >= probeTimeouts*timeout) |
		otherQuorum.when(reaches(0, maxWALTimeouts*timeout)) |
		otherQuorumHasSpace.when(reaches(lowOnDisk, maxWALTimeouts*timeout)) |
		otherQuorumIsFast.when(reaches(lowOnDisk, timeout/2))
}
