package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/timeline"
	"github.com/detcd/detcd/node/values"
)

// past is the task that retains the history for point-in-time recovery (see package offline): old
// snapshots, the WAL after the oldest of them, and a timeline of when entries were applied. If
// Config.RetainLog is not set, it retains only the latest snapshot.
//
// A snapshot is dropped once its successor is old enough to start from. So the history is longer
// than configured, by up to the WAL between two snapshots. If disk space is low, it is shorter.
type past struct {
	core.NopTask
	env       *core.Env
	ports     *Ports
	writer    *raftlog.Log
	fileNames *fileNames
	// unused returns the value files that the current state does not reference.
	unused func() []values.File

	// saved are the retained snapshots, oldest first. The first may have index 0, which stands
	// for the beginning of the WAL.
	//
	// Invariant: the last is the latest snapshot that the WAL records.
	saved []savedThen
	// stale reports that the disk may hold snapshots that are not retained. The collector deletes
	// them.
	stale bool
	// damaged is the index of the newest snapshot that was found damaged, or 0. Older snapshots
	// are not retained either.
	damaged uint64

	noted   uint64          // the index of the last entry added to the timeline
	notedAt port.Instant    // when it was added
	notes   []timeline.Mark // the timeline records that wait to be written
	writeAt port.Instant    // the earliest time to write them
	busy    bool            // a write of the timeline is in flight
}

// savedThen is a retained snapshot.
type savedThen struct {
	core.SavedSnapshot
	// at is when the snapshot was taken or, if that was not recorded, when this run started.
	at time.Time
	// files are the value files that the snapshot references, sorted.
	files []uint32
	// unread reports that the snapshot is from an earlier run, and has not been read. Until it is,
	// files lists all value files that existed at startup.
	unread bool
}

// names reports whether the snapshot may reference a value file.
func (s *savedThen) names(file uint32) bool {
	_, is := slices.BinarySearch(s.files, file)
	return is
}

// takeFiles removes the files that the snapshot is known to reference from a list, and returns
// their total size.
func (s *savedThen) takeFiles(from *[]values.File) (bytes int64) {
	*from = slices.DeleteFunc(*from, func(f values.File) bool {
		is := !s.unread && s.names(f.Number)
		if is {
			bytes += f.Bytes
		}
		return is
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
func (p *past) Tick(now port.Instant) {
	if !p.on() || p.ports.Calendar == nil || p.env.Stopping() || p.env.Err() != nil {
		return
	}
	index, _ := p.env.Machine().Applied()
	if index != p.noted && now.Sub(p.notedAt) >= TimelineInterval {
		p.noted = index
		p.notedAt = now
		p.notes = append(p.notes, timeline.Mark{Index: index, At: p.date()})
	}
	if len(p.notes) == 0 || p.busy || now < p.writeAt {
		return
	}
	p.beginWithLog()
	disk := p.ports.SnapshotDisk
	chapter := p.newest().Index
	notes := p.notes
	p.notes = nil
	p.writeAt = now.Add(TimelineFlushInterval)
	p.busy = true
	var err error
	p.ports.ReachLane.Run(func() { err = p.fileNames.noteTimes(disk, chapter, notes) }, func() {
		p.busy = false
		if err != nil && p.env.Err() == nil {
			p.env.Log(port.Warn, "failed to record when entries were applied; this period can be "+
				"restored by revision, but not by time", "entry", notes[0].Index, "error", err)
		}
	})
}

// on reports whether the member is configured to retain history.
func (p *past) on() bool { return p.env.Config().RetainLog != core.Retained{} }

// date returns the wall clock time, or zero if the member has no calendar.
func (p *past) date() (date time.Time) {
	if p.ports.Calendar != nil {
		date = p.ports.Calendar.Date()
	}
	return date
}

// open finds the snapshots before the latest one, which must have been added. found are the value
// files on disk. It blocks.
func (p *past) open(found []values.File) error {
	if !p.on() || len(p.saved) == 0 {
		return nil
	}
	all, err := snapshot.List(p.ports.SnapshotDisk)
	if err != nil {
		return err
	}
	var files []uint32
	for _, f := range found {
		files = append(files, f.Number)
	}
	newest := *p.newest()
	p.saved = nil
	if p.writer.Segments()[0].Before == 0 {
		p.saved = []savedThen{{}}
	}
	for _, i := range all {
		if i.Index < newest.Index { // the WAL never recorded a later one
			p.saved = append(p.saved, savedThen{
				SavedSnapshot: core.SavedSnapshot{Index: i.Index, Term: i.Term, Bytes: i.Bytes},
				files:         files,
				unread:        files != nil,
			})
		}
	}
	p.saved = append(p.saved, newest)
	for i := range p.saved {
		p.saved[i].at = p.takenAt(p.saved[i].Index)
	}
	return nil
}

// takenAt reads when a snapshot of an earlier run was taken. If that is unknown it returns the
// current date, so the snapshot is retained a little longer. It blocks.
func (p *past) takenAt(index uint64) time.Time {
	began, ok, err := timeline.Began(p.ports.SnapshotDisk, index)
	if err != nil {
		p.env.Log(port.Warn, "failed to read the creation time of an old snapshot; retaining it "+
			"as if it were new", "snapshot-index", index, "error", err)
	} else if ok {
		return began.At
	}
	return p.date()
}

// add retains a new snapshot, which the WAL has recorded, and the value files that it references.
func (p *past) add(s core.SavedSnapshot, files []uint32) {
	if p.on() {
		p.beginWithLog()
	}
	p.saved = append(p.saved, savedThen{SavedSnapshot: s, at: p.date(), files: files})
	p.stale = true
}

// newest returns the latest snapshot. There must be one.
func (p *past) newest() *savedThen { return &p.saved[len(p.saved)-1] }

// rewritten records that the latest snapshot was rewritten in place.
func (p *past) rewritten(bytes int64, files []uint32) {
	s := p.newest()
	s.Bytes = bytes
	s.files = files
	p.stale = true
	if p.damaged == s.Index {
		p.damaged = 0
	}
}

// mayName records the files of a snapshot whose write failed. If it was to replace the latest
// snapshot in place, either version may be on disk, so the files of both are retained.
func (p *past) mayName(index uint64, files []uint32) {
	if index == p.writer.Snapshot().Index {
		s := p.newest()
		s.files = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.files, files))))
	}
}

