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
	// Proposing reports whether writes wait for their entries.
	Proposing func() bool
	// RenewalWait returns how long the oldest lease request has waited for the leader.
	RenewalWait func() time.Duration
}

// Monitor is the task that keeps the member's Verdict.
type Monitor struct {
	core.NopTask
	env     *core.Env
	network port.Network
	hooks   Hooks
	peers   map[port.MemberID]*peer // looked up, never ranged

	verdict Verdict
	ticked  bool
	// termAt is when the leader of term became known.
	termAt port.Instant
	term   uint64
	// contactAt is when the last round trip to a quorum began: directly, or through the leader.
	contactAt port.Instant
	// slowUntil is until when a late round trip to the leader shows that the link is slow, not dead.
	// That outlasts the pauses of a narrow link.
	slowUntil port.Instant
	// The member has applied all that was committed at currentAt. targets will advance that.
	currentAt port.Instant
	targets   []target
	// samples are earlier lags, at least an election timeout apart, the older one first.
	samples [2]sample
	// summary is the part of the leader's last report that describes the cluster. summaryAt is when
	// it was made or heard; 0: never.
	summary   report
	summaryAt port.Instant
	// spaceAt and goesOnAt are when this leader last saw a quorum for those flags.
	spaceAt, goesOnAt port.Instant

	// avoidUntil keeps the next leader from transferring back to a member that has stepped down.
	avoidUntil port.Instant
	// hopeless is for how long calls were expected to time out beside a better quorum. It counts
	// ticks, so that a member that resumes after a pause gets time to catch up.
	hopeless time.Duration
	// busyUntil is when all members should have applied the last deletion; see KeysDeleted.
	busyUntil port.Instant
	// deleted counts the keys that this turn has deleted.
	deleted int
	// space is the member's level of disk space.
	space core.Level
	// wantsSnapshot is set if the member is full, and the leader's state would free space.
	wantsSnapshot bool
	// fullAt is since when the disk is full, or 0.
	fullAt   port.Instant
	readWait time.Duration
	// diskLatency covers WAL writes and reads of values.
	walLatency, diskLatency peak
	// surveying is set during a survey: see survey.go.
	surveying bool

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

// peak is the largest value of a measurement in the current period, and in the one before.
type peak struct {
	value, current time.Duration
	since          port.Instant
}

// peakTimeouts is the length of a period, in election timeouts.
const peakTimeouts = 2

func (p *peak) observe(value time.Duration, now port.Instant, electionTimeout time.Duration) {
	if now.Sub(p.since) >= peakTimeouts*electionTimeout {
		*p = peak{value: p.current, since: now}
	}
	p.current = max(p.current, value)
	p.value = max(p.value, value)
}

// NewMonitor returns the task that judges the member's health.
func NewMonitor(env *core.Env, network port.Network, hooks Hooks) *Monitor {
	return &Monitor{
		env: env, network: network, hooks: hooks,
		peers: map[port.MemberID]*peer{}, summary: report{delay: Forever},
	}
}

// Verdict returns the member's health.
func (m *Monitor) Verdict() Verdict { return m.verdict }

// Quorum returns the space of the cluster, as the last leader saw it.
func (m *Monitor) Quorum() core.Quorum {
	q := core.Quorum{Space: core.Low, Stored: m.summary.stored}
	switch {
	case m.summaryAt == 0:
		q.Space = core.Unknown
	case !m.summary.flags.has(quorumGoesOn):
		q.Space = core.Exhausted
	case m.summary.flags.has(quorumHasSpace):
		q.Space = core.Enough
	}
	return q
}

// BeginTerm implements core.Task. An election shows that there is a quorum, so its members get time
// for their first round trips. One that had lost contact may only hear the leader, and gets none.
func (m *Monitor) BeginTerm(term uint64) {
	if m.env.Leader() == 0 || term == m.term {
		return
	}
	now := m.env.Now()
	starting := m.term == 0 // it serves no client until the leader has heard it
	if starting || m.env.IsLeader() || m.verdict.Cause != NoQuorum {
		m.contactAt = now
	}
	m.term = term
	m.termAt = now
	m.surveying = false
	if m.ticked {
		m.judge(now)
	}
}

// Tick implements core.Task.
func (m *Monitor) Tick(now port.Instant) {
	if !m.ticked {
		m.contactAt = now
		m.currentAt = now
	}
	m.ticked = true
	if m.env.Err() != nil {
		return
	}
	m.readWait = time.Duration(m.hooks.ReadTicks()) * m.env.Config().TickInterval
	m.hopeless += m.env.Config().TickInterval
	m.walLatency.observe(m.hooks.WALWait(), now, m.env.ElectionTimeout())
	m.diskLatency.observe(max(m.hooks.WALWait(), m.readWait), now, m.env.ElectionTimeout())
	if m.env.IsLeader() {
		m.lead(now)
	} else if m.surveying {
		m.continueSurvey(now)
	}
	m.judge(now)
}

// AfterApply implements core.Applier.
func (m *Monitor) AfterApply(uint64) { m.deleted = 0 }

// SetSpace takes the level that the member reports to its peers.
func (m *Monitor) SetSpace(level core.Level) {
	ranOut := level == core.Exhausted && m.space != level
	m.space = level
	if ranOut && m.env.IsLeader() {
		m.summarize(m.env.Now()) // the last summary still counts on this member's space
	}
}

// SetFull takes the decision whether the member stops taking entries for lack of space. It refuses
// calls before it refuses entries.
func (m *Monitor) SetFull(full, wantsSnapshot bool) {
	m.wantsSnapshot = wantsSnapshot
	if !full {
		m.fullAt = 0
	} else if m.fullAt == 0 && m.ticked {
		m.fullAt = m.env.Now()
		m.judge(m.fullAt)
	}
}

// deleteTime is the time that a busy member may need to delete one key.
const deleteTime = 5 * time.Microsecond

// KeysDeleted records an applied entry that has deleted keys. Its work is not bounded by its size.
// It blocks all members alike, so the delay is no sign of a fault.
func (m *Monitor) KeysDeleted(keys int) {
	m.deleted += keys
	m.busyUntil = max(m.busyUntil, m.env.Now().Add(time.Duration(m.deleted)*deleteTime))
}

// RefusesEntries reports that the disk is full, and the writes in flight have had time to finish.
func (m *Monitor) RefusesEntries() bool {
	return m.fullAt != 0 &&
		(!m.hooks.Proposing() || m.env.Now().Sub(m.fullAt) > 2*m.env.Config().TickInterval)
}

// lead updates what a leader knows from its followers, and has this tick's heartbeats report it.
func (m *Monitor) lead(now port.Instant) {
	silence := m.quorumMax(0, func(p *peer) time.Duration { return now.Sub(p.echoedAt) })
	m.contactAt = max(m.contactAt, now.Add(-silence))
	m.addTarget(m.env.Raft().BasicStatus().GetCommit())
	m.summarize(now)
	for _, p := range m.members {
		p.due = true
	}
}

// followLeader takes the leader's report.
func (m *Monitor) followLeader(r *report) {
	now := m.env.Now()
	rtt := now.Sub(r.echo)
	if r.echo > m.contactAt && rtt > m.env.ElectionTimeout() && rtt < m.maxRenewalWait() {
		m.slowUntil = now.Add(m.env.Config().RequestTimeout / 2)
	}
	if r.echo <= now {
		m.contactAt = max(m.contactAt, min(r.echo, now.Add(-r.silence)))
	}
	m.addTarget(r.commit)
	m.summary = *r
	m.summary.flags &= quorumHealthy | quorumHasSpace | quorumGoesOn
	m.summaryAt = now
	m.surveying = r.flags.has(surveying)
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
// leaves half of three election timeouts for clients to move. Reports alone take two heartbeat
// intervals, and the leader's may be the longer one.
func (m *Monitor) maxLag() time.Duration {
	timeout := m.env.ElectionTimeout()
	return timeout + max(timeout/2, 3*max(m.env.Config().TickInterval, m.summary.interval))
}

// maxRenewalWait is a wait after which a lease of 10 s can usually still be renewed elsewhere.
func (m *Monitor) maxRenewalWait() time.Duration { return m.env.Config().RequestTimeout / 3 * 2 }

// delay is the measure by which members are compared: how long a call may have to wait here.
func (m *Monitor) delay(lag time.Duration) time.Duration { return max(lag, m.diskLatency.value) }

var (
	markUnhealthy = mark.New("a member finds that it is unhealthy")
	markLagging   = mark.New("a member that hears from the leader lags too far to serve")
	markAllSick   = mark.New("an unhealthy member keeps its clients, as no quorum is better")
)

// judge updates the verdict.
func (m *Monitor) judge(now port.Instant) {
	m.advance()
	v := Verdict{Lag: now.Sub(m.currentAt)}
	v.Cause = m.cause(now, v.Lag)
	v.Wait = m.expectedWait(now, v)
	patience := m.env.Config().RequestTimeout / 2
	if v.Wait != Forever || now.Sub(m.summaryAt) > patience {
		m.hopeless = 0
	}
	v.Stuck = m.hopeless > patience && m.delay(v.Lag) > patience
	v.SlowLink = now < m.slowUntil && m.hooks.RenewalWait() < m.maxRenewalWait()
	if now.Sub(m.samples[1].at) >= m.env.ElectionTimeout() {
		m.samples = [2]sample{m.samples[1], {v.Lag, now}}
	}
	was := m.verdict.Cause
	m.verdict = v
	behind := func(c Cause) bool { return c == NoQuorum || c == Lagging } // they alternate by the tick
	switch {
	case v.Cause == was || behind(v.Cause) && behind(was) || m.summaryAt == 0 || m.env.Stopping():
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
	case now < m.busyUntil && m.verdict.Cause == Healthy && m.fullAt == 0:
	case now.Sub(m.contactAt) > m.maxLag():
		return NoQuorum
	case m.hooks.WALWait() >= m.env.ElectionTimeout():
		return WALStalled
	case m.fullAt != 0:
		return DiskFull
	case lag > m.maxLag() && len(m.targets) > 0:
		return Lagging
	case m.readWait >= m.env.ElectionTimeout():
		return ReadStalled
	}
	return Healthy
}

func (m *Monitor) hearsLeader(now port.Instant) bool {
	return m.env.Leader() != 0 && now.Sub(m.summaryAt) <= m.maxLag()
}

// expectedWait returns Verdict.Wait. A quorum is better if it has under half of this member's
// delay. A member with a steady lag still serves calls, only late. If the lag grows by a quarter of
// the time that passes, they will soon time out.
func (m *Monitor) expectedWait(now port.Instant, v Verdict) time.Duration {
	if v.Cause == Healthy {
		return 0
	}
	// After an election, the reports still show the lag that it has caused at every member.
	informed := (v.Cause != NoQuorum || m.hearsLeader(now)) && now.Sub(m.termAt) > m.maxLag()
	reportAge := 2 * m.env.Config().TickInterval
	if informed && v.Cause != DiskFull && (m.delay(v.Lag)-reportAge)/2 <= m.summary.delay {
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
