package health

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// peer is what a member knows of another one's current process.
type peer struct {
	// report is its last one. hasReport is false for a build without reports.
	report    report
	hasReport bool
	// heardAt is when its last heartbeat or response arrived, of those that have a report if any do.
	heardAt port.Instant
	// healthySince is when its reports last began to say so, without a gap.
	healthySince port.Instant
	// echoedAt is when the last complete round trip to it began, and rtt how long that took.
	echoedAt port.Instant
	rtt      time.Duration
	// unreportedSince is when its first heartbeat or response since its last report arrived, or 0.
	// unreportedAt is when the last such message did.
	unreportedSince, unreportedAt port.Instant
	// walStalled is set if its last pong showed a WAL write too slow for an election.
	walStalled bool
	// due is set if the next heartbeat or response to it takes a report.
	due bool
}

func (m *Monitor) peer(id port.MemberID) *peer {
	p := m.peers[id]
	if p == nil {
		p = new(peer)
		m.peers[id] = p
	}
	return p
}

// Forget drops what is known of a removed peer.
func (m *Monitor) Forget(id port.MemberID) { delete(m.peers, id) }

// sendsReports is false where tests simulate an older build.
func (m *Monitor) sendsReports() bool { return m.env.Config().KnownFormat >= format.FileNames }

// ReportFor returns the report to add to an outgoing Raft message, or nil. It is valid until the
// next call.
func (m *Monitor) ReportFor(msg *raftpb.Message) []byte {
	if msg.GetType() != raftpb.MsgHeartbeat && msg.GetType() != raftpb.MsgHeartbeatResp {
		return nil
	}
	p := m.peer(port.MemberID(msg.GetTo()))
	if !p.due || !m.sendsReports() {
		return nil
	}
	p.due = false
	now := m.env.Now()
	r := report{
		stamp:      now,
		echo:       p.report.stamp,
		cause:      m.verdict.Cause,
		quorumRTT:  m.surveyResult(now),
		walLatency: m.walLatency.value,
		flags: lowOnDisk.when(m.hooks.LowOnDisk()) |
			catchUpStalled.when(m.catchUpStalled) |
			otherQuorum.when(m.reachesOtherQuorum(now)) |
			avoidsLeadership.when(m.env.Config().AvoidLeadership) |
			surveyed.when(m.survey.complete(now, m.env.ElectionTimeout())),
	}
	if msg.GetType() == raftpb.MsgHeartbeat {
		r.flags |= m.quorum | surveying.when(m.survey.active)
		r.commit = m.env.Raft().BasicStatus().GetCommit()
		r.silence = now.Sub(m.contactAt)
		r.successors = m.survey.successors
	}
	m.buffer = r.appendTo(mark.Recycle(m.buffer))
	return m.buffer
}

// Observe takes a heartbeat or its response, after Raft has. encoded is its report, or nil.
func (m *Monitor) Observe(from port.MemberID, msg *raftpb.Message, encoded []byte) error {
	p := m.peer(from)
	if !m.sendsReports() {
		encoded = nil
	}
	now := m.env.Now()
	if encoded != nil {
		p.unreportedSince = 0
	} else if !m.lacksReports(p, now) {
		return nil // it confirms a read
	}
	s := m.env.Raft().BasicStatus()
	fromLeader := msg.GetType() == raftpb.MsgHeartbeat
	if msg.GetTerm() != s.GetTerm() || fromLeader && s.Lead != uint64(from) {
		return nil
	}
	r := report{echo: now, commit: msg.GetCommit()} // all that a build without reports shows
	if encoded != nil {
		var err error
		r, err = decodeReport(encoded)
		if err != nil {
			return err
		}
	}
	if r.cause != Healthy || !m.isFresh(p) {
		p.healthySince = now
	}
	p.report = r
	p.hasReport = encoded != nil
	p.heardAt = now
	if fromLeader {
		p.due = p.hasReport
		m.followLeader(&r)
	} else {
		p.noteEcho(r.echo, now)
	}
	return nil
}