// unread returns the oldest snapshot whose value files are not yet known, or nil.
func (p *past) unread() *savedThen {
	if i := slices.IndexFunc(p.saved, func(s savedThen) bool { return s.unread }); i >= 0 {
		return &p.saved[i]
	}
	return nil
}

// wasRead records the value files that a snapshot references. If it could not be read, ok is false
// and all files that it may reference stay.
func (p *past) wasRead(index uint64, files []uint32, ok bool) {
	if s := p.unread(); s != nil && s.Index == index {
		s.unread = false
		if ok {
			s.files = files
		}
	}
}

// names reports whether any retained snapshot references a value file.
func (p *past) names(file uint32) bool {
	return slices.ContainsFunc(p.saved, func(s savedThen) bool { return s.names(file) })
}

// newestNames reports whether the latest snapshot references a value file.
func (p *past) newestNames(file uint32) bool {
	return len(p.saved) > 0 && p.newest().names(file)
}

// before returns the newest retained snapshot before index, or zero.
func (p *past) before(index uint64) (older core.SavedSnapshot) {
	for _, s := range p.saved {
		if s.Index < index {
			older = s.SavedSnapshot
		}
	}
	return older
}

// keeps reports whether the snapshot at index is retained, and is not the latest.
func (p *past) keeps(index uint64) bool {
	return index > 0 && p.before(index+1).Index == index && index != p.writer.Snapshot().Index
}

// beginWithLog makes the history start at the beginning of the WAL, if there is no snapshot yet.
func (p *past) beginWithLog() {
	if len(p.saved) == 0 {
		p.saved = []savedThen{{at: p.date()}}
	}
}

var (
	markPastAged   = mark.Rare("a snapshot of the past goes for its age")
	markPastFilled = mark.Rare("a snapshot of the past goes for its size")
	markPastCut    = mark.Rare("a snapshot of the past goes, as it is damaged, or the log after " +
		"it is gone")
)

