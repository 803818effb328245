package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/node/storage/entrytimes"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/values"
)

// history is the task that retains the history for point-in-time recovery (see package offline):
// old snapshots, the WAL after the oldest of them, and a timeline of when entries were applied. If
// Config.RetainLog is not set, it retains only the latest snapshot.
//
// A snapshot is dropped once its successor is old enough to start from. So the history is longer
// than configured, by up to the WAL between two snapshots. If disk space is low, it is shorter.
type history struct {
	core.NopTask
	env   *core.Env
	ports *Ports
	log   *raftlog.Log
	// unusedFiles returns the value files that the current state does not reference.
	unusedFiles func() []values.File

	// snapshots are the retained snapshots, oldest first. The first may have index 0, which stands
	// for the beginning of the WAL.
	//
	// Invariant: the last is the latest snapshot that the WAL records.
	snapshots []retainedSnapshot
	// hasGarbage reports that the disk may hold snapshots that are not retained. The collector
	// deletes them.
	hasGarbage bool
	// damaged is the index of the newest snapshot that was found damaged, or 0. Older snapshots
	// are not retained either.
	damaged uint64

	markedIndex uint64            // the index of the last entry added to the timeline
	markedAt    port.Instant      // when it was added
	marks       []entrytimes.Mark // the timeline records that wait to be written
	flushAt     port.Instant      // the earliest time to write them
	flushing    bool              // a write of the timeline is in flight
}

// retainedSnapshot is a retained snapshot.
type retainedSnapshot struct {
	core.SavedSnapshot
	// takenAt is when the snapshot was taken or, if that was not recorded, when this run started.
	takenAt time.Time
	// files are the value files that the snapshot references, sorted.
	files []uint32
	// unread reports that the snapshot is from an earlier run, and has not been read. Until it is,
	// files lists all value files that existed at startup.
	unread bool
	// rereadAt is when to read it again after a failure, or 0. rereadPause doubles each time.
	rereadAt    port.Instant
	rereadPause time.Duration
}

// references reports whether the snapshot may reference a value file.
func (s *retainedSnapshot) references(file uint32) bool {
	_, found := slices.BinarySearch(s.files, file)
	return found
}

// takeFiles removes the files that the snapshot is known to reference from a list, and returns
// their total size.
func (s *retainedSnapshot) takeFiles(from *[]values.File) (bytes int64) {
	*from = slices.DeleteFunc(*from, func(f values.File) bool {
		found := !s.unread && s.references(f.Number)
		if found {
			bytes += f.Bytes
		}
		return found
	})
	return bytes
}

const (
	// TimelineInterval is how often the last applied entry is added to the timeline, if it has
	// changed. It is the precision of a restore by time.
	TimelineInterval = 200 * time.Millisecond
	// TimelineFlushInterval is how often the timeline is written. A crash loses no more of it.
	TimelineFlushInterval = time.Second
)

// Tick adds the last applied entry and the date to the timeline.
func (h *history) Tick(now port.Instant) {
	if !h.enabled() || h.ports.WallClock == nil || h.env.Stopping() || h.env.Err() != nil {
		return
	}
	index, _ := h.env.Machine().Applied()
	// A forced start would reuse the indexes that the WAL lacks, for other entries.
	index = min(index, h.log.SyncedIndex())
	if index != h.markedIndex && now.Sub(h.markedAt) >= TimelineInterval {
		h.markedIndex = index
		h.markedAt = now
		h.marks = append(h.marks, entrytimes.Mark{Index: index, At: h.date()})
	}
	if len(h.marks) == 0 || h.flushing || now < h.flushAt {
		return
	}
	h.startAtWAL()
	disk := h.ports.SnapshotDisk
	chapter := h.latest().Index
	marks := h.marks
	h.marks = nil
	h.flushAt = now.Add(TimelineFlushInterval)
	h.flushing = true
	var err error
	h.ports.WatermarkLane.Run(func() {
		err = entrytimes.Append(disk, chapter, marks)
	}, func() {
		h.flushing = false
		if err != nil && h.env.Err() == nil {
			h.env.Log(port.Warn, "failed to record when entries were applied; this period can be "+
				"restored by revision, but not by time", "entry", marks[0].Index, "error", err)
		}
	})
}

// enabled reports whether the member is configured to retain history.
func (h *history) enabled() bool { return h.env.Config().RetainLog != core.Retained{} }

// date returns the wall clock time, or zero if the member has no calendar.
func (h *history) date() (date time.Time) {
	if h.ports.WallClock != nil {
		date = h.ports.WallClock.Date()
	}
	return date
}

