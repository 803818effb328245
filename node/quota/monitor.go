package quota

import (
	"cmp"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/statemachine"
)

// SpacePorts let a member measure its free memory and disk space. Lane and MemoryLimit are
// required.
type SpacePorts struct {
	// Lane measures the disks.
	Lane port.Lane
	// SeparateWAL reports that the WAL has a disk of its own.
	SeparateWAL bool
	// MemoryLimit returns how much memory the process may use now. It must not block.
	MemoryLimit func() space.Limit
}

// Ports are the ports of the quota layer.
type Ports struct {
	// SnapshotDisk is only measured.
	SnapshotDisk port.Disk
	// Space is nil if the member does not monitor its space.
	Space *SpacePorts
}

// Hooks are the calls that SpaceMonitor makes to other layers.
type Hooks struct {
	// Joining reports that the member's state may still be far behind.
	Joining func() bool
	// ReplayBytes returns how many bytes of entries a restart would apply.
	ReplayBytes func() int64
	// TakeSnapshot requests a snapshot, after which the older WAL segments can be deleted.
	TakeSnapshot func()
}

// walUsage is the part of raftlog.Log that measures its disk.
type walUsage interface {
	core.Volume
	DiskUsage() (total, last int64)
}

// SpaceMonitor measures the member's memory and disks, and carries out the policy for their levels.
// It measures only if Ports.Space is set. AlarmClearer clears the alarm that it raises.
type SpaceMonitor struct {
	env     *core.Env
	ports   *Ports
	log     *raftlog.Log
	hooks   Hooks
	propose func(core.Priority, *pb.InternalRaftRequest, func(core.Applied, error))

	// The results of the last check.
	memory, disk resource
	grace        grace
	reserve      int64 // see space.Disks.AlarmReserve
	lowOnMemory  bool  // see LowOnMemory
	replayTarget int64 // see ReplayTarget
	nextSnapshot int64 // see NextSnapshotBytes
	// checked is set until Decide has seen them. It limits the rate of attempts to raise the alarm.
	checked bool

	quorum    core.Quorum
	policy    policy
	proposing bool // a proposal to raise the alarm is in flight

	// disks is the last measurement.
	disks space.Disks
	// snapshotIndex is the index of the latest snapshot when that measurement began. After a new
	// snapshot the measurement is not used.
	snapshotIndex uint64
	replayBytes   int64        // Hooks.ReplayBytes when the last measurement began
	obsoleteWAL   int64        // the size of the segments that could be deleted, at that measurement
	intake        int64        // the bytes of the entries that this measurement may not include
	nextIntake    int64        // the same for the measurement in flight
	measured      bool         // disks is set
	measuring     bool         // a measurement is in flight
	measuringAt   port.Instant // when that one began
	measureAt     port.Instant // the time of the next measurement
	checkAt       port.Instant // the time of the next check
}

// NewSpaceMonitor returns the monitor of a member.
func NewSpaceMonitor(
	env *core.Env, ports *Ports, log *raftlog.Log, proposer core.Proposer, hooks Hooks,
) *SpaceMonitor {
	m := &SpaceMonitor{env: env, ports: ports, log: log, hooks: hooks, propose: proposer.Propose}
	if ports.Space == nil {
		m.memory.level, m.disk.level = core.Enough, core.Enough
	}
	m.policy = situation{memory: m.memory.level, disk: m.disk.level}.policy()
	return m
}

// Level returns the level that the member reports to its peers.
func (m *SpaceMonitor) Level() core.Level {
	return situation{memory: m.memory.level, disk: m.disk.level, phase: m.phase()}.level()
}

// Full reports that the member must neither take entries nor serve, until it has space again.
func (m *SpaceMonitor) Full() bool { return m.policy.full }

// DiskFull reports that it is Full for lack of disk space, and must write no more than necessary.
func (m *SpaceMonitor) DiskFull() bool { return m.policy.full && m.disk.level == core.Exhausted }

// NeedsAlarm reports that the whole cluster must stop storing data for this member's sake.
func (m *SpaceMonitor) NeedsAlarm() bool { return m.policy.alarm == raise }

// KeepsAlarm reports that this member must not clear an alarm: it needs one, or may.
func (m *SpaceMonitor) KeepsAlarm() bool { return m.policy.alarm != mayClear }

// LowOnSpace reports that the member is not known to have space for more data.
func (m *SpaceMonitor) LowOnSpace() bool {
	return m.memory.level != core.Enough || m.disk.level != core.Enough
}

// LowOnMemory reports that a restart may lack the memory to replay the WAL.
func (m *SpaceMonitor) LowOnMemory() bool { return m.lowOnMemory }

// ReplayTarget returns the WAL growth at which writes should slow down, well before the alarm.
func (m *SpaceMonitor) ReplayTarget() int64 { return cmp.Or(m.replayTarget, space.Unbounded) }

// NextSnapshotBytes returns the size that the last check assumed for the next snapshot.
func (m *SpaceMonitor) NextSnapshotBytes() int64 { return m.nextSnapshot }

