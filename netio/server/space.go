package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/statemachine"
)

// space knows whether a running member has room for more: memory to load its state again at the next
// start, and disk for the next snapshot and the log. Every put asks, so it looks only now and then.
type space struct {
	short  atomic.Bool
	looked atomic.Bool // since the start
	// crowded: a start may not have enough memory for the state and the present log.
	crowded atomic.Bool
	disks   atomic.Pointer[disks] // as of the last look
	since   since                 // belongs to who looks
}

// room is the process's memory, and what else the member needs room in.
type room struct {
	*memory
	*space
}

var _ call.Room = room{}

// Short implements call.Room.
func (s *space) Short() bool { return s.short.Load() }

// holdsAlarm says whether an alarm for space has to stay up. One that comes from before the start
// does until it is known whether there is room.
func (s *space) holdsAlarm() bool { return s.Short() || !s.looked.Load() }

// since counts what was applied since the newest snapshot. Status.LogBytes begins anew as a snapshot
// begins, and a start needs the log before it until that snapshot is there.
type since struct {
	applied, last int64  // in all, and of Status.LogBytes when last looked at
	begun         int64  // what was applied when the last snapshot began
	from          int64  // what was applied when the newest snapshot that is there began
	snapshot      uint64 // its index
	failures      uint64 // snapshots that could not be written
}

func (s *since) note(now *node.Status) int64 {
	if now.SnapshotsFailed != s.failures { // then LogBytes is as if that one had not begun
		s.failures, s.last, s.applied = now.SnapshotsFailed, now.LogBytes, s.from+now.LogBytes
	}
	if now.LogBytes < s.last {
		s.begun, s.last = s.applied, 0
	}
	s.applied, s.last = s.applied+now.LogBytes-s.last, now.LogBytes
	if now.SnapshotIndex != s.snapshot {
		s.from, s.snapshot = s.begun, now.SnapshotIndex
	}
	return s.applied - s.from
}

// extent is what there is of a running member's state, in bytes.
type extent struct {
	stored   int64 // as the space quota counts it
	keys     int64 // how many there are
	memory   int64 // as the state counts it
	snapshot int64 // the newest on the disk
	log      int64 // what was applied since
	lent     int64 // what may still be stored once the member is short: see lend
}

// lend is how much the alarm for space lets others store that a member raises
// (statemachine/reserve.go). So much is kept back, in the memory that it may take and on its disk: a
// restart has to fit, too, when that is used up.
func lend(limit int64, d *disks) int64 {
	return min(limit/32, (d.data+d.snapshot+d.older+d.logs)/32, 64<<20)
}

// next is what the next snapshot takes at most. Large values lie in files: then it takes less than all
// that is stored.
func (e *extent) next() int64 { return min(e.stored, e.snapshot+e.log) }

// restart is about how much memory a start would take now. It is more than a start is refused for.
func (e *extent) restart(limit int64) int64 {
	return loading(e.memory, e.log, limit) + min(processBytes, limit/2) - min(processLeast, limit/2)
}

// deletionBytes is about what the deletion of a key takes in memory until a compaction.
const deletionBytes = 80

// cleared is how much a start is sure to succeed with after all keys were deleted, and before the
// compaction. So nobody who makes room fails for want of it. However little memory there is, the log
// grows after a snapshot by a quarter of what else makes the next one due (node.Ports.Crowded).
func (e *extent) cleared(limit int64) int64 {
	beside := processBytes + max(64<<20, e.memory)/4
	return withMargin(e.memory + e.lent + deletionBytes*e.keys + min(beside, limit/2))
}

const (
	// spaceEvery is the time between two looks at the state, disksEvery between two at the disks.
	spaceEvery, disksEvery = 100 * time.Millisecond, time.Second
	// againPart is the part of what is needed that there must be beside it, before a member that was
	// short of it has enough again. Else the alarm would come and go.
	againPart = 16
)

// enoughFor says whether there is room for what is needed. was says that there was.
func enoughFor(need, room int64, was bool) bool {
	if !was {
		need += need / againPart
	}
	return need <= room
}

// shortOfMemory says what is wrong; empty: nothing.
func (b *bound) shortOfMemory(e *extent, was bool) string {
	if b.limit == unbounded {
		return ""
	}
	there := fmt.Sprintf("and the process may take %s (%s)", mebibytes(b.limit), b.by)
	if need := e.cleared(b.limit); !enoughFor(need, b.limit, !was) {
		return fmt.Sprintf("memory: the keys and their history take %s, a restart and the room to delete them up to %s, %s. "+
			"Delete what nobody needs, and compact; or give the member %s", mebibytes(e.memory), mebibytes(need), there, b.more)
	}
	if need := e.restart(b.limit) + 2*e.lent; !enoughFor(need, b.limit, !was) { // in the state, and in the log
		return fmt.Sprintf("memory: a restart takes %s, as the log has grown by %s since the last snapshot, %s. "+
			"The next snapshot ends that; so much is written that it helps to give the member %s", mebibytes(need), mebibytes(e.log), there, b.more)
	}
	return ""
}

