package health

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// peer is what a member knows of another one's current process.
type peer struct {
	// report is its last one, and heardAt when that arrived.
	report  report
	heardAt port.Instant
	// healthySince is when its reports last began to say so, without a gap.
	healthySince port.Instant
	// echoedAt is when the last complete round trip to it began, and rtt how long that took.
	echoedAt port.Instant
	rtt      time.Duration
	// pong is its last response to a ping.
	pong report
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

// members yields the voters and learners, including this member.
func (m *Monitor) members(yield func(port.MemberID, *peer) bool) {
	conf := m.env.ConfState()
	for _, ids := range [...][]uint64{conf.GetVoters(), conf.GetLearners()} {
		for _, id := range ids {
			if !yield(port.MemberID(id), m.peer(port.MemberID(id))) {
				return
			}
		}
	}
}

// Forget drops what is known of a removed peer.
func (m *Monitor) Forget(id port.MemberID) { delete(m.peers, id) }

// ReportFor returns the report to add to an outgoing Raft message, or nil. It is valid until the
// next call.
func (m *Monitor) ReportFor(msg *raftpb.Message) []byte {
	if msg.GetType() != raftpb.MsgHeartbeat && msg.GetType() != raftpb.MsgHeartbeatResp {
		return nil
	}
	p := m.peer(port.MemberID(msg.GetTo()))
	if !p.due {
		return nil
	}
	p.due = false
	now := m.env.Now()
	r := m.ownReport()
	r.stamp, r.echo = now, p.report.stamp
	if msg.GetType() == raftpb.MsgHeartbeat {
		r.flags |= m.summary.flags | probing.when(m.peerProbe.active)
		r.commit = m.env.Raft().BasicStatus().GetCommit()
		r.silence = now.Sub(m.contactAt)
		r.delay = m.summary.delay
		r.interval = m.env.Config().TickInterval
		r.state = m.summary.state
		r.full = m.summary.full
	} else {
		r.flags |= m.probeFlags(now) | wantsSnapshot.when(m.wantsSnapshot)
		if r.cause == DiskFull && !m.RefusesEntries() {
			r.cause = m.verdict.Secondary // or the leader would withhold them
		}
		r.quorumRTT = m.peerProbe.rtt.value
	}
	m.buffer = r.appendTo(mark.Recycle(m.buffer))
	return m.buffer
}

// ownReport returns the part of a report that describes this member in any role.
func (m *Monitor) ownReport() report {
	avoids := m.env.Config().AvoidLeadership || m.env.Now() < m.avoidUntil
	return report{
		cause: m.verdict.Cause,
		flags: lowOnDisk.when(m.space >= core.Low) | outOfSpace.when(m.space == core.Exhausted) |
			avoidsLeadership.when(avoids),
		walLatency: m.walLatency.value,
		delay:      max(m.verdict.Lag, m.diskLatency.value),
		slowRead:   m.catchUp.slowest,
	}
}

// Observe takes a heartbeat or its response, after Raft has. encoded is its report, or nil.
func (m *Monitor) Observe(from port.MemberID, msg *raftpb.Message, encoded []byte) error {
	if encoded == nil {
		return nil // it confirms a read
	}
	s := m.env.Raft().BasicStatus()
	fromLeader := msg.GetType() == raftpb.MsgHeartbeat
	if msg.GetTerm() != s.GetTerm() || fromLeader && s.Lead != uint64(from) {
		return nil
	}
	r, err := decodeReport(encoded)
	if err != nil {
		return err
	}
	p, now := m.peer(from), m.env.Now()
	if r.cause != Healthy || !m.isFresh(p) {
		p.healthySince = now
	}
	p.report = r
	p.heardAt = now
	if fromLeader {
		p.due = true
		m.followLeader(&r)
	} else {
		p.noteEcho(r.echo, now)
	}
	return nil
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

// IsFull reports whether a member is known to take no entries for lack of disk space.
func (m *Monitor) IsFull(id port.MemberID) bool {
	switch {
	case id == m.env.ID():
		return m.fullAt != 0
	case !m.env.IsLeader():
		return slices.Contains(m.summary.full, id)
	}
	p := m.peers[id]
	return p != nil && p.report.cause == DiskFull
}

// PeerCauses returns the members' current verdicts, including its own. A leader hears from all. A
// follower hears only the leader's verdict, and which voters are full.
func (m *Monitor) PeerCauses() map[port.MemberID]Cause {
	known := map[port.MemberID]Cause{}
	hearsLeader := m.env.Leader() != 0 && m.env.Now().Sub(m.summaryAt) <= m.timing().maxLag()
	for id, p := range m.members {
		switch {
		case id == m.env.ID():
			known[id] = m.verdict.Cause
		case m.isFresh(p) && int(p.report.cause) < len(causes):
			known[id] = p.report.cause
		case !m.env.IsLeader() && hearsLeader && m.IsFull(id):
			known[id] = DiskFull
		}
	}
	return known
}

// WantingSnapshot yields the full followers that would regain space by this leader's state. That
// replaces their uncompacted history, which they have no space to compact by the log.
func (m *Monitor) WantingSnapshot(yield func(port.MemberID) bool) {
	for id, p := range m.members {
		wants := m.isFresh(p) && p.report.flags.has(wantsSnapshot)
		if wants && m.env.IsLeaderIn(m.env.Term()) && !yield(id) {
			return
		}
	}
}

// quorumMax returns the largest measure among the quorum of voters with the smallest ones.
func (m *Monitor) quorumMax(own time.Duration, measure func(*peer) time.Duration) time.Duration {
	all := m.measures[:0]
	for _, id := range m.env.ConfState().GetVoters() {
		d := own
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

// summarize derives a leader's summary from the voters' reports.
func (m *Monitor) summarize(now port.Instant) {
	timeout := m.env.ElectionTimeout()
	latest := func(p *peer) report {
		switch {
		case p.heardAt < m.termAt && now.Sub(m.termAt) < timeout:
			return report{} // it has had no time to respond to this leader
		case m.isFresh(p):
			return p.report
		}
		return report{cause: NoQuorum, delay: Forever}
	}
	own, s := m.ownReport(), report{full: m.summary.full[:0]}
	m.reports = m.reports[:0]
	for _, voter := range m.env.ConfState().GetVoters() {
		id, r := port.MemberID(voter), own
		if id != m.env.ID() {
			r = latest(m.peer(id))
		}
		m.reports = append(m.reports, r)
		if m.IsFull(id) {
			s.full = append(s.full, id)
		}
	}
	s.silence = now.Sub(m.contactAt)
	s.flags = m.quorumSpace.flags(m.reports, m.space >= core.Low, now, timeout, s.silence)
	s.delay = m.quorumMax(own.delay, func(p *peer) time.Duration { return latest(p).delay })
	s.state = m.env.Footprint()
	m.summary = s
	m.summaryAt = now
}
