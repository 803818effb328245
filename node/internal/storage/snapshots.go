package storage

import (
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/wal"
)

// snapshots are this member's own, on its disk: they let the log be shortened and a restart be quick.
type snapshots struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	views     *state.Views
	writer    *raftlog.Log
	retention *retention
	past      *past
	values    *valueFiles
	// receiving says whether another member's snapshot is on its way here: then none is taken.
	receiving func() bool
	// lowOnMemory reports that a restart may lack the memory to replay the WAL.
	lowOnMemory func() bool
	// bytesSince and entriesSince are what was applied since the last snapshot began. What a start applies again is counted too: a member that
	// ends before a snapshot is due, time and again, takes one all the same, and its log does not grow without end.
	bytesSince   int64
	entriesSince uint64
	// bytesBefore is what bytesSince was when the last snapshot began.
	bytesBefore int64
	// compacted is the compacted revision of the state in the last snapshot.
	compacted int64
	// outside is how many bytes of values that state had outside of the blocks. The snapshot only
	// names most of them.
	outside int64
	// bytesAtTick is bytesSince as of the last tick, and calmTicks for how many ticks hardly anything was applied.
	bytesAtTick int64
	calmTicks   int
	// busy: one is being written, or the log is about to record it.
	busy bool
	// file is the one being written, or nil. Only the lane calls it, until the lanes have ended.
	file *snapshot.Writer
	// asked: one is to be taken whatever the log has grown by.
	asked bool
	// whole: the newest has many values whole that could lie in files, as an older build leaves
	// it, or a full disk. Each start would write them again.
	whole bool
	// rewritten is the index of the snapshot that was last written anew in its old place (see renew).
	rewritten uint64
	setback   setback
	failures  uint64 // how many could not be written
}

// load makes the snapshot at mark the state.
func (s *snapshots) load(mark wal.SnapshotMark) error {
	machine, size, err := snapshot.LoadWith(s.ports.SnapshotDisk, mark, s.env.Config().KnownFormat, atStart(s.values.outside))
	if err != nil {
		return err
	}
	if again, err := s.values.files.Reserve(machine.LastNamedFile()); err != nil {
		return err
	} else if again {
		return s.load(mark)
	}
	s.views.SetMachine(machine, s.values.outside)
	// The newest files were written just now, of values that the snapshot has whole.
	all := machine.Files()
	named, _ := slices.BinarySearch(all, machine.LastNamedFile()+1)
	s.beginWith(core.SavedSnapshot{mark.Index, mark.Term, size}, all[:named])
	s.whole = s.whole || named < len(all)
	return nil
}

// beginWith takes notice that the state is that of the newest snapshot, which names these files.
func (s *snapshots) beginWith(saved core.SavedSnapshot, files []uint32) {
	s.bytesSince, s.entriesSince, s.bytesAtTick = 0, 0, 0
	s.compacted, s.outside = s.env.Machine().CompactRevision(), s.env.Machine().ValuesOutside()
	s.whole = !s.values.fit()
	s.past.add(saved, files)
}

// sweep removes what the log does not point at: older snapshots, and ones that were not finished.
func (s *snapshots) sweep() error {
	if err := s.past.open(s.values.files.List()); err != nil {
		return err
	}
	s.past.stale = false
	return snapshot.RemoveOthers(s.ports.SnapshotDisk, s.past.kept()...)
}

// saving says whether a snapshot is being written.
func (s *snapshots) saving() bool { return s.busy }

// writing is saving without the wait for the WAL, so it is false between back-to-back snapshots.
func (s *snapshots) writing() bool { return s.file != nil }

// pending says whether one is to be taken, or is being written.
func (s *snapshots) pending() bool { return s.asked || s.busy }

// toReplay is how many bytes of the log a start would apply. It needs those before a snapshot, too,
// until that one is there.
func (s *snapshots) toReplay() int64 {
	if s.busy {
		return s.bytesBefore + s.bytesSince
	}
	return s.bytesSince
}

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

// Tick notices when the member comes to rest.
func (s *snapshots) Tick(port.Instant) {
	if s.calmTicks++; s.bytesSince-s.bytesAtTick > s.dueBytes()/restPart {
		s.calmTicks = 0
	}
	s.bytesAtTick = s.bytesSince
}

// rests says whether hardly anything has been applied for a while.
func (s *snapshots) rests() bool { return s.calmTicks >= restTicks }

// expectedBytes is about what the next snapshot takes, unless the state has grown much.
func (s *snapshots) expectedBytes() int64 { return min(s.writer.Snapshot().Bytes, s.storedBytes()) }