// open finds the snapshots before the latest one, which must have been added. found are the value
// files on disk. It blocks.
func (h *history) open(found []values.File) error {
	if !h.enabled() || len(h.snapshots) == 0 {
		return nil
	}
	all, err := snapshot.List(h.ports.SnapshotDisk)
	if err != nil {
		return err
	}
	var files []uint32
	for _, f := range found {
		files = append(files, f.Number)
	}
	newest := *h.latest()
	h.snapshots = nil
	if h.log.Segments()[0].Before == 0 {
		h.snapshots = []retainedSnapshot{{}}
	}
	for _, i := range all {
		if i.Index < newest.Index { // the WAL never recorded a later one
			h.snapshots = append(h.snapshots, retainedSnapshot{
				SavedSnapshot: core.SavedSnapshot{Index: i.Index, Term: i.Term, Bytes: i.Bytes},
				files:         files,
				unread:        files != nil,
			})
		}
	}
	h.snapshots = append(h.snapshots, newest)
	for i := range h.snapshots {
		h.snapshots[i].takenAt = h.readTakenAt(h.snapshots[i].Index)
	}
	return nil
}

// readTakenAt reads when a snapshot of an earlier run was taken. If that is unknown it returns the
// current date, so the snapshot is retained a little longer. It blocks.
func (h *history) readTakenAt(index uint64) time.Time {
	began, ok, err := entrytimes.First(h.ports.SnapshotDisk, index)
	if err != nil {
		h.env.Log(port.Warn, "failed to read the creation time of an old snapshot; retaining it "+
			"as if it were new", "snapshot-index", index, "error", err)
	} else if ok {
		return began.At
	}
	return h.date()
}

// add retains a new snapshot, which the WAL has recorded, and the value files that it references.
func (h *history) add(s core.SavedSnapshot, files []uint32) {
	if h.enabled() {
		h.startAtWAL()
	}
	h.snapshots = append(h.snapshots, retainedSnapshot{
		SavedSnapshot: s,
		takenAt:       h.date(),
		files:         files,
	})
	h.hasGarbage = true
}

// latest returns the latest snapshot. There must be one.
func (h *history) latest() *retainedSnapshot { return &h.snapshots[len(h.snapshots)-1] }

// rewritten records that the latest snapshot was rewritten in place.
func (h *history) rewritten(bytes int64, files []uint32) {
	s := h.latest()
	s.Bytes = bytes
	s.files = files
	h.hasGarbage = true
	if h.damaged == s.Index {
		h.damaged = 0
	}
}

// mayReference records the files of a snapshot whose write failed. If it was to replace the latest
// snapshot in place, either version may be on disk, so the files of both are retained.
func (h *history) mayReference(index uint64, files []uint32) {
	if index == h.log.Snapshot().Index {
		s := h.latest()
		s.files = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.files, files))))
	}
}

// firstUnread returns the oldest snapshot whose value files should be determined now, or nil.
func (h *history) firstUnread() *retainedSnapshot {
	for i, s := range h.snapshots {
		if s.unread || s.rereadAt != 0 && s.rereadAt <= h.env.Now() {
			return &h.snapshots[i]
		}
	}
	return nil
}

// setFiles records the value files that a snapshot references. If it could not be read, ok is false
// and all files that it may reference stay until a retry succeeds.
func (h *history) setFiles(index uint64, files []uint32, ok bool) {
	i := slices.IndexFunc(h.snapshots, func(s retainedSnapshot) bool {
		return s.Index == index && (s.unread || s.rereadAt != 0)
	})
	if i < 0 {
		return
	}
	s := &h.snapshots[i]
	s.unread = false
	s.rereadAt = 0
	if ok {
		s.files = files
		return
	}
	s.rereadPause = min(max(2*s.rereadPause, minBackoff), 24*time.Hour)
	s.rereadAt = h.env.Now().Add(s.rereadPause)
}

// references reports whether any retained snapshot references a value file.
func (h *history) references(file uint32) bool {
	return slices.ContainsFunc(h.snapshots, func(s retainedSnapshot) bool {
		return s.references(file)
	})
}

// latestReferences reports whether the latest snapshot references a value file.
func (h *history) latestReferences(file uint32) bool {
	return len(h.snapshots) > 0 && h.latest().references(file)
}

// before returns the newest retained snapshot before index, or zero.
func (h *history) before(index uint64) (older core.SavedSnapshot) {
	for _, s := range h.snapshots {
		if s.Index < index {
			older = s.SavedSnapshot
		}
	}
	return older
}

// retainsOld reports whether the snapshot at index is retained, and is not the latest.
func (h *history) retainsOld(index uint64) bool {
	return index > 0 && h.before(index+1).Index == index && index != h.log.Snapshot().Index
}

// startAtWAL makes the history start at the beginning of the WAL, if there is no snapshot yet.
func (h *history) startAtWAL() {
	if len(h.snapshots) == 0 {
		h.snapshots = []retainedSnapshot{{takenAt: h.date()}}
	}
}

