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

// past keeps what it takes to wind the state back (see offline/moment.go): old snapshots, the log after the oldest of them, and notes of when entries were applied. With
// Config.RetainLog unset it keeps the newest snapshot alone.
//
// A snapshot goes once the next one is old enough to begin with. So the past is a little longer than was asked for, by what the log grows between two snapshots. Where the disk
// is short of room, the past goes first.
type past struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	writer    *raftlog.Log
	fileNames *fileNames
	// unused returns the files of values that the present state does not need.
	unused func() []values.File
	// stale: there may be snapshots on the disk that are not kept. The collector removes them.
	stale bool
	// saved are the snapshots that are kept, oldest first. The first may stand for the beginning of
	// the log, with index 0. Invariant: the last is the log's newest.
	saved   []savedThen
	damaged uint64 // the newest snapshot that was found damaged; nothing older is of use either. 0: none was
	noted   uint64 // the entry that was noted last
	notedAt port.Instant
	notes   []timeline.Mark // that are not being written yet
	writeAt port.Instant    // when to write them
	busy    bool            // some are being written
}

// savedThen is a snapshot, and when it was taken. Where nobody has noted that, it counts as taken at this run's start.
type savedThen struct {
	core.SavedSnapshot
	at time.Time
	// files are the files of values that it names, in order.
	files []uint32
	// unread: it is of an earlier run. Until it is read, it may name any file that the start has
	// found.
	unread bool
}

func (s *savedThen) names(file uint32) bool {
	_, is := slices.BinarySearch(s.files, file)
	return is
}

// The last applied entry is noted each noteEvery, if there is a new one. A state can be wound back to a time with that precision. The notes are written each writeNotesEvery: a crash
// loses no more.
const (
	TimelineInterval      = 200 * time.Millisecond
	TimelineFlushInterval = time.Second
)

func (p *past) on() bool { return p.env.Config().RetainLog != core.Retained{} }

func (p *past) date() (date time.Time) {
	if p.ports.Calendar != nil {
		date = p.ports.Calendar.Date()
	}
	return date
}

// open looks what there is before the newest snapshot, which a start has added. found are the files
// of values. It blocks.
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
	if p.saved = nil; p.writer.Segments()[0].Before == 0 {
		p.saved = []savedThen{{}}
	}
	for _, i := range all {
		if i.Index < newest.Index { // later ones are not the log's
			p.saved = append(p.saved, savedThen{SavedSnapshot: core.SavedSnapshot{i.Index, i.Term, i.Bytes}, files: files, unread: files != nil})
		}
	}
	p.saved = append(p.saved, newest)
	for i := range p.saved {
		p.saved[i].at = p.takenAt(p.saved[i].Index)
	}
	return nil
}

// takenAt reads when a snapshot of an earlier run was taken. It blocks.
func (p *past) takenAt(index uint64) time.Time {
	began, ok, err := timeline.Began(p.ports.SnapshotDisk, index)
	if err != nil { // it counts as taken now, and stays a little longer
		p.env.Log(port.Warn, "failed to read the creation time of an old snapshot; retaining it as "+
			"if it were new", "snapshot-index", index, "error", err)
	} else if ok {
		return began.At
	}
	return p.date()
}

// add takes notice of a new snapshot, to which the log points now, and of the files that it names.
func (p *past) add(s core.SavedSnapshot, files []uint32) {
	if p.on() {
		p.beginWithLog()
	}
	p.saved, p.stale = append(p.saved, savedThen{SavedSnapshot: s, at: p.date(), files: files}), true
}

// newest is the snapshot to which the log points. There must be one.
func (p *past) newest() *savedThen { return &p.saved[len(p.saved)-1] }

// rewritten takes notice that the newest snapshot was written anew in its place.
func (p *past) rewritten(bytes int64, files []uint32) {
	s := p.newest()
	if s.Bytes, s.files, p.stale = bytes, files, true; p.damaged == s.Index {
		p.damaged = 0
	}
}

// mayName is for a snapshot whose writing has failed. Where it was to take the newest one's place,
// nobody knows which of the two is there.
func (p *past) mayName(index uint64, files []uint32) {
	if index == p.writer.Snapshot().Index {
		s := p.newest()
		s.files = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.files, files))))
	}
}

// unread returns a snapshot of which nobody knows yet what it names; nil: there is none.
func (p *past) unread() *savedThen {
	if i := slices.IndexFunc(p.saved, func(s savedThen) bool { return s.unread }); i >= 0 {
		return &p.saved[i]
	}
	return nil
}

// wasRead takes notice of the files that a snapshot names, if it could be read.
func (p *past) wasRead(index uint64, files []uint32, ok bool) {
	if s := p.unread(); s != nil && s.Index == index {
		if s.unread = false; ok {
			s.files = files
		}
	}
}

// names says whether a snapshot that is kept names a file of values.
func (p *past) names(file uint32) bool {
	return slices.ContainsFunc(p.saved, func(s savedThen) bool { return s.names(file) })
}

// newestNames says whether the newest snapshot names a file of values.
func (p *past) newestNames(file uint32) bool { return len(p.saved) > 0 && p.newest().names(file) }

// before returns the newest snapshot that is kept and older than one; none: index 0.
func (p *past) before(index uint64) (older core.SavedSnapshot) {
	for _, s := range p.saved {
		if s.Index < index {
			older = s.SavedSnapshot
		}
	}
	return older
}

// keeps says whether a snapshot is kept that is not the newest.
func (p *past) keeps(index uint64) bool {
	return index > 0 && p.before(index+1).Index == index && index != p.writer.Snapshot().Index
}

// beginWithLog notes that the past begins with the log, where there is no snapshot yet.
func (p *past) beginWithLog() {
	if len(p.saved) == 0 {
		p.saved = []savedThen{{at: p.date()}}
	}
}

