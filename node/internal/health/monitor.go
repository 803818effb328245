package health

import (
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// Hooks are the calls that Monitor makes to other layers.
type Hooks struct {
	// WALWait returns how long the WAL write in flight has taken so far.
	WALWait func() time.Duration
	// ReadTicks returns for how many calls a read of a value file has been in flight. It is called
	// once per tick.
	ReadTicks func() int
	// LowOnDisk reports a shortage of disk space, and DiskFull that it keeps entries out.
	LowOnDisk, DiskFull func() bool
	// SnapshotUnreadable reports that this member cannot read its state for a follower's snapshot.
	SnapshotUnreadable func() bool
}

// Monitor is the task that keeps the member's Verdict.
type Monitor struct {
	core.NopTask
	env     *core.Env
	network port.Network
	hooks   Hooks
	lane    *CatchUpLane
	peers   map[port.MemberID]*peer // looked up, never ranged

	verdict Verdict
	// tickAt is the time of the last tick. termAt is when the leader of term became known.
	tickAt, termAt port.Instant
	term           uint64
	// contactAt is when the last round trip to a quorum began: directly, or through the leader.
	contactAt port.Instant
	// The member has applied all that was committed at currentAt. targets will advance that.
	currentAt port.Instant
	targets   []target
	// samples are earlier lags, at least an election timeout apart, the older one first.
	samples [2]sample
	// probationEnd is when a member that has lagged, or may lag after a handover, is trusted again.
	probationEnd port.Instant
	// quorum is the leader's last summary, and quorumAt when it was made or heard; 0: never.
	quorum   flags
	quorumAt port.Instant
	// spaceAt is when this leader last saw a healthy quorum with disk space.
	spaceAt port.Instant

	readTicks      int
	catchUpStalled bool
	walLatency     peak
	// quorumRTT is the smoothed round trip time to a quorum. A follower measures it in a survey.
	quorumRTT time.Duration
	survey    survey

	buffer   []byte
	measures []time.Duration
}

// target is a commit index, and a time at which no later entry was committed.
type target struct {
	index uint64
	at    port.Instant
}

// maxTargets bounds the memory of a member that applies nothing.
const maxTargets = 256

type sample struct {
	lag time.Duration
	at  port.Instant
}

// peak is the largest recent value of a measurement.
type peak struct {
	value time.Duration
	at    port.Instant
	// next is the largest value since then. It replaces an expired peak, as the current value may
	// be that of a slow write that has just begun.
	next   time.Duration
	nextAt port.Instant
}

func (p *peak) observe(value time.Duration, now port.Instant, keep time.Duration) {
	if value >= p.next {
		p.next = value
		p.nextAt = now
	}
	if p.next >= p.value || now.Sub(p.at) > keep {
		*p = peak{value: p.next, at: p.nextAt}
	}
}

// peakTimeouts is for how many election timeouts a peak is remembered.
const peakTimeouts = 3

// NewMonitor returns the task that judges the member's health.
func NewMonitor(env *core.Env, network port.Network, lane *CatchUpLane, hooks Hooks) *Monitor {
	return &Monitor{
		env: env, network: network, lane: lane, hooks: hooks, peers: map[port.MemberID]*peer{},
	}
}

// Verdict returns the member's health.
func (m *Monitor) Verdict() Verdict { return m.verdict }

// QuorumHasSpace reports whether a quorum of healthy voters has disk space, as the last leader saw
// it. known is false until there was one.
func (m *Monitor) QuorumHasSpace() (has, known bool) {
	return m.quorum.has(quorumHasSpace), m.quorumAt != 0
}

// BeginTerm implements core.Task. An election shows that there is a quorum, so clients need not
// wait for the first round trips. Hearing from the same leader again shows nothing of the kind.
func (m *Monitor) BeginTerm(term uint64) {
	if m.env.Leader() == 0 || term == m.term {
		return
	}
	now := m.env.Now()
	m.term = term
	m.termAt = now
	m.contactAt = now
	m.quorumRTT = 0
	m.survey = survey{}
	if m.tickAt != 0 {
		m.judge(now)
	}
}

// Tick implements core.Task.
func (m *Monitor) Tick(now port.Instant) {
	if m.tickAt == 0 {
		m.tickAt = now
		m.contactAt = now
		m.currentAt = now
	}
	elapsed := now.Sub(m.tickAt)
	m.tickAt = now
	if m.env.Err() != nil {
		return
	}
	m.readTicks = m.hooks.ReadTicks()
	m.catchUpStalled = m.lane.tick(m.env.Config().ElectionTicks)
	m.walLatency.observe(m.hooks.WALWait(), now, peakTimeouts*m.env.ElectionTimeout())
	if m.env.IsLeader() {
		m.lead(now)
		m.measureRTT(now, elapsed, m.termAt)
	} else if m.survey.active {
		m.continueSurvey(now, elapsed)
	}
	m.judge(now)
}

// lead updates what a leader knows from its followers, and has this tick's heartbeats report it.
func (m *Monitor) lead(now port.Instant) {
	silence := m.quorumMax(func(p *peer) time.Duration { return now.Sub(p.echoedAt) })
	m.contactAt = max(m.contactAt, now.Add(-silence))
	m.addTarget(m.env.Raft().BasicStatus().GetCommit())
	m.quorum = m.summarize(now)
	m.quorumAt = now
	for _, ids := range [...][]uint64{m.env.ConfState().GetVoters(), m.env.ConfState().GetLearners()} {
		for _, id := range ids {
			m.peer(port.MemberID(id)).due = true
		}
	}
}

// followLeader takes the leader's report.
func (m *Monitor) followLeader(r *report) {
	now := m.env.Now()
	if r.echo <= now {
		m.contactAt = max(m.contactAt, min(r.echo, now.Add(-r.silence)))
	}
	m.addTarget(r.commit)
	m.quorum = r.flags & (quorumHealthy | quorumHasSpace)
	m.quorumAt = now
	if r.flags.has(surveying) != m.survey.active {
		m.survey = survey{active: r.flags.has(surveying), since: now}
		m.quorumRTT = 0
	}
	m.survey.successors = r.successors
}

func (m *Monitor) addTarget(commit uint64) {
	n := len(m.targets)
	if n == maxTargets || n > 0 && m.targets[n-1].index == commit {
		n--
	}
	m.targets = append(m.targets[:n], target{commit, m.contactAt})
}

// advance drops the targets that are applied.
func (m *Monitor) advance() {
	applied, _ := m.env.Machine().Applied()
	n := 0
	for n < len(m.targets) && m.targets[n].index <= applied {
		m.currentAt = max(m.currentAt, m.targets[n].at)
		n++
	}
	m.targets = m.targets[:copy(m.targets, m.targets[n:])]
}

// maxLag is the lag from which a member is unhealthy. It exceeds the duration of an election, and
// leaves half of three election timeouts for clients to move.
func (m *Monitor) maxLag() time.Duration {
	timeout := m.env.ElectionTimeout()
	return timeout + max(timeout/2, m.reportLag())
}

// reportLag bounds the lag of a near follower that is current. Reports alone take two ticks.
func (m *Monitor) reportLag() time.Duration { return 3 * m.env.Config().TickInterval }

// slowRTT is the round trip time to a quorum from which a leader is slow. It is measured in ticks,
// so less than two would be noise.
func (m *Monitor) slowRTT() time.Duration {
	return max(m.env.ElectionTimeout()/5, 2*m.env.Config().TickInterval)
}

func (m *Monitor) isSlowLeader() bool { return m.env.IsLeader() && m.quorumRTT > m.slowRTT() }

var (
	markUnhealthy = mark.New("a member finds that it is unhealthy")
	markLagging   = mark.New("a member that hears from the leader lags too far to serve")
	markAllSick   = mark.New("an unhealthy member keeps its clients, as no quorum is healthy")
)

// judge updates the verdict.
func (m *Monitor) judge(now port.Instant) {
	m.advance()
	v := Verdict{Lag: now.Sub(m.currentAt)}
	v.Cause = m.cause(now, v.Lag)
	// A slow leader is current only because it limits the write rate. Its successor will not.
	if v.Cause == Lagging || m.isSlowLeader() || m.mayMissSuccessor(now) {
		m.probationEnd = now.Add(2 * m.maxLag())
	}
	v.Wait = m.expectedWait(now, v)
	if now.Sub(m.samples[1].at) >= m.env.ElectionTimeout() {
		m.samples = [2]sample{m.samples[1], {v.Lag, now}}
	}
	was := m.verdict.Cause
	m.verdict = v
	switch {
	case v.Cause == was || m.quorumAt == 0 || m.env.Stopping():
	case v.Cause == Healthy:
		m.env.Log(port.Info, "this member is healthy again")
	default:
		markUnhealthy.Hit()
		markLagging.HitIf(v.Cause == Lagging)
		m.env.Log(port.Warn, "this member is unhealthy", "cause", v.Cause.String(),
			"reason", v.Cause.Description(), "lag", v.Lag)
	}
}

func (m *Monitor) cause(now port.Instant, lag time.Duration) Cause {
	switch {
	case now.Sub(m.contactAt) > m.maxLag():
		return NoQuorum
	case m.hooks.WALWait() >= m.env.ElectionTimeout():
		return WALStalled
	case m.hooks.DiskFull():
		return DiskFull
	case lag > m.maxLag() && len(m.targets) > 0:
		return Lagging
	case m.readTicks >= m.env.Config().ElectionTicks:
		return ReadStalled
	}
	return Healthy
}

// expectedWait returns Verdict.Wait. A member with a steady lag still serves calls, only late. If
// the lag grows by a quarter of the time that passes, they will soon time out.
func (m *Monitor) expectedWait(now port.Instant, v Verdict) time.Duration {
	if v.Cause == Healthy {
		// A follower whose link is too slow for the write rate is current after each snapshot, but
		// falls behind again before a forwarded write returns.
		distant := v.Lag > max(m.maxLag()/4, m.reportLag())
		if now < m.probationEnd && distant && !m.env.IsLeader() {
			return v.Lag
		}
		return 0
	}
	informed := now.Sub(m.quorumAt) <= m.env.ElectionTimeout() && v.Cause != NoQuorum
	if informed && v.Cause != DiskFull && !m.quorum.has(quorumHealthy) {
		markAllSick.Hit()
		return 0
	}
	earlier := m.samples[0]
	steady := v.Lag-earlier.lag < now.Sub(earlier.at)/4
	if steady && (v.Cause == NoQuorum || v.Cause == Lagging) &&
		v.Lag < m.env.Config().RequestTimeout/4*3 {
		return v.Lag
	}
	return Forever
}
