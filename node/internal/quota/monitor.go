package quota

import (
	"cmp"
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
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
}

// walUsage is the part of raftlog.Log that measures its disk.
type walUsage interface {
	core.Volume
	DiskUsage() (total, last int64)
}

// SpaceMonitor is the task that checks whether the member has the memory and disk space to store
// more data, and raises the NOSPACE alarm if it does not. It runs only if Ports.Space is set.
// AlarmClearer clears the alarm.
type SpaceMonitor struct {
	core.NopTask
	env     *core.Env
	ports   *Ports
	writer  *raftlog.Log
	hooks   Hooks
	propose func(core.Rank, *pb.InternalRaftRequest, func(core.Applied, error))

	short   bool   // see LowOnSpace
	crowded bool   // see LowOnMemory
	why     string // see Reason
	asked   bool   // a proposal to raise the alarm is in flight

	// disks is the last measurement.
	disks space.Disks
	// index is the index of the latest snapshot when that measurement began. After a new snapshot
	// the measurement is not used.
	index     uint64
	measured  bool         // disks is set
	measuring bool         // a measurement is in flight
	measureAt port.Instant // the time of the next measurement
	judgeAt   port.Instant // the time of the next check
}

// NewSpaceMonitor returns the task that raises the NOSPACE alarm.
func NewSpaceMonitor(
	c *core.Env, ports *Ports, w *raftlog.Log, p core.Proposer, hooks Hooks,
) *SpaceMonitor {
	return &SpaceMonitor{
		env:     c,
		ports:   ports,
		writer:  w,
		hooks:   hooks,
		propose: p.Propose,
		short:   ports.Space != nil, // until it is measured
	}
}

// LowOnSpace reports that the member is not known to have space for more data.
func (s *SpaceMonitor) LowOnSpace() bool { return s.short }

// LowOnMemory reports that a restart may lack the memory to replay the WAL.
func (s *SpaceMonitor) LowOnMemory() bool { return s.crowded }

// Reason describes the shortage that was measured last, or is empty.
func (s *SpaceMonitor) Reason() string { return s.why }

const (
	// judgeEvery is the interval at which the size of the state is compared with the free space.
	judgeEvery = 100 * time.Millisecond
	// measureEvery is the interval at which the disks are measured.
	measureEvery = time.Second
)

// AfterApply measures the disks or checks the state against the last measurement, if either is due.
func (s *SpaceMonitor) AfterApply(uint64) {
	if s.ports.Space == nil || s.hooks.Joining() || s.env.Stopping() || s.env.Now() < s.judgeAt {
		return
	}
	s.judgeAt = s.env.Now().Add(judgeEvery)
	current := s.measured && s.index == s.writer.Snapshot().Index
	if !s.measuring && (!current || s.env.Now() >= s.measureAt) {
		s.measure()
	} else if current { // also while a measurement hangs
		s.judge()
	}
}

// measure measures the disks on the lane, and then checks the state against the result.
func (s *SpaceMonitor) measure() {
	log := s.writer
	snapshots := s.ports.SnapshotDisk
	index := s.writer.Snapshot().Index
	var disks space.Disks
	s.measuring = true
	s.ports.Space.Lane.Run(func() { disks = measureDisks(log, snapshots) }, func() {
		disks.Apart = s.ports.Space.Apart
		s.disks = disks
		s.index = index
		s.measureAt = s.env.Now().Add(measureEvery)
		s.measured = true
		s.measuring = false
		if !s.env.Stopping() && s.env.Err() == nil && index == s.writer.Snapshot().Index {
			s.judge()
		}
	})
}

// measureDisks measures the free space and the size of the files. Unreadable files count as empty,
// and unknown free space counts as enough. It blocks.
func measureDisks(log walUsage, snapshots port.Disk) space.Disks {
	d := space.Disks{DataFree: core.FreeBytes(snapshots), LogFree: core.FreeBytes(log)}
	for _, free := range []*int64{&d.DataFree, &d.LogFree} {
		if *free < 0 || *free > math.MaxInt64/2 { // sums must not overflow
			*free = math.MaxInt64 / 2
		}
	}
	all, _ := snapshot.List(snapshots)
	for _, one := range all {
		d.Older += d.Snapshot
		d.Snapshot = one.Bytes
	}
	// The next snapshot is required to fit in full, so the part already written counts as free.
	d.DataFree += snapshot.Unfinished(snapshots)
	d.Log, d.Segment = log.DiskUsage()
	return d
}

// judge updates the verdict from the last measurement, and raises the alarm if space is low.
func (s *SpaceMonitor) judge() {
	v := s.env.Machine().Published()
	limit := s.ports.Space.MemoryLimit()
	use := space.Use{
		Keys:     int64(v.Keys()),
		Memory:   s.hooks.StateMemory(),
		Snapshot: s.disks.Snapshot,
		Log:      s.hooks.ReplayBytes(),
		Reserve:  s.disks.Reserve(limit),
	}
	use.Stored, _ = v.Sizes()
	was := s.why != ""
	s.why = cmp.Or(limit.Shortage(&use, was), s.disks.Shortage(&use, was))
	s.short = s.why != ""
	s.crowded = limit.Crowded(&use)
	if s.short && !s.asked && v.LacksAlarm(uint64(s.env.ID()), use.Reserve) {
		s.raise(v, use.Reserve)
	}
}

var markShortAlarm = mark.Rare("a member that is short of memory or disk raises the alarm for " +
	"space")

// raise proposes the NOSPACE alarm. Under it the cluster stores no new keys, and at most reserve
// bytes of updates.
func (s *SpaceMonitor) raise(v *statemachine.View, reserve int64) {
	markShortAlarm.Hit()
	self := uint64(s.env.ID())
	why := s.why
	first := v.LacksAlarm(self, math.MaxInt64)
	s.asked = true
	request := statemachine.RaiseNoSpace(self, v.Format(), reserve)
	s.propose(core.InternalRank, request, func(_ core.Applied, err error) {
		s.asked = false
		if err != nil {
			s.env.Log(port.Warn, "this member is low on memory or disk space, and rejects new "+
				"data; failed to raise the NOSPACE alarm", "short-of", why, "error", err)
		} else if first {
			s.env.Log(port.Warn, "this member is low on memory or disk space, and raised the "+
				"NOSPACE alarm: new data is rejected until space is freed", "short-of", why)
		}
	})
}