// lacksReports takes a message without a report, and reports whether the peer runs a build without
// them. One message proves nothing, as only one per tick has a report.
func (m *Monitor) lacksReports(p *peer, now port.Instant) bool {
	limit := m.env.ElectionTimeout() / 2
	paused := p.hasReport && now.Sub(p.unreportedAt) > limit // it may have had no tick meanwhile
	if p.unreportedSince == 0 || paused {
		p.unreportedSince = now
	}
	p.unreportedAt = now
	return now.Sub(p.unreportedSince) > limit
}

// isFresh reports whether a peer was heard within an election timeout.
func (m *Monitor) isFresh(p *peer) bool {
	return p.heardAt != 0 && m.env.Now().Sub(p.heardAt) <= m.env.ElectionTimeout()
}

// noteEcho records a round trip. An echo from the future was meant for an earlier process.
func (p *peer) noteEcho(echo, now port.Instant) {
	if echo > p.echoedAt && echo <= now {
		p.echoedAt = echo
		p.rtt = now.Sub(echo)
	}
}

// IsFull reports whether a follower has said that it takes no entries for lack of disk space.
func (m *Monitor) IsFull(id port.MemberID) bool {
	p := m.peers[id]
	return p != nil && p.hasReport && p.report.cause == DiskFull
}

// ping starts a round trip to each other voter.
func (m *Monitor) ping(now port.Instant) {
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
		p.walStalled = r.walLatency > m.env.ElectionTimeout()/2
	default:
		m.sendPing(from, report{echo: r.stamp, flags: pong, walLatency: m.walLatency.value})
	}
	return err
}

// quorumMax returns the largest measure among the quorum of voters with the smallest ones. This
// member's is 0.
func (m *Monitor) quorumMax(measure func(*peer) time.Duration) time.Duration {
	all := m.measures[:0]
	for _, id := range m.env.ConfState().GetVoters() {
		var d time.Duration
		if port.MemberID(id) != m.env.ID() {
			d = measure(m.peer(port.MemberID(id)))
		}
		all = append(all, d)
	}
	m.measures = all
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// selectVoters returns the other voters that match.
func (m *Monitor) selectVoters(match func(*peer) bool) (set voterSet) {
	for i, id := range m.env.ConfState().GetVoters() {
		if port.MemberID(id) != m.env.ID() && match(m.peer(port.MemberID(id))) {
			set |= 1 << i
		}
	}
	return set
}

// spaceTimeouts is for how many election timeouts a quorum with space may be unhealthy.
const spaceTimeouts = 3

// summarize returns the flags that a leader derives from the voters' reports. A build without
// reports counts as unhealthy, so that clients and alarms are handled as it expects.
func (m *Monitor) summarize(now port.Instant) flags {
	var healthy, withSpace, full int
	count := func(cause Cause, low bool) {
		if cause == Healthy {
			healthy++
		}
		if low {
			full++
		} else if cause == Healthy || cause == ReadStalled {
			withSpace++
		}
	}
	voters := m.env.ConfState().GetVoters()
	for _, id := range voters {
		if port.MemberID(id) == m.env.ID() {
			count(m.verdict.Cause, m.hooks.LowOnDisk())
			continue
		}
		p := m.peer(port.MemberID(id))
		if p.heardAt < m.termAt && now.Sub(m.termAt) < m.env.ElectionTimeout() {
			count(Healthy, false) // it has had no time to respond to this leader
		} else if p.hasReport && m.isFresh(p) {
			count(p.report.cause, p.report.flags.has(lowOnDisk))
		}
	}
	quorum := len(voters)/2 + 1
	if withSpace >= quorum {
		m.spaceAt = now
	}
	// A full member that resumes must take all that it has missed. So a voter with space may be
	// away or slow for a moment.
	recently := now.Sub(m.spaceAt) < spaceTimeouts*m.env.ElectionTimeout()
	return quorumHealthy.when(healthy >= quorum) |
		quorumHasSpace.when(recently && len(voters)-full >= quorum)
}
