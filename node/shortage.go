package node

import (
	"cmp"
	"errors"
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/statemachine"
)

// shortage is the duty to find out whether there is room to store more (package space), and to
// raise the alarm for space if there is not. Ports.Space switches it on. The duty relief ends
// the alarm.
type shortage struct {
	*core
	idle
	views     *views
	writer    *writer
	snapshots *snapshots
	joining   *joining
	propose   func(rank Rank, request *pb.InternalRaftRequest, done func(Applied, error))

	why string // what the member is short of; empty: nothing, as far as it knows
	// disks are as they were last measured, when the newest snapshot was that of this index.
	disks               space.Disks
	index               uint64
	judgeAt, measureAt  port.Instant
	measured, measuring bool
	asked               bool // the alarm is on its way
}

// judgeEvery is the time between two looks at the state, and measureEvery between two at the disks.
const judgeEvery, measureEvery = 100 * time.Millisecond, time.Second

func (s *shortage) applied(uint64) {
	if s.ports.Space == nil || s.joining.pending() || s.stopping || s.now() < s.judgeAt {
		return
	}
	s.judgeAt = s.now().Add(judgeEvery)
	current := s.measured && s.index == s.writer.marked.index
	if !s.measuring && (!current || s.now() >= s.measureAt) {
		s.measure()
	} else if current { // also while a disk hangs
		s.judge()
	}
}

// measure looks at the disks in the lane, and then judges.
func (s *shortage) measure() {
	log, snapshots, index := s.ports.WALDisk, s.ports.SnapshotDisk, s.writer.marked.index
	var disks space.Disks
	s.measuring = true
	s.ports.Space.Lane.Run(func() { disks = measureDisks(log, snapshots) }, func() {
		disks.Apart = s.ports.Space.Apart
		s.disks, s.index, s.measureAt = disks, index, s.now().Add(measureEvery)
		s.measured, s.measuring = true, false
		if !s.stopping && s.failed == nil && index == s.writer.marked.index {
			s.judge()
		}
	})
}

// measureDisks blocks. What can't be read takes no room, and a disk that can't tell has enough.
func measureDisks(log, snapshots port.Disk) space.Disks {
	d := space.Disks{DataFree: roomOf(snapshots), LogFree: roomOf(log)}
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
	names, _ := log.List()
	for _, name := range names {
		if f, err := log.Open(name); err == nil { // else it was removed meanwhile
			if size, err := f.Size(); errors.Join(err, f.Close()) == nil {
				d.Log, d.Segment = d.Log+size, size
			}
		}
	}
	return d
}

func (s *shortage) judge() {
	v, limit := s.machine.Published(), s.ports.Space.MemoryLimit()
	use := space.Use{
		Keys: int64(v.Keys()), Memory: s.views.machine.Memory(), Snapshot: s.disks.Snapshot,
		Log: s.snapshots.toReplay(), Reserve: s.disks.Reserve(limit),
	}
	use.Stored, _ = v.Sizes()
	was := s.why != ""
	s.why = cmp.Or(limit.Shortage(&use, was), s.disks.Shortage(&use, was))
	s.short, s.crowded = s.why != "", limit.Crowded(&use)
	if s.short && !s.asked && v.LacksAlarm(uint64(s.config.ID), use.Reserve) {
		s.raise(v, use.Reserve)
	}
}

var markShortAlarm = mark.Rare("a member that is short of memory or disk raises the alarm for space")

// raise has the whole cluster store nothing new, and so many bytes of updates at most.
func (s *shortage) raise(v *statemachine.View, reserve int64) {
	markShortAlarm.Hit()
	self, why := uint64(s.config.ID), s.why
	first := v.LacksAlarm(self, math.MaxInt64)
	s.asked = true
	s.propose(itself, statemachine.RaiseNoSpace(self, v.Format(), reserve), func(_ Applied, err error) {
		if s.asked = false; err != nil {
			s.log(port.Warn, "this member is low on memory or disk space, and rejects new data; "+
				"failed to raise the NOSPACE alarm", "short-of", why, "error", err)
		} else if first {
			s.log(port.Warn, "this member is low on memory or disk space, and raised the NOSPACE "+
				"alarm: new data is rejected until space is freed", "short-of", why)
		}
	})
}