var (
	markPastAged   = mark.Rare("a snapshot of the past goes for its age")
	markPastFilled = mark.Rare("a snapshot of the past goes for its size")
	markPastCut    = mark.Rare("a snapshot of the past goes, as it is damaged, or the log after it is gone")
)

// oldest returns the place in saved of the oldest snapshot to keep.
func (p *past) oldest() int {
	if !p.on() || len(p.saved) < 2 {
		return max(0, len(p.saved)-1)
	}
	want, date, spans, unused := p.env.Config().RetainLog, p.date(), p.writer.Segments(), p.unused()
	i, span, bytes := len(p.saved)-1, len(spans), int64(0)
	// grow counts a snapshot, its files, and the segments that have entries after it.
	grow := func(s *savedThen) {
		bytes += s.Bytes + s.takeFiles(&unused)
		for ; span > 0 && (span == len(spans) || spans[span].Before > s.Index); span-- {
			bytes += spans[span-1].Bytes
		}
	}
	for grow(&p.saved[i]); i > 0; i-- {
		grow(&p.saved[i-1])
		aged := want.For > 0 && date.Sub(p.saved[i].at) >= want.For
		filled := want.Bytes > 0 && bytes > want.Bytes
		cut := spans[0].Before > p.saved[i-1].Index || p.damaged > 0 && p.saved[i-1].Index <= p.damaged
		markPastAged.HitIf(aged)
		markPastFilled.HitIf(filled)
		markPastCut.HitIf(cut)
		if aged || filled || cut {
			break
		}
	}
	return i
}

// takeFiles takes the files out of a list that a snapshot is known to name, and returns their
// bytes.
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

// keepAfter returns the index after which the log is kept.
func (p *past) keepAfter() uint64 {
	if !p.on() || len(p.saved) == 0 {
		return math.MaxUint64
	}
	return p.saved[p.oldest()].Index
}

// trim keeps no more than was asked for.
func (p *past) trim() {
	if i := p.oldest(); i > 0 {
		p.saved, p.stale = p.saved[i:], true
	}
}

// kept are the snapshots that are to stay on the disk.
func (p *past) kept() (kept []snapshot.Info) {
	for _, s := range p.saved {
		kept = append(kept, snapshot.Info{Index: s.Index, Term: s.Term})
	}
	return kept
}

// removal returns what removes all snapshots but those that are kept, and these. That blocks.
func (p *past) removal(but ...snapshot.Info) func() error {
	disk, kept, noted := p.ports.SnapshotDisk, p.kept(), p.on() && len(p.saved) > 0
	p.stale = false
	return func() error {
		err := snapshot.RemoveOthers(disk, append(kept, but...)...)
		if noted {
			err = errors.Join(err, timeline.RemoveBefore(disk, kept[0].Index))
		}
		return err
	}
}

var markPastGivesWay = mark.Rare("a snapshot of the past gives way to a new one, for want of room on the disk")

// roomWanted is the room in bytes to which the past and the old log give way: ample for the next
// snapshot and the segments to come.
func (p *past) roomWanted() int64 {
	return p.writer.Snapshot().Bytes + p.writer.Snapshot().Bytes/4 + 2*p.env.Config().SegmentBytes
}

// room returns what makes room for so many bytes, and what to call in a turn after that. It removes
// older snapshots, but for the newest, oldest first, and blocks. Files of values that only these
// have named count as room: the collector removes them next.
func (p *past) room(need int64) (remove func() error, removed func()) {
	if !p.on() || len(p.saved) < 2 {
		return func() error { return nil }, func() {}
	}
	disk := p.ports.SnapshotDisk
	left, frees, unused := slices.Clone(p.saved), make([]int64, len(p.saved)), p.unused()
	for i := range slices.Backward(left) {
		frees[i] = left[i].takeFiles(&unused)
	}
	remove = func() error {
		for len(left) > 1 {
			if room, err := disk.Room(); err != nil || room >= need {
				return nil // a disk that can't say how much room it has counts as one with enough
			}
			markPastGivesWay.Hit()
			need, left, frees = need-frees[0], left[1:], frees[1:]
			if err := snapshot.RemoveOlder(disk, left[0].Index); err != nil {
				return fmt.Errorf("free disk space: %w", err)
			}
		}
		return nil
	}
	return remove, func() {
		p.stale = p.stale || p.saved[0].Index < left[0].Index
		p.saved = slices.DeleteFunc(p.saved, func(s savedThen) bool { return s.Index < left[0].Index })
	}
}

// Tick notes the last applied entry, and what time it is.
func (p *past) Tick(now port.Instant) {
	if !p.on() || p.ports.Calendar == nil || p.env.Stopping() || p.env.Err() != nil {
		return
	}
	if index, _ := p.env.Machine().Applied(); index != p.noted && now.Sub(p.notedAt) >= TimelineInterval {
		p.noted, p.notedAt = index, now
		p.notes = append(p.notes, timeline.Mark{Index: index, At: p.date()})
	}
	if len(p.notes) == 0 || p.busy || now < p.writeAt {
		return
	}
	p.beginWithLog()
	disk, chapter, notes := p.ports.SnapshotDisk, p.saved[len(p.saved)-1].Index, p.notes
	p.notes, p.writeAt, p.busy = nil, now.Add(TimelineFlushInterval), true
	var err error
	p.ports.ReachLane.Run(func() { err = p.fileNames.noteTimes(disk, chapter, notes) }, func() {
		p.busy = false
		if err != nil && p.env.Err() == nil {
			p.env.Log(port.Warn, "failed to record when entries were applied; this period can be "+
				"restored by revision, but not by time", "entry", notes[0].Index, "error", err)
		}
	})
}