// oldest returns the position of the oldest snapshot that should still be retained.
func (p *past) oldest() int {
	if !p.on() || len(p.saved) < 2 {
		return max(0, len(p.saved)-1)
	}
	want := p.env.Config().RetainLog
	date := p.date()
	spans := p.writer.Segments()
	unused := p.unused()
	span := len(spans)
	var bytes int64
	// grow counts a snapshot, its value files, and the segments that have entries after it.
	grow := func(s *savedThen) {
		bytes += s.Bytes + s.takeFiles(&unused)
		for ; span > 0 && (span == len(spans) || spans[span].Before > s.Index); span-- {
			bytes += spans[span-1].Bytes
		}
	}
	i := len(p.saved) - 1
	grow(&p.saved[i])
	for ; i > 0; i-- {
		older := &p.saved[i-1]
		grow(older)
		aged := want.For > 0 && date.Sub(p.saved[i].at) >= want.For
		filled := want.Bytes > 0 && bytes > want.Bytes
		cut := spans[0].Before > older.Index || p.damaged > 0 && older.Index <= p.damaged
		markPastAged.HitIf(aged)
		markPastFilled.HitIf(filled)
		markPastCut.HitIf(cut)
		if aged || filled || cut {
			break
		}
	}
	return i
}

// keepAfter returns the index after which the history needs the WAL.
func (p *past) keepAfter() uint64 {
	if !p.on() || len(p.saved) == 0 {
		return math.MaxUint64
	}
	return p.saved[p.oldest()].Index
}

// trim drops the snapshots that should no longer be retained.
func (p *past) trim() {
	if i := p.oldest(); i > 0 {
		p.saved = p.saved[i:]
		p.stale = true
	}
}

// kept lists the snapshots that must stay on disk.
func (p *past) kept() (kept []snapshot.Info) {
	for _, s := range p.saved {
		kept = append(kept, snapshot.Info{Index: s.Index, Term: s.Term})
	}
	return kept
}

// removal returns a blocking function that deletes all snapshots except the retained ones and the
// given ones, and the timeline before the oldest retained snapshot.
func (p *past) removal(but ...snapshot.Info) func() error {
	disk := p.ports.SnapshotDisk
	kept := p.kept()
	noted := p.on() && len(p.saved) > 0
	p.stale = false
	return func() error {
		err := snapshot.RemoveOthers(disk, append(kept, but...)...)
		if noted {
			err = errors.Join(err, timeline.RemoveBefore(disk, kept[0].Index))
		}
		return err
	}
}

var markPastGivesWay = mark.Rare("a snapshot of the past gives way to a new one, for want of " +
	"room on the disk")

// roomWanted returns the free space below which retained history and old WAL segments are deleted.
// It is ample for the next snapshot and the next segments.
func (p *past) roomWanted() int64 {
	return p.writer.Snapshot().Bytes + p.writer.Snapshot().Bytes/4 + 2*p.env.Config().SegmentBytes
}

// room returns a blocking function that deletes old snapshots, oldest first, until need bytes are
// free, and a function to call in the event loop afterwards. The latest snapshot stays. Value files
// that only deleted snapshots reference count as free, because the collector deletes them next.
func (p *past) room(need int64) (remove func() error, removed func()) {
	if !p.on() || len(p.saved) < 2 {
		return func() error { return nil }, func() {}
	}
	disk := p.ports.SnapshotDisk
	left := slices.Clone(p.saved)
	frees := make([]int64, len(p.saved))
	unused := p.unused()
	for i := range slices.Backward(left) {
		frees[i] = left[i].takeFiles(&unused)
	}
	remove = func() error {
		for len(left) > 1 {
			if room, err := disk.Room(); err != nil || room >= need {
				return nil // unknown free space counts as enough
			}
			markPastGivesWay.Hit()
			need -= frees[0]
			left = left[1:]
			frees = frees[1:]
			if err := snapshot.RemoveOlder(disk, left[0].Index); err != nil {
				return fmt.Errorf("free disk space: %w", err)
			}
		}
		return nil
	}
	return remove, func() {
		p.stale = p.stale || p.saved[0].Index < left[0].Index
		p.saved = slices.DeleteFunc(p.saved, func(s savedThen) bool {
			return s.Index < left[0].Index
		})
	}
}
