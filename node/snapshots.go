package node

import (
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/wal"
)

// snapshots are this member's own, on its disk: they let the log be shortened and a restart be quick.
type snapshots struct {
	*core
	idle
	views     *views
	writer    *writer
	retention *retention
	past      *past
	values    *valueFiles
	// receiving says whether another member's snapshot is on its way here: then none is taken.
	receiving func() bool
	// bytesSince and entriesSince are what was applied since the last snapshot began. What a start applies again is counted too: a member that
	// ends before a snapshot is due, time and again, takes one all the same, and its log does not grow without end.
	bytesSince   int64
	entriesSince uint64
	// compacted is the compacted revision of the state in the last snapshot.
	compacted int64
	// outside is how many bytes of values that state had outside of the blocks. The snapshot only
	// names most of them.
	outside int64
	// bytesAtTick is bytesSince as of the last tick, and calmTicks for how many ticks hardly anything was applied.
	bytesAtTick int64
	calmTicks   int
	// busy: one is being written, or older ones are being removed.
	busy bool
	// asked: one is to be taken whatever the log has grown by.
	asked bool
	// rewritten is the index of the snapshot that was last written anew in its old place (see renew).
	rewritten uint64
	setback   setback
	failures  uint64 // how many could not be written
}

// load makes the snapshot at mark the state.
func (s *snapshots) load(mark wal.SnapshotMark) error {
	machine, size, err := snapshot.LoadWith(s.ports.SnapshotDisk, mark, s.config.KnownFormat, s.views.outside)
	if err != nil {
		return err
	}
	if again, err := s.values.files.Reserve(machine.LastNamedFile()); err != nil {
		return err
	} else if again {
		return s.load(mark)
	}
	s.views.setMachine(machine)
	s.writer.marked = savedSnapshot{mark.Index, mark.Term, size}
	s.compacted, s.outside = machine.CompactRevision(), machine.ValuesOutside()
	return nil
}

// sweep removes what the log does not point at: older snapshots, and ones that were not finished.
func (s *snapshots) sweep(keep *wal.SnapshotMark) error {
	if keep == nil {
		return snapshot.RemoveOthers(s.ports.SnapshotDisk)
	}
	kept, err := s.past.open(snapshot.Info{Index: keep.Index, Term: keep.Term, Bytes: s.writer.marked.bytes})
	if err != nil {
		return err
	}
	return snapshot.RemoveOthers(s.ports.SnapshotDisk, kept...)
}

// saving says whether a snapshot is being written, or what it replaces removed.
func (s *snapshots) saving() bool { return s.busy }

// pending says whether one is to be taken, or is being written.
func (s *snapshots) pending() bool { return s.asked || s.busy }

// noteApplied counts an applied entry.
func (s *snapshots) noteApplied(bytes int64) {
	s.entriesSince++
	s.bytesSince += bytes
}

const (
	// shrunkPercent is how much of what the last snapshot has a compaction must have left at most, for another one to be worth writing.
	shrunkPercent = 75
	// restTicks is for how many ticks hardly anything must have been applied for the member to be at rest: in each less than restPart of the log that makes a snapshot due.
	// Then earlyPart of that log is enough.
	restTicks, restPart, earlyPart = 50, 1 << 10, 4
	// Where large values are in files of their own, a snapshot costs little, and saves a start much: one is
	// due when the log has grown by a quickPart-th of what makes it due otherwise, and by smallPart times
	// what the last snapshot has.
	quickPart, smallPart = 4, 8
)

// tick notices when the member comes to rest.
func (s *snapshots) tick(port.Instant) {
	if s.calmTicks++; s.bytesSince-s.bytesAtTick > s.dueBytes()/restPart {
		s.calmTicks = 0
	}
	s.bytesAtTick = s.bytesSince
}

var (
	markSnapshotShrunk = mark.Rare("a snapshot is taken, as a compaction has removed much of what the last one has")
	markSnapshotAtRest = mark.Rare("a snapshot is taken early, as the member is at rest")
)

// due says whether a new snapshot is worth what it costs. A start reads the last one, and applies the log after it. To apply takes longer than to read, so the log may grow by as much as the
// snapshot has. Three things make one due earlier, as it costs little then, or saves much: rest, a compaction, and
// little memory.
func (s *snapshots) due() bool {
	grown := max(s.dueBytes(), s.writer.marked.bytes)
	if size, _ := s.machine.Published().Sizes(); s.machine.ValuesOutside() > size/2 {
		// Most of the state is in files of values, which a snapshot does not repeat.
		grown = min(grown, max(s.dueBytes()/quickPart, smallPart*s.writer.marked.bytes))
	}
	if s.asked || s.bytesSince >= grown || s.config.SnapshotEntries > 0 && s.entriesSince >= s.config.SnapshotEntries || s.crowded(grown) {
		return true
	}
	atRest, shrunk := s.calmTicks >= restTicks && s.bytesSince >= grown/earlyPart, s.shrunk()
	markSnapshotAtRest.HitIf(atRest)
	markSnapshotShrunk.HitIf(shrunk)
	return atRest || shrunk
}

// shrunk says whether a compaction has removed much of what the last snapshot has, and the memory for that is free.
func (s *snapshots) shrunk() bool {
	had := s.writer.marked.bytes + s.outside
	if s.machine.CompactRevision() <= s.compacted || had < s.dueBytes() || s.machine.Compacting() {
		return false
	}
	size, _ := s.machine.Published().Sizes()
	return size <= had*shrunkPercent/100
}

// markSnapshotCrowded is out of the simulator's reach: nobody measures memory there.
var markSnapshotCrowded = mark.Rare("a snapshot is taken early, as a start may not have enough memory for the log after the last one")