// roomNeeded is the room on the disk that the next snapshot needs, if nothing or all of the log
// since the last one adds to it. That includes what it leaves to a log on the same disk (see
// careful). What it returns is given the room that there is, and blocks.
func (s *snapshots) roomNeeded() func(room int64) (least, most int64) {
	log, spare := s.writer, s.writer.SegmentBytes()/spareParts
	least, most := s.expectedBytes(), min(s.writer.Snapshot().Bytes+s.bytesSince, s.storedBytes())
	return func(room int64) (int64, int64) {
		if !oneDisk(core.FreeBytes(log), room) {
			return least, most
		}
		return least + min(least, spare), most + min(most, spare)
	}
}

var (
	markSnapshotShrunk = mark.Rare("a snapshot is taken, as a compaction has removed much of what the last one has")
	markSnapshotAtRest = mark.Rare("a snapshot is taken early, as the member is at rest")
)

// due says whether a new snapshot is worth what it costs. A start reads the last one, and applies the log after it. To apply takes longer than to read, so the log may grow by as much as the
// snapshot has. Three things make one due earlier, as it costs little then, or saves much: rest, a compaction, and
// little memory.
func (s *snapshots) due() bool {
	grown := max(s.dueBytes(), s.writer.Snapshot().Bytes)
	if size, _ := s.env.Machine().Published().Sizes(); s.env.Machine().ValuesOutside() > size/2 {
		// Most of the state is in files of values, which a snapshot does not repeat.
		grown = min(grown, max(s.dueBytes()/quickPart, smallPart*s.writer.Snapshot().Bytes))
	}
	if s.asked || s.bytesSince >= grown || s.env.Config().SnapshotEntries > 0 && s.entriesSince >= s.env.Config().SnapshotEntries || s.crowded(grown) {
		return true
	}
	atRest, shrunk := s.rests() && s.bytesSince >= grown/earlyPart, s.shrunk()
	markSnapshotAtRest.HitIf(atRest)
	markSnapshotShrunk.HitIf(shrunk)
	return atRest || shrunk
}

// compactedSince says whether a compaction has ended since the last snapshot.
func (s *snapshots) compactedSince() bool {
	return s.env.Machine().CompactRevision() > s.compacted && !s.env.Machine().Compacting()
}

// shrunk says whether a compaction has removed much of what the last snapshot has, and the memory for that is free.
func (s *snapshots) shrunk() bool {
	had := s.writer.Snapshot().Bytes + s.outside
	if !s.compactedSince() || had < s.dueBytes() {
		return false
	}
	size, _ := s.env.Machine().Published().Sizes()
	return size <= had*shrunkPercent/100
}

var markSnapshotCrowded = mark.Rare("a snapshot is taken early, as a start may not have enough memory for the log after the last one")

// crowded says whether a start may not have enough memory for the log after the last snapshot.
func (s *snapshots) crowded(grown int64) bool {
	is := s.bytesSince >= grown/earlyPart && s.lowOnMemory()
	markSnapshotCrowded.HitIf(is)
	return is
}

var (
	markSnapshotWaits = mark.Rare("a snapshot is due while another member's is on its way here")
	markSnapshotWhole = mark.New("a snapshot is due, as the last one has values whole that lie in files by now")
)