// WantsSnapshot reports whether the member is Full, and the leader's state would end its shortage.
// That replaces the history which it has no space to compact by the log.
func (m *SpaceMonitor) WantsSnapshot() bool {
	leader := m.quorum.Leader
	if !m.policy.full || leader.Stored <= 0 {
		return false
	}
	own := m.env.Footprint()
	if !m.DiskFull() {
		return freesMemory(own, leader, m.ports.Space.MemoryLimit(), m.reserve)
	}
	segment := m.env.Config().SegmentBytes
	return m.disks.GainsBySnapshot(own.Stored, leader.Stored, segment)
}

var markIntakeUsed = mark.Rare("a follower takes no more entries until it has measured its disk")

// Admit reports whether a follower may take a message's entries now, and charges them to its free
// space. Only a catch-up has to wait: new entries come at the clients' pace, and a commit may need
// them. A member takes all if the cluster cannot do without it, or its measurement hangs.
func (m *SpaceMonitor) Admit(msg *raftpb.Message) bool {
	if !m.measured {
		return true
	}
	limit := m.disks.Intake(m.obsoleteWAL)
	entries := msg.GetEntries()
	hangs := m.measuring && m.env.Now().Sub(m.measuringAt) > hungAfter
	admit := m.intake <= limit || msg.GetCommit() <= msg.GetIndex() || hangs ||
		!m.quorum.NotExhausted()
	markIntakeUsed.HitIf(!admit)
	for i := 0; admit && i < len(entries); i++ {
		m.intake += raftlog.EntryBytes(entries[i])
		m.nextIntake += raftlog.EntryBytes(entries[i])
	}
	if m.intake > limit/2 { // measure before the limit delays anything
		m.checkAt = 0
		m.measureAt = 0
	}
	return admit
}

const (
	// checkInterval is the interval at which the size of the state is compared with the free space.
	checkInterval = 100 * time.Millisecond
	// measureInterval is the interval at which the disks are measured.
	measureInterval = time.Second
	// hungAfter is how long a catch-up waits for a measurement.
	hungAfter = 30 * time.Second
)

// Measure measures the disks or checks the state against the last measurement, if either is due.
func (m *SpaceMonitor) Measure() {
	if m.ports.Space == nil || m.env.Stopping() {
		return
	}
	// A member that catches up can write far more than its reserve in one interval.
	grown := m.measured && !m.measuring &&
		m.hooks.ReplayBytes()-m.replayBytes > m.disks.Reserve()
	if m.env.Now() < m.checkAt && !(grown && m.disk.level >= core.Low) {
		return
	}
	m.checkAt = m.env.Now().Add(checkInterval)
	current := m.measured && m.snapshotIndex == m.log.Snapshot().Index
	if !m.measuring && (!current || grown || m.env.Now() >= m.measureAt) {
		m.measure()
	} else if current { // also while a measurement hangs
		m.check()
	}
}

// measure measures the disks on the lane, and then checks the state against the result.
func (m *SpaceMonitor) measure() {
	log := m.log
	snapshots := m.ports.SnapshotDisk
	index := m.log.Snapshot().Index
	var disks space.Disks
	var obsolete int64
	m.measuring = true
	m.measuringAt = m.env.Now()
	m.replayBytes = m.hooks.ReplayBytes()
	m.nextIntake = 0
	for e := range log.Unsynced {
		m.nextIntake += raftlog.EntryBytes(e)
	}
	m.ports.Space.Lane.Run(func() {
		disks = measureDisks(log, snapshots)
		obsolete = log.BytesUpTo(index)
	}, func() {
		disks.SeparateWAL = m.ports.Space.SeparateWAL
		m.disks = disks
		m.obsoleteWAL = obsolete
		m.intake = m.nextIntake
		m.snapshotIndex = index
		m.measureAt = m.env.Now().Add(measureInterval)
		m.measured = true
		m.measuring = false
		if !m.env.Stopping() && m.env.Err() == nil && index == m.log.Snapshot().Index {
			m.check()
		}
	})
}

// measureDisks measures the free space and the size of the files. Unreadable files count as empty,
// and unknown free space counts as enough. It blocks.
func measureDisks(log walUsage, snapshots port.Disk) space.Disks {
	d := space.Disks{
		DataFree: space.Bounded(core.FreeBytes(snapshots)),
		LogFree:  space.Bounded(core.FreeBytes(log)),
	}
	all, _ := snapshot.List(snapshots)
	for _, info := range all {
		d.Older += d.Snapshot
		d.Snapshot = info.Bytes
	}
	// The next snapshot is required to fit in full, so the part already written counts as free.
	d.DataFree += snapshot.Unfinished(snapshots)
	d.Log, d.Segment = log.DiskUsage()
	return d
}

