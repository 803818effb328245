package health

import (
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// Hooks are the calls that Monitor makes to other layers.
type Hooks struct {
	// WALWait returns how long the WAL write in flight has taken so far.
	WALWait func() time.Duration
	// ReadTicks returns for how many calls a read of a value file has been in flight. It is called
	// once per tick.
	ReadTicks func() int
	// CatchUpTicks is CatchUpLane.Ticks.
	CatchUpTicks func() int
	// Outrun returns for how long WAL reads for a follower have not gained on the writes.
	Outrun func(follower port.MemberID) time.Duration
	// Proposing reports whether writes wait for their entries.
	Proposing func() bool
	// RenewalWait returns how long the oldest lease request has waited for the leader.
	RenewalWait func() time.Duration
}

// Monitor is the task that measures the member's vitals, and keeps its Verdict.
type Monitor struct {
	core.NopTask
	env     *core.Env
	network port.Network
	hooks   Hooks
	peers   map[port.MemberID]*peer // looked up, never ranged

	verdict verdictState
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
	// summary is the part of the leader's last report that describes the cluster. summaryAt is when
	// it was made or heard; 0: never.
	summary     report
	summaryAt   port.Instant
	quorumSpace quorumSpace

	// avoidUntil keeps the next leader from transferring back to a member that has stepped down.
	avoidUntil port.Instant
	// busyUntil is when all members should have applied the last deletion; see KeysDeleted.
	busyUntil port.Instant
	// deleted counts the keys that this turn has deleted.
	deleted int
	// space is the level that the member reports.
	space core.Level
	// wantsSnapshot is set if the member is full, and the leader's state would free space.
	wantsSnapshot bool
	// fullAt is since when the disk is full, or 0.
	fullAt   port.Instant
	readWait time.Duration
	catchUp  catchUpReads
	// diskLatency covers WAL writes and reads of values.
	walLatency, diskLatency peak
	peerProbe               peerProbe

	buffer   []byte
	measures []time.Duration
	reports  []report
}

// target is a commit index, and a time at which no later entry was committed.
type target struct {
	index uint64
	at    port.Instant
}

// maxTargets bounds the memory of a member that applies nothing.
var maxTargets = mark.NewThreshold("health.maxTargets", 2, 256)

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
func (m *Monitor) Verdict() Verdict { return m.verdict.Verdict }

// Quorum returns the space of the cluster, as the last leader saw it.
func (m *Monitor) Quorum() core.Quorum {
	if m.summaryAt == 0 {
		return core.Quorum{}
	}
	return core.Quorum{Space: m.summary.flags.quorumLevel(), Leader: m.summary.state}
}

// BeginTerm implements core.Task. An election shows that there is a quorum, so its members get time
// for their first round trips. One that had lost contact may only hear the leader, and gets none.
func (m *Monitor) BeginTerm(term uint64) {
	if m.env.Leader() == 0 || term == m.term {
		return
	}
	now := m.env.Now()
	starting := m.term == 0 // it serves no client until the leader has heard it
	if starting || m.env.IsLeader() || !m.verdict.Has(NoQuorum) {
		m.contactAt = now
	}
	m.term = term
	m.termAt = now
	m.peerProbe = peerProbe{}
	if m.ticked {
		m.updateVerdict(false)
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
	job := time.Duration(m.hooks.CatchUpTicks()) * m.env.Config().TickInterval
	m.catchUp = m.catchUp.next(now, m.timing(), job, m.outrun())
	m.walLatency.observe(m.hooks.WALWait(), now, m.env.ElectionTimeout())
	m.diskLatency.observe(max(m.hooks.WALWait(), m.readWait), now, m.env.ElectionTimeout())
	if m.env.IsLeader() {
		m.lead(now)
	} else if m.peerProbe.active {
		m.continueProbe(now)
	}
	m.updateVerdict(true)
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
		m.updateVerdict(false)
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
	if r.echo > m.contactAt && rtt > m.env.ElectionTimeout() && rtt < m.timing().maxRenewalWait() {
		m.slowUntil = now.Add(m.env.Config().RequestTimeout / 2)
	}
	if r.echo <= now {
		m.contactAt = max(m.contactAt, min(r.echo, now.Add(-r.silence)))
	}
	if r.cause == ReadStalled {
		m.catchUp.stalledAt = now
	}
	m.addTarget(r.commit)
	m.summary = *r
	m.summary.flags &= quorumHasSpace | quorumNotExhausted
	m.summaryAt = now
	m.peerProbe.set(r.flags.has(probing), now)
}

func (m *Monitor) addTarget(commit uint64) {
	n := len(m.targets)
	if n == maxTargets.Get() || n > 0 && m.targets[n-1].index == commit {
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

func (m *Monitor) timing() timing {
	config := m.env.Config()
	return timing{
		tick: config.TickInterval, election: m.env.ElectionTimeout(), request: config.RequestTimeout,
		leaderTick: m.summary.interval,
	}
}

var (
	markUnhealthy = mark.New("a member finds that it is unhealthy")
	markLagging   = mark.New("a member that hears from the leader lags too far to serve")
)

// updateVerdict updates the verdict, and logs a change.
func (m *Monitor) updateVerdict(ticked bool) {
	m.advance()
	now, was := m.env.Now(), m.verdict.Cause
	m.verdict = m.verdict.next(&measurements{
		timing: m.timing(), now: now, ticked: ticked,
		silence: now.Sub(m.contactAt), lag: now.Sub(m.currentAt), behind: len(m.targets) > 0,
		walWait: m.hooks.WALWait(), readWait: m.readWait, diskLatency: m.diskLatency.value,
		walLatency:     m.walLatency.value,
		catchUpStalled: m.catchUp.stalled, full: m.fullAt != 0, busy: now < m.busyUntil,
		slowLink: now < m.slowUntil, renewalWait: m.hooks.RenewalWait(),
		hasLeader: m.env.Leader() != 0, termAge: now.Sub(m.termAt),
		summaryAge: now.Sub(m.summaryAt), quorumDelay: m.summary.delay,
		leaderSilence: m.summary.silence,
	})

	v := m.verdict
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