// AfterApply takes a snapshot when the log has grown enough.
func (s *snapshots) AfterApply(uint64) {
	if s.whole && s.values.allowed() && s.values.fit() {
		markSnapshotWhole.Hit()
		s.renew()
	}
	if s.busy || s.env.Stopping() || s.setback.holds(s.env.Now(), s.storedBytes) || !s.due() {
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
	if !s.busy && !s.env.Stopping() && !s.receiving() && !s.setback.holds(s.env.Now(), s.storedBytes) {
		s.take(true)
	}
}

// dueBytes is what the log has to grow by for a snapshot. On a disk that has no room for segments of the usual size, a snapshot comes sooner,
// so that the log stays within a few of the smaller ones.
func (s *snapshots) dueBytes() int64 {
	if segment := s.writer.SegmentBytes(); segment < s.env.Config().SegmentBytes {
		return min(s.env.Config().SnapshotBytes, 2*segment)
	}
	return s.env.Config().SnapshotBytes
}

// take streams the published state to the disk, in the background. again says that the last snapshot may be written anew.
func (s *snapshots) take(again bool) {
	before := *s // what counts again if this one fails
	s.asked, s.bytesBefore = false, s.bytesSince
	view := s.views.AcquireView()
	index, term := view.Applied()
	if index < s.writer.Snapshot().Index || index == s.writer.Snapshot().Index && !again || term == 0 {
		view.Release()
		return
	}
	s.busy, s.bytesSince, s.entriesSince, s.bytesAtTick, s.compacted = true, 0, 0, 0, view.CompactRevision()
	s.outside, s.whole = s.env.Machine().ValuesOutside(), s.whole && !(s.values.allowed() && s.values.fit())
	s.retention.makeRoom(s.past.roomWanted())
	mark := wal.SnapshotMark{Index: index, Term: term, ConfState: view.ConfState()}
	reader := s.env.Config().Limits.SnapshotOf(view) // pins the view itself
	reader.Naming = s.values.allowed()
	view.Release()
	id, disk, options := s.env.Config().Identity(), s.ports.SnapshotDisk, snapshotFiles(&s.env.Config().Limits)
	makeRoom, madeRoom := s.past.room(s.past.roomWanted())
	content := &careful{content: named{reader, s.values.files}, log: s.writer, snapshots: disk, spare: s.writer.SegmentBytes() / spareParts}
	files := s.values.files
	var size, room int64
	var err, broken error
	last := s.expectedBytes()
	options.Expected = s.writer.Snapshot().Bytes
	file := snapshot.NewWriter(disk, id, mark, content, options)
	s.file = file
	begun := false
	s.inSteps(func() (more bool) {
		if !begun {
			begun = true
			err = makeRoom()
			if err == nil {
				err = leastRoom(disk, last)
			}
		}
		if err == nil {
			size, err = file.Step()
		}
		if err != nil {
			room, broken = core.FreeBytes(disk), files.Broken()
		}
		return size == 0 && err == nil
	}, func() {
		_ = reader.Close() // never fails
		madeRoom()
		if s.env.Err() != nil {
			return
		}
		s.file = nil
		if broken != nil {
			s.env.Fail(broken)
			return
		}
		if err != nil {
			s.past.mayName(index, reader.Files())
			s.putOff(before, room, err)
			return
		}
		s.setback = setback{}
		s.env.Log(port.Info, "saved snapshot", "snapshot-index", index, "bytes", size)
		s.mark(mark, size, reader.Files())
	})
}

var markValuesBetweenSteps = mark.Rare("values are written between two steps of a snapshot")

// inSteps queues step in the lane until it reports the end or the member fails, and then calls done.
// Values get the lane between two steps. All members take a snapshot at about the same entry: if
// values waited for its end, all followers would be swamped at once, and no write could commit.
func (s *snapshots) inSteps(step func() (more bool), done func()) {
	var more bool
	s.ports.SnapshotLane.Run(func() { more = step() }, func() {
		if !more || s.env.Err() != nil {
			done()
			return
		}
		markValuesBetweenSteps.HitIf(s.values.busy)
		s.inSteps(step, done)
	})
}

// abort discards a snapshot between whose steps the member has stopped. The lanes must have ended.
func (s *snapshots) abort() error {
	if s.file == nil {
		return nil
	}
	return s.file.Abort()
}

// mark makes the log record a durable snapshot that names these files, and then lets go of what it
// replaces.
func (s *snapshots) mark(mark wal.SnapshotMark, size int64, files []uint32) {
	if again := s.writer.Snapshot(); mark.Index == again.Index && mark.Term == again.Term {
		s.busy, s.rewritten = false, mark.Index
		s.writer.SnapshotRewritten(size)
		s.past.rewritten(size, files)
		return
	}
	if mark.Index <= s.writer.Snapshot().Index {
		// None is begun while one is received, and both are written in one lane.
		s.env.Panicf("an own snapshot of entry %d comes after one of entry %d", mark.Index, s.writer.Snapshot().Index)
	}
	s.writer.RecordSnapshot(mark, size, func() {
		s.busy = false
		s.past.add(core.SavedSnapshot{mark.Index, mark.Term, size}, files)
		s.retention.release()
		s.retention.makeRoom(s.past.roomWanted())
	})
}

// replaced takes notice of another member's snapshot, to which the log points now. It names these
// files.
func (s *snapshots) replaced(files []uint32) {
	s.beginWith(s.writer.Snapshot(), files)
	s.retention.release()
}

// forget has a snapshot go that is kept for the past and damaged, and all before it.
func (s *snapshots) forget(index uint64) { s.past.damaged = max(s.past.damaged, index) }

// snapshotFiles says how files of snapshots are written.
func snapshotFiles(l *core.Limits) snapshot.Options {
	return snapshot.Options{BlockBytes: l.SnapshotBlockBytes, SyncBytes: l.SnapshotSyncBytes}
}