// check updates the levels from the last measurement.
func (m *SpaceMonitor) check() {
	view := m.env.Machine().Published()
	u := usage{
		limit: m.ports.Space.MemoryLimit(), disks: m.disks, obsoleteWAL: m.obsoleteWAL,
		replayTarget: m.ReplayTarget(), phase: m.phase(), full: m.policy.full,
	}
	u.Usage = space.Usage{
		Keys:     int64(view.Keys()),
		Memory:   m.env.Machine().Memory(),
		Snapshot: m.disks.Snapshot,
		Log:      m.hooks.ReplayBytes(),
		Reserve:  m.disks.AlarmReserve(u.limit),
		Segment:  m.env.Config().SegmentBytes,
	}
	u.Stored, _ = view.Sizes()

	m.grace = m.grace.next(m.env.Now(), &u.Usage)
	u.inGrace = m.grace.active()
	was, wasShort := m.disk, m.isShort()
	m.memory, m.disk = u.memory(m.memory.level), u.disk(was)
	sizes := space.Sizes{Snapshot: u.Snapshot, Replay: u.Log, Stored: u.Stored}
	m.nextSnapshot = sizes.MaxSnapshot()
	m.reserve = u.Reserve
	m.checked = true
	if m.isShort() && !wasShort && m.UnpinBelow() != 0 {
		m.grace = newGrace(m.env.Now(), &u.Usage)
	}
	m.replayTarget = (u.limit.Bytes - u.Memory) / 3
	m.lowOnMemory = u.limit.RestartMayNotFit(&u.Usage) || u.Log > m.replayTarget

	if m.disk.level == core.Exhausted && was.level != core.Exhausted &&
		m.disks.GainsByOwnSnapshot() {
		m.hooks.TakeSnapshot()
	}
	if m.disk.shortage != "" && was.shortage == "" {
		m.env.Log(port.Warn, "this member is low on disk space", "short-of", m.disk.shortage)
	}
}

func (m *SpaceMonitor) phase() phase {
	switch {
	case !m.hooks.Joining():
		return joined
	case m.env.Machine().LastIncarnation(uint64(m.env.ID())) == m.env.Incarnation():
		return joining
	}
	return stale
}

var (
	markDiskFull    = mark.Rare("a member with a full disk takes no entries, and raises no alarm")
	markMemoryFull  = mark.Rare("a joining member that is low on memory takes no entries")
	markAlarmRaised = mark.Rare(
		"a member that is low on memory or disk space raises the NOSPACE alarm")
)

// Decide looks up the policy for the last check, and acts on it.
func (m *SpaceMonitor) Decide(quorum core.Quorum) {
	view, self := m.env.Machine().Published(), uint64(m.env.ID())
	s := situation{memory: m.memory.level, disk: m.disk.level, quorum: quorum, phase: joined}
	if m.LowOnSpace() { // otherwise these change nothing, and a turn need not pay for them
		s.phase = m.phase()
		s.inGrace = m.grace.active()
		s.smallSegmentsFit = m.disk.level == core.Exhausted && m.disk.shortage == ""
		s.ownAlarm = m.proposing || slices.ContainsFunc(view.Alarms(), func(a *pb.AlarmMember) bool {
			return a.GetAlarm() == pb.AlarmType_NOSPACE && a.GetMemberID() == self
		})
	}
	was := m.policy
	m.quorum, m.policy = quorum, s.policy()

	shortage := cmp.Or(m.memory.shortage, m.disk.shortage, "disk: under half a WAL segment is free")
	switch {
	case !m.policy.full || was.full:
	case !m.DiskFull():
		markMemoryFull.Hit()
		m.env.Log(port.Warn, "this member lacks the memory to catch up, and takes no entries until "+
			"it has more, or the cluster's data shrinks; the other members go on",
			"short-of", shortage)
	default:
		markDiskFull.Hit()
		m.env.Log(port.Warn, "this member is low on disk space, and takes no entries until space "+
			"is freed on its disk; it closes client connections, and the other members go on",
			"short-of", shortage)
	}
	if m.checked && m.NeedsAlarm() && !m.proposing && view.LacksAlarm(self, m.reserve) {
		m.raiseAlarm(view, shortage)
	}
	m.checked = false
}

// raiseAlarm proposes the NOSPACE alarm. Under it the cluster stores no new keys, and at most
// m.reserve bytes of updates.
func (m *SpaceMonitor) raiseAlarm(view *statemachine.View, shortage string) {
	markAlarmRaised.Hit()
	self := uint64(m.env.ID())
	first := view.LacksAlarm(self, math.MaxInt64)
	details := []any{"short-of", shortage, "reason", m.policy.reason}
	m.proposing = true
	request := statemachine.RaiseNoSpace(self, view.Format(), m.reserve)
	m.propose(core.InternalPriority, request, func(_ core.Applied, err error) {
		m.proposing = false
		if err != nil {
			m.env.Log(port.Warn, "this member is low on memory or disk space, and rejects new "+
				"data; failed to raise the NOSPACE alarm", append(details, "error", err)...)
		} else if first {
			m.env.Log(port.Warn, "this member is low on memory or disk space, and raised the "+
				"NOSPACE alarm: new data is rejected until space is freed", details...)
		}
	})
}