// crowded says whether a start may not have enough memory for the log after the last snapshot.
func (s *snapshots) crowded(grown int64) bool {
	is := s.bytesSince >= grown/earlyPart && s.ports.Crowded != nil && s.ports.Crowded()
	markSnapshotCrowded.HitIf(is)
	return is
}

var markSnapshotWaits = mark.Rare("a snapshot is due while another member's is on its way here")

// applied takes a snapshot when the log has grown enough.
func (s *snapshots) applied(uint64) {
	if s.busy || s.stopping || s.setback.holds(s.now(), s.storedBytes) || !s.due() {
		return
	}
	if s.receiving() {
		markSnapshotWaits.Hit()
		return
	}
	s.take(false)
}

// renew takes a snapshot of the present state now, whether one is due or not, as soon as nothing else is being done with snapshots. If nothing was applied since the last one, the same is
// written anew in its place.
func (s *snapshots) renew() {
	if !s.busy && !s.stopping && !s.receiving() && !s.setback.holds(s.now(), s.storedBytes) {
		s.take(true)
	}
}

// dueBytes is what the log has to grow by for a snapshot. On a disk that has no room for segments of the usual size, a snapshot comes sooner,
// so that the log stays within a few of the smaller ones.
func (s *snapshots) dueBytes() int64 {
	if segment := s.writer.log.SegmentBytes(); segment < s.config.SegmentBytes {
		return min(s.config.SnapshotBytes, 2*segment)
	}
	return s.config.SnapshotBytes
}

// take streams the published state to the disk, in the background. again says that the last snapshot may be written anew.
func (s *snapshots) take(again bool) {
	before := *s // what counts again if this one fails
	s.asked = false
	view := s.views.AcquireView()
	index, term := view.Applied()
	if index < s.writer.marked.index || index == s.writer.marked.index && !again || term == 0 {
		view.Release()
		return
	}
	s.busy, s.bytesSince, s.entriesSince, s.bytesAtTick, s.compacted = true, 0, 0, 0, view.CompactRevision()
	s.outside = s.machine.ValuesOutside()
	s.retention.makeRoom()
	mark := wal.SnapshotMark{Index: index, Term: term, ConfState: view.ConfState()}
	reader := s.config.Limits.snapshotOf(view) // pins the view itself
	reader.Naming = s.values.allowed()
	view.Release()
	id, disk, options := s.config.identity(), s.ports.SnapshotDisk, s.config.Limits.snapshotFiles()
	makeRoom, madeRoom := s.past.room()
	content := &careful{content: named{reader, s.values.files}, log: s.ports.WALDisk, snapshots: disk, spare: s.writer.log.SegmentBytes() / spareParts}
	files := s.values.files
	var size, room int64
	var err, broken error
	last := s.writer.marked.bytes
	options.Expected = last
	s.ports.SnapshotLane.Run(func() {
		if err = makeRoom(); err == nil {
			err = leastRoom(disk, last)
		}
		if err == nil {
			size, err = snapshot.Write(disk, id, mark, content, options)
		}
		if err != nil {
			room, broken = roomOf(disk), files.Broken()
		}
	}, func() {
		_ = reader.Close() // never fails
		madeRoom()
		if s.failed != nil {
			return
		}
		if broken != nil {
			s.fail(broken)
			return
		}
		if err != nil {
			s.putOff(before, room, err)
			return
		}
		s.setback = setback{}
		s.log(port.Info, "saved snapshot", "snapshot-index", index, "bytes", size)
		s.mark(mark, size)
	})
}

// mark makes the log record a durable snapshot, and then lets go of what it replaces.
func (s *snapshots) mark(mark wal.SnapshotMark, size int64) {
	if again := s.writer.marked; mark.Index == again.index && mark.Term == again.term {
		s.busy, s.rewritten, s.past.damaged = false, mark.Index, 0
		return
	}
	if mark.Index <= s.writer.marked.index {
		// None is begun while one is received, and both are written in one lane.
		s.broken("an own snapshot of entry %d comes after one of entry %d", mark.Index, s.writer.marked.index)
	}
	s.writer.mark(mark, size, func() {
		s.past.add(mark.Index, mark.Term, size)
		s.retention.release()
		s.retention.makeRoom()
		s.removeOlder(mark)
	})
}

// replaced takes notice of another member's snapshot, to which the log points now.
func (s *snapshots) replaced(mark wal.SnapshotMark) {
	s.bytesSince, s.entriesSince, s.busy, s.bytesAtTick, s.compacted = 0, 0, true, 0, s.machine.CompactRevision()
	s.outside = s.machine.ValuesOutside()
	s.past.add(mark.Index, mark.Term, s.writer.marked.bytes)
	s.retention.release()
	s.removeOlder(mark)
}

// forget removes a snapshot that is kept for the past and damaged, and all before it, unless something else is being done with snapshots.
func (s *snapshots) forget(index uint64) {
	if !s.busy && !s.stopping {
		s.busy, s.past.damaged = true, max(s.past.damaged, index)
		s.removeOlder(wal.SnapshotMark{Index: s.writer.marked.index})
	}
}

// removeOlder removes the snapshots that the one at mark makes superfluous.
func (s *snapshots) removeOlder(mark wal.SnapshotMark) {
	remove := s.past.removal(mark.Index)
	var errSweep error
	s.ports.SnapshotLane.Run(func() { errSweep = remove() }, func() {
		s.busy = false
		if errSweep != nil && s.failed == nil {
			s.log(port.Warn, "old snapshots can't be removed; the member tries again when it has taken the next one", "error", errSweep)
		}
	})
}
