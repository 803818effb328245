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

// SpaceMonitor is the duty to find out whether there is room to store more (package space), and to
// raise the alarm for space if there is not. Ports.Space switches it on. The duty relief ends
// the alarm.
type SpaceMonitor struct {
	env *core.Env
	core.NopTask
	ports  *Ports
	writer *raftlog.Log
	hooks  Hooks
	// short reports that the member is not known to have space for more data. crowded reports that
	// a restart may lack the memory to replay the WAL.
	short, crowded bool
	propose        func(rank core.Rank, request *pb.InternalRaftRequest, done func(core.Applied, error))

	why string // what the member is short of; empty: nothing, as far as it knows
	// disks are as they were last measured, when the newest snapshot was that of this index.
	disks               space.Disks
	index               uint64
	judgeAt, measureAt  port.Instant
	measured, measuring bool
	asked               bool // the alarm is on its way
}

// Ports are the ports of the quota layer.
type Ports struct {
	// SnapshotDisk is only measured.
	SnapshotDisk port.Disk
	// Space is nil if the member never runs short.
	Space *SpacePorts
}

// Hooks are what the space monitor asks other layers.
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

// NewSpaceMonitor returns the task that raises the NOSPACE alarm.
func NewSpaceMonitor(c *core.Env, ports *Ports, w *raftlog.Log, p core.Proposer, hooks Hooks) *SpaceMonitor {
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

// judgeEvery is the time between two looks at the state, and measureEvery between two at the disks.
const judgeEvery, measureEvery = 100 * time.Millisecond, time.Second

func (s *SpaceMonitor) AfterApply(uint64) {
	if s.ports.Space == nil || s.hooks.Joining() || s.env.Stopping() || s.env.Now() < s.judgeAt {
		return
	}
	s.judgeAt = s.env.Now().Add(judgeEvery)
	current := s.measured && s.index == s.writer.Snapshot().Index
	if !s.measuring && (!current || s.env.Now() >= s.measureAt) {
		s.measure()
	} else if current { // also while a disk hangs
		s.judge()
	}
}

// measure looks at the disks in the lane, and then judges.
func (s *SpaceMonitor) measure() {
	log, snapshots, index := s.writer, s.ports.SnapshotDisk, s.writer.Snapshot().Index
	var disks space.Disks
	s.measuring = true
	s.ports.Space.Lane.Run(func() { disks = measureDisks(log, snapshots) }, func() {
		disks.Apart = s.ports.Space.Apart
		s.disks, s.index, s.measureAt = disks, index, s.env.Now().Add(measureEvery)
		s.measured, s.measuring = true, false
		if !s.env.Stopping() && s.env.Err() == nil && index == s.writer.Snapshot().Index {
			s.judge()
		}
	})
}

// measureDisks blocks. What can't be read takes no room, and a disk that can't tell has enough.
func measureDisks(log walUsage, snapshots port.Disk) space.Disks {
	d := space.Disks{DataFree: core.FreeBytes(snapshots), LogFree: core.FreeBytes(log)}
	for _, free := range []*int64{&d.DataFree, &d.LogFree} {
		if *free < 0 || *free > math.MaxInt64/2 { // sums must not overflow
			*free = math.MaxInt64 / 2
		}
	}
	all, _ := snapshot.List(snapshots)
	for _, one := range all {
		d.Older, d.Snapshot = d.Older+d.Snapshot, one.Bytes
	}
	d.DataFree += snapshot.Unfinished(snapshots) // the next snapshot is asked for in full
	d.Log, d.Segment = log.DiskUsage()
	return d
}

func (s *SpaceMonitor) judge() {
	v, limit := s.env.Machine().Published(), s.ports.Space.MemoryLimit()
	use := space.Use{
		Keys: int64(v.Keys()), Memory: s.hooks.StateMemory(), Snapshot: s.disks.Snapshot,
		Log: s.hooks.ReplayBytes(), Reserve: s.disks.Reserve(limit),
	}
	use.Stored, _ = v.Sizes()
	was := s.why != ""
	s.why = cmp.Or(limit.Shortage(&use, was), s.disks.Shortage(&use, was))
	s.short, s.crowded = s.why != "", limit.Crowded(&use)
	if s.short && !s.asked && v.LacksAlarm(uint64(s.env.ID()), use.Reserve) {
		s.raise(v, use.Reserve)
	}
}

var markShortAlarm = mark.Rare("a member that is short of memory or disk raises the alarm for space")

// raise has the whole cluster store nothing new, and so many bytes of updates at most.
func (s *SpaceMonitor) raise(v *statemachine.View, reserve int64) {
	markShortAlarm.Hit()
	self, why := uint64(s.env.ID()), s.why
	first := v.LacksAlarm(self, math.MaxInt64)
	s.asked = true
	s.propose(core.InternalRank, statemachine.RaiseNoSpace(self, v.Format(), reserve), func(_ core.Applied, err error) {
		if s.asked = false; err != nil {
			s.env.Log(port.Warn, "this member is low on memory or disk space, and rejects new data; "+
				"failed to raise the NOSPACE alarm", "short-of", why, "error", err)
		} else if first {
			s.env.Log(port.Warn, "this member is low on memory or disk space, and raised the NOSPACE "+
				"alarm: new data is rejected until space is freed", "short-of", why)
		}
	})
}

// SpacePorts measure the room that a member has. The lane and the limit are required.
type SpacePorts struct {
	Lane port.Lane // measures the disks
	// Apart says that the log has a disk of its own.
	Apart bool
	// MemoryLimit says how much memory the process may take now. It does not block.
	MemoryLimit func() space.Limit
}
