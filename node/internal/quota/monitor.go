package quota

import (
	"cmp"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/diskspace"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/statemachine"
)

// SpacePorts let a member measure its free memory and disk space. Lane and MemoryLimit are
// required.
type SpacePorts struct {
	// Lane measures the disks.
	Lane port.Lane
	// Apart reports that the WAL has a disk of its own.
	Apart bool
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
	// StateMemory estimates the memory of the state machine, in bytes.
	StateMemory func() int64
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

// SpaceMonitor is the task that checks whether the member has the memory and disk space to store
// more data, and raises the NOSPACE alarm if it does not. It runs only if Ports.Space is set.
// AlarmClearer clears the alarm.
//
// A low disk needs no alarm while a quorum has space. The member goes on until it is out of space.
// Then it takes no more entries, as long as the cluster can continue without it.
type SpaceMonitor struct {
	env     *core.Env
	ports   *Ports
	log     *raftlog.Log
	hooks   Hooks
	propose func(core.Rank, *pb.InternalRaftRequest, func(core.Applied, error))

	unknown      bool // the space is not measured, or the state is that of an earlier run
	lowOnMemory  bool // see LowOnMemory
	shortage     shortage
	pins         pinState
	reason       string // describes the shortage, or is empty
	outOfSpace   bool   // see OutOfSpace
	diskFull     bool   // see DiskFull
	replayTarget int64  // see ReplayTarget
	nextSnapshot int64  // see NextSnapshotBytes
	proposing    bool   // a proposal to raise the alarm is in flight
	quorum       core.Quorum
	checked      bool // since the last Decide
	reserve      int64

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

// NewSpaceMonitor returns the task that raises the NOSPACE alarm.
func NewSpaceMonitor(
	env *core.Env, ports *Ports, log *raftlog.Log, proposer core.Proposer, hooks Hooks,
) *SpaceMonitor {
	return &SpaceMonitor{
		env:     env,
		ports:   ports,
		log:     log,
		hooks:   hooks,
		propose: proposer.Propose,
		unknown: ports.Space != nil,
	}
}

// LowOnSpace reports that the member is not known to have space for more data.
func (m *SpaceMonitor) LowOnSpace() bool { return m.unknown || m.shortage != shortage{} }

// LowOnMemory reports that a restart may lack the memory to replay the WAL.
func (m *SpaceMonitor) LowOnMemory() bool { return m.lowOnMemory }

// ReplayTarget returns the WAL growth at which writes should slow down, well before the alarm.
func (m *SpaceMonitor) ReplayTarget() int64 { return cmp.Or(m.replayTarget, space.Unbounded) }

// NextSnapshotBytes returns the size that the last check assumed for the next snapshot.
func (m *SpaceMonitor) NextSnapshotBytes() int64 { return m.nextSnapshot }

// shortage is the resources that a member lacks.
type shortage struct{ memory, disk bool }

// Level returns the level that the member reports to its peers.
func (m *SpaceMonitor) Level() core.Level {
	switch {
	case m.outOfSpace:
		return core.Exhausted
	case m.shortage.disk:
		return core.Low
	}
	return core.Enough
}

// DiskFull reports that the member must take no entries until it has disk space again.
func (m *SpaceMonitor) DiskFull() bool { return m.diskFull }

// WantsSnapshot reports whether the member is full, and the leader's state fits on the disk, and is
// smaller than this member's by enough to end its shortage.
func (m *SpaceMonitor) WantsSnapshot() bool {
	stored := m.quorum.Stored
	if !m.diskFull || stored <= 0 {
		return false
	}
	view := m.env.Machine().Published()
	own, _ := view.Sizes()
	own -= view.PinnedBytes() // a snapshot would not release them
	return diskspace.Disks(m.disks).GainsBySnapshot(own, stored, m.env.Config().SegmentBytes)
}

var markIntakeUsed = mark.Rare("a follower takes no more entries until it has measured its disk")

// Admit reports whether a follower may take a message's entries now, and charges them to its free
// space. Only a catch-up has to wait: new entries come at the clients' pace, and a commit may need
// them. A member takes all if the cluster cannot do without it, or its measurement hangs.
func (m *SpaceMonitor) Admit(msg *raftpb.Message) bool {
	if !m.measured {
		return true
	}
	limit := diskspace.Disks(m.disks).Intake(m.obsoleteWAL)
	entries := msg.GetEntries()
	hangs := m.measuring && m.env.Now().Sub(m.measuringAt) > hungAfter
	admit := m.intake <= limit || msg.GetCommit() <= msg.GetIndex() || hangs ||
		!m.quorum.GoesOn()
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

// NeedsAlarm reports that the whole cluster must stop storing data for this member's sake.
func (m *SpaceMonitor) NeedsAlarm() bool {
	return !m.hooks.Joining() &&
		(m.shortage.memory || m.shortage.disk && m.quorum.Space >= core.Low && !m.diskFull)
}

// KeepsAlarm reports that this member must not clear an alarm: it needs one, or may.
func (m *SpaceMonitor) KeepsAlarm() bool {
	return m.unknown || m.diskFull || m.shortage.memory ||
		m.shortage.disk && m.quorum.Space != core.Enough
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
		m.hooks.ReplayBytes()-m.replayBytes > diskspace.Disks(m.disks).Reserve()
	if m.env.Now() < m.checkAt && !(grown && m.shortage.disk) {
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
		disks.Apart = m.ports.Space.Apart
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
		DataFree: diskspace.Bounded(core.FreeBytes(snapshots)),
		LogFree:  diskspace.Bounded(core.FreeBytes(log)),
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

// check updates the verdict from the last measurement.
func (m *SpaceMonitor) check() {
	view := m.env.Machine().Published()
	limit := m.ports.Space.MemoryLimit()
	use := space.Use{
		Keys:     int64(view.Keys()),
		Memory:   m.hooks.StateMemory(),
		Snapshot: m.disks.Snapshot,
		Log:      m.hooks.ReplayBytes(),
		Reserve:  m.disks.Reserve(limit),
	}
	use.Stored, _ = view.Sizes()
	sizes := diskspace.Sizes{Snapshot: use.Snapshot, Replay: use.Log, Stored: use.Stored}
	m.nextSnapshot = sizes.MaxSnapshot()
	m.checkPins(use, limit)
	disk := m.disks.Shortage(&use, m.shortage.disk)
	wasOut := m.outOfSpace
	segment := m.env.Config().SegmentBytes
	// Without the space for a snapshot, the WAL must not outgrow the memory for a restart either.
	m.outOfSpace = diskspace.Disks(m.disks).Exhausted(m.obsoleteWAL, segment, wasOut) ||
		disk != "" && use.Log > m.ReplayTarget()
	if m.outOfSpace && !wasOut && diskspace.Disks(m.disks).GainsByOwnSnapshot() {
		m.hooks.TakeSnapshot()
	}
	if m.outOfSpace {
		disk = cmp.Or(disk, "disk: less than half a WAL segment is free")
	}
	if disk != "" && !m.shortage.disk {
		m.env.Log(port.Warn, "this member is low on disk space", "short-of", disk)
	}
	// A slow member may never finish joining, and must still clear an earlier run's alarm. Its
	// state is recent enough for that once it has a request of this run.
	m.unknown = m.hooks.Joining() &&
		m.env.Machine().LastIncarnation(uint64(m.env.ID())) != m.env.Incarnation()
	memory := limit.Shortage(&use, m.shortage.memory)
	m.shortage = shortage{memory: memory != "", disk: disk != ""}
	m.reason = cmp.Or(memory, disk)
	m.reserve = use.Reserve
	m.checked = true
	if !m.hooks.Joining() {
		m.replayTarget = (limit.Bytes - use.Memory) / 3
		m.lowOnMemory = limit.Crowded(&use) || use.Log > m.replayTarget
	}
}

var markDiskFull = mark.Rare("a member with a full disk takes no entries, and raises no alarm")

// Decide acts on the last check. A member with an alarm of its own keeps taking entries: the alarm
// bounds them, and it must apply the one that clears the alarm.
func (m *SpaceMonitor) Decide(quorum core.Quorum) {
	m.quorum = quorum
	view, self := m.env.Machine().Published(), uint64(m.env.ID())
	own := func(a *pb.AlarmMember) bool {
		return a.GetAlarm() == pb.AlarmType_NOSPACE && a.GetMemberID() == self
	}
	wasFull := m.diskFull
	m.diskFull = m.outOfSpace && (!m.shortage.memory || m.hooks.Joining()) && quorum.GoesOn() &&
		!m.proposing && !slices.ContainsFunc(view.Alarms(), own)
	if m.diskFull && !wasFull {
		markDiskFull.Hit()
		m.env.Log(port.Warn, "this member is low on disk space, and takes no entries until space "+
			"is freed on its disk; it closes client connections, and the other members go on",
			"short-of", m.reason)
	}
	if m.checked && m.NeedsAlarm() && !m.proposing && view.LacksAlarm(self, m.reserve) {
		m.raiseAlarm(view, m.reserve)
	}
	m.checked = false
}

var markAlarmRaised = mark.Rare(
	"a member that is low on memory or disk space raises the NOSPACE alarm")

// raiseAlarm proposes the NOSPACE alarm. Under it the cluster stores no new keys, and at most
// reserve bytes of updates.
func (m *SpaceMonitor) raiseAlarm(view *statemachine.View, reserve int64) {
	markAlarmRaised.Hit()
	self := uint64(m.env.ID())
	reason := m.reason
	first := view.LacksAlarm(self, math.MaxInt64)
	m.proposing = true
	request := statemachine.RaiseNoSpace(self, view.Format(), reserve)
	m.propose(core.InternalRank, request, func(_ core.Applied, err error) {
		m.proposing = false
		if err != nil {
			m.env.Log(port.Warn, "this member is low on memory or disk space, and rejects new "+
				"data; failed to raise the NOSPACE alarm", "short-of", reason, "error", err)
		} else if first {
			m.env.Log(port.Warn, "this member is low on memory or disk space, and raised the "+
				"NOSPACE alarm: new data is rejected until space is freed", "short-of", reason)
		}
	})
}