var (
	markHistoryTooOld   = mark.Rare("a retained snapshot is dropped by the age limit")
	markHistoryTooLarge = mark.Rare("a retained snapshot is dropped by the size limit")
	markHistoryBroken   = mark.Rare(
		"a retained snapshot is dropped because it is damaged, or the WAL after it is gone")
)

// oldest returns the position of the oldest snapshot that should still be retained.
func (h *history) oldest() int {
	if !h.enabled() || len(h.snapshots) < 2 {
		return max(0, len(h.snapshots)-1)
	}
	limits := h.env.Config().RetainLog
	date := h.date()
	segments := h.log.Segments()
	unused := h.unusedFiles()
	n := len(segments)
	var bytes int64
	// grow counts a snapshot, its value files, and the segments that have entries after it.
	grow := func(s *retainedSnapshot) {
		bytes += s.Bytes + s.takeFiles(&unused)
		for ; n > 0 && (n == len(segments) || segments[n].Before > s.Index); n-- {
			bytes += segments[n-1].Bytes
		}
	}
	i := len(h.snapshots) - 1
	grow(&h.snapshots[i])
	for ; i > 0; i-- {
		older := &h.snapshots[i-1]
		grow(older)
		tooOld := limits.For > 0 && date.Sub(h.snapshots[i].takenAt) >= limits.For
		tooLarge := limits.Bytes > 0 && bytes > limits.Bytes
		broken := segments[0].Before > older.Index || h.damaged > 0 && older.Index <= h.damaged
		markHistoryTooOld.HitIf(tooOld)
		markHistoryTooLarge.HitIf(tooLarge)
		markHistoryBroken.HitIf(broken)
		if tooOld || tooLarge || broken {
			break
		}
	}
	return i
}

// keepAfter returns the index after which the history needs the WAL.
func (h *history) keepAfter() uint64 {
	if !h.enabled() || len(h.snapshots) == 0 {
		return math.MaxUint64
	}
	return h.snapshots[h.oldest()].Index
}

// trim drops the snapshots that should no longer be retained.
func (h *history) trim() {
	if i := h.oldest(); i > 0 {
		h.snapshots = h.snapshots[i:]
		h.hasGarbage = true
	}
}

// retained lists the snapshots that must stay on disk.
func (h *history) retained() (retained []snapshot.Info) {
	for _, s := range h.snapshots {
		retained = append(retained, snapshot.Info{Index: s.Index, Term: s.Term})
	}
	return retained
}

// removeJob returns a blocking function that deletes all snapshots except the retained ones and the
// given ones, and the timeline before the oldest retained snapshot.
func (h *history) removeJob(others ...snapshot.Info) func() error {
	disk := h.ports.SnapshotDisk
	retained := h.retained()
	hasTimeline := h.enabled() && len(h.snapshots) > 0
	h.hasGarbage = false
	return func() error {
		err := snapshot.RemoveOthers(disk, append(retained, others...)...)
		if hasTimeline {
			err = errors.Join(err, entrytimes.RemoveBefore(disk, retained[0].Index))
		}
		return err
	}
}

var markHistoryReclaimed = mark.Rare("a retained snapshot is deleted to free disk space")

// reclaimJob returns a blocking function that deletes old snapshots, oldest first, until need bytes
// are free, and a function to call in the event loop afterwards. The latest snapshot stays. Value
// files that only deleted snapshots reference count as free, because the collector deletes them
// next.
func (h *history) reclaimJob(need int64) (remove func() error, removed func()) {
	if !h.enabled() || len(h.snapshots) < 2 {
		return func() error { return nil }, func() {}
	}
	disk := h.ports.SnapshotDisk
	remaining := slices.Clone(h.snapshots)
	frees := make([]int64, len(h.snapshots))
	unused := h.unusedFiles()
	for i := range slices.Backward(remaining) {
		frees[i] = remaining[i].takeFiles(&unused)
	}
	remove = func() error {
		for len(remaining) > 1 {
			if space.Enough(core.FreeBytes(disk), need) {
				return nil
			}
			markHistoryReclaimed.Hit()
			need -= frees[0]
			remaining = remaining[1:]
			frees = frees[1:]
			if err := snapshot.RemoveOlder(disk, remaining[0].Index); err != nil {
				return fmt.Errorf("free disk space: %w", err)
			}
		}
		return nil
	}
	return remove, func() {
		h.hasGarbage = h.hasGarbage || h.snapshots[0].Index < remaining[0].Index
		h.snapshots = slices.DeleteFunc(h.snapshots, func(s retainedSnapshot) bool {
			return s.Index < remaining[0].Index
		})
	}
}