// disks is what a member's files take, and how much is free beside them, in bytes.
type disks struct {
	data, log       int64  // free for the snapshots, and for the log
	apart           bool   // the log has a disk of its own
	snapshot, older int64  // the newest snapshot, and those before it
	index           uint64 // the newest one's
	logs, segment   int64  // the files of the log, and the last of them
}

// shortOfDisk says what is wrong; empty: nothing. There must be room for the next snapshot, after
// which the log before it goes, and for another file of the log until then. What goes as soon as room
// is short counts as room: older snapshots, and the log that only other members may want.
func (d *disks) shortOfDisk(e *extent, was bool) string {
	history := max(0, d.logs-e.log-2*d.segment)
	say := func(what string, need, room int64) string {
		if enoughFor(need, room, !was) {
			return ""
		}
		return fmt.Sprintf("disk: %s %s, and there are %s. Make room on the disk; or delete what nobody needs, and compact", what, mebibytes(need), mebibytes(room))
	}
	if !d.apart {
		return say("the next snapshot and the log until then need", e.next()+d.segment+2*e.lent, d.data+d.older+history)
	}
	return cmp.Or(say("the next snapshot needs", e.next()+e.lent, d.data+d.older), say("the log needs", d.segment+e.lent, d.log+history))
}

// watchSpace looks until the server closes.
func (s *Server) watchSpace() {
	s.joining.Go(func() { s.regularly(disksEvery, s.lookAtDisks) })
	s.joining.Go(func() { s.regularly(spaceEvery, s.lookForSpace) })
}

// regularly does something again and again until the server closes. It may hang, as a network's file
// system does.
func (s *Server) regularly(every time.Duration, do func()) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		done := make(chan struct{})
		go func() {
			defer close(done)
			do()
		}()
		select {
		case <-done:
		case <-s.ctx.Done():
			return
		}
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}
	}
}

// lookAtDisks measures the files, and what is free beside them.
func (s *Server) lookAtDisks() {
	d := &disks{apart: s.config.WALDir != "", data: roomOn(s.dir.Snapshots()), log: roomOn(s.dir.WAL())}
	snapshots, _ := snapshot.List(s.dir.Snapshots()) // what can't be read takes no room
	for _, one := range snapshots {
		d.older, d.snapshot, d.index = d.older+d.snapshot, one.Bytes, one.Index
	}
	d.logs, d.segment, _ = logBytes(s.dir.WAL())
	s.space.disks.Store(d)
}

// logBytes is how large the log's files are, and the last of them.
func logBytes(log port.Disk) (all, last int64, err error) {
	names, err := log.List()
	for _, name := range names {
		f, e := log.Open(name)
		if errors.Is(e, port.ErrNotExist) {
			continue // it was removed meanwhile
		}
		if e != nil {
			return all, last, e
		}
		last, e = f.Size()
		if e = errors.Join(e, f.Close()); e != nil {
			return all, last, e
		}
		all += last
	}
	return all, last, err
}

// roomOn is what a disk has free.
func roomOn(d port.Disk) int64 {
	if free, err := d.Room(); err == nil {
		return free
	}
	return math.MaxInt64 / 2 // it can't tell, and counts as one with enough
}

// lookForSpace says whether there is room, and raises the alarm if there is not.
func (s *Server) lookForSpace() {
	d := s.space.disks.Load()
	if d == nil {
		return
	}
	now := s.driver.Status()
	if now.SnapshotIndex > d.index {
		s.lookAtDisks()
		d = s.space.disks.Load()
	}
	v := s.driver.View()
	e := extent{keys: int64(v.Keys()), memory: now.Memory, snapshot: d.snapshot, log: s.space.since.note(&now)}
	e.stored, _ = v.Sizes()
	v.Release()
	b := s.memory.bounds.Load().bound
	e.lent = lend(b.limit, d)
	s.space.crowded.Store(withMargin(e.restart(b.limit)) > b.limit)
	was := s.space.Short()
	why := b.shortOfMemory(&e, was)
	if why == "" {
		why = d.shortOfDisk(&e, was)
	}
	s.space.short.Store(why != "")
	s.space.looked.Store(true)
	if why != "" {
		s.raiseSpaceAlarm(why, e.lent)
	}
}

// raiseSpaceAlarm has the whole cluster store nothing new, unless it knows already, and so many bytes
// of updates at most. The alarm ends once there is room (node.Ports.Short).
func (s *Server) raiseSpaceAlarm(why string, lent int64) {
	self := uint64(s.watcher.self)
	v := s.driver.View()
	lacks, first, in := v.LacksAlarm(self, lent), v.LacksAlarm(self, math.MaxInt64), v.Format()
	v.Release()
	if !lacks {
		return
	}
	raise := statemachine.RaiseNoSpace(self, in, lent)
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout(&s.config))
	defer cancel()
	if _, err := s.driver.Propose(ctx, raise); err != nil {
		s.log.Warn("this member is short of space, and stores nothing more; it could not raise the alarm", zap.String("short-of", why), zap.Error(err))
		return
	}
	if first {
		s.log.Warn("this member is short of space, and has raised the alarm: nothing new is stored until there is room", zap.String("short-of", why))
	}
}
