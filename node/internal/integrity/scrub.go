package integrity

import (
	"errors"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/storage"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/wal"
)

// Scrubber read the log's segments and the snapshot again, at a trickle, and compare their checksums. So damage at rest is found before a start, or a member that lags, needs what is there.
//
// All of it is still in this member's memory while it runs. So the member mends what it finds damaged, from there:
//
//   - a snapshot: by a new one;
//   - a segment that only followers may want: it goes, and who wants it is sent the state;
//   - a segment that the next start needs: the log goes on in a new segment, and as soon as a snapshot holds all that came before that, the damaged segment goes, too.
//
// Should the member end before that is done, its next start finds the damage, refuses, and says what to do.
// Large values are on the disk only, and have a scrub of their own (valuescrub.go).
type Scrubber struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	writer  *raftlog.Log
	storage *storage.Storage

	// begun: next is set. next is when to read on, or to go on mending.
	begun bool
	next  port.Instant
	// segments and snapshot are what a pass reads, one after the other. The
	// lane touches them while reading. marked is which snapshot; atSnapshot: the log has been read.
	segments   *wal.Scrubber
	snapshot   *snapshot.Scrubber
	marked     core.SavedSnapshot
	atSnapshot bool
	reading    bool
	// damage is what was found and is not mended; nil: nothing.
	damage *wal.CorruptError
	// rotating: the log is about to go on in a new segment.
	rotating bool
	// passes counts those that have come to their end.
	passes uint64
	// sizesAt is when to check the sizes of the closed segments.
	sizesAt port.Instant
}

// NewScrubber returns the task that verifies the WAL and the snapshots.
func NewScrubber(c *core.Env, ports *Ports, w *raftlog.Log, store *storage.Storage) *Scrubber {
	return &Scrubber{env: c, ports: ports, writer: w, storage: store}
}

// Passes counts the completed passes over all files.
func (s *Scrubber) Passes() uint64 { return s.passes }

// Repairing reports that damage was found and is not repaired yet.
func (s *Scrubber) Repairing() bool { return s.damage != nil }

// SizeCheckInterval bounds how long a deleted or truncated closed segment goes unnoticed.
const SizeCheckInterval = 2 * time.Second

// Tick reads on, or goes on mending.
func (s *Scrubber) Tick(now port.Instant) {
	if index, _ := s.env.Machine().Applied(); index == 0 || s.env.Err() != nil || s.env.Stopping() || s.reading {
		return
	}
	if !s.begun {
		s.begun, s.next = true, now.Add(s.env.Config().ScrubInterval) // a start has just read what it needs
		s.segments = s.writer.NewScrubber()
		s.snapshot = snapshot.NewScrubber(s.ports.SnapshotDisk, 0, 0)
	}
	switch {
	case s.damage == nil && now >= s.sizesAt && len(s.writer.Segments()) > 1:
		s.checkSizes()
	case now < s.next:
	case s.damage != nil:
		s.mend()
	default:
		s.readOn()
	}
}

// checkSizes looks for closed segments that another process has deleted or truncated.
func (s *Scrubber) checkSizes() {
	s.reading = true
	var err error
	s.ports.ScrubLane.Run(func() { err = s.segments.CheckSizes() }, func() {
		s.reading = false
		s.sizesAt = s.env.Now().Add(max(SizeCheckInterval, s.env.ElectionTimeout())) // leave ticks for readOn
		if err != nil && s.env.Err() == nil && !s.env.Stopping() {
			s.next = s.env.Now()
			s.rewind()
			s.found(err)
		}
	})
}

// readOn reads a little in the background.
func (s *Scrubber) readOn() {
	s.reading = true
	segments, snap, end, limit := s.segments, s.snapshot, s.writer.Watermark(), int64(s.env.Config().Limits.ScrubBytes)
	atSnapshot := s.atSnapshot
	var done bool
	var err error
	s.ports.ScrubLane.Run(func() {
		if atSnapshot {
			done, err = snap.Next(limit)
		} else {
			done, err = segments.Next(end, limit)
		}
	}, func() {
		s.reading, s.next = false, s.env.Now().Add(s.env.Config().Limits.ScrubPause)
		if s.env.Err() != nil || s.env.Stopping() {
			return
		}
		switch {
		case err != nil:
			s.rewind() // once that is mended, all is read again
			s.found(err)
		case done:
			s.turnPage()
		}
	})
}

// turnPage goes on to the snapshot when the log is read, and then to those that are kept for the past.
func (s *Scrubber) turnPage() {
	next := s.writer.Snapshot()
	if s.atSnapshot {
		next = s.storage.SnapshotBefore(s.marked.Index)
	}
	if next.Index > 0 {
		s.marked, s.atSnapshot = next, true
		s.snapshot.Again(next.Index, next.Term)
		return
	}
	s.rewind()
	s.passes++
	s.next = s.env.Now().Add(s.env.Config().ScrubInterval)
}

// rewind has the log be read next, from its beginning.
func (s *Scrubber) rewind() {
	s.segments.Again()
	s.atSnapshot = false
}

var (
	markScrubSnapshot = mark.Rare("a running member finds its snapshot damaged")
	markScrubHistory  = mark.Rare("a running member finds a segment of its log damaged that only followers may want")
	markScrubNeeded   = mark.Rare("a running member finds a segment of its log damaged that its next start needs")
)

// found takes notice of damage.
func (s *Scrubber) found(err error) {
	var damage *wal.CorruptError
	if !errors.As(err, &damage) {
		panic("node: a scrub fails without a place: " + err.Error())
	}
	if s.inSnapshot(damage) && s.marked != s.writer.Snapshot() && !s.storage.RetainsOld(s.marked.Index) {
		return // a newer one has taken its place meanwhile
	}
	s.damage = damage
	s.storage.ForgetRewrite()
	s.env.Log(port.Error, "data on this member's disk is damaged; rewriting it from memory", "file", damage.File, "offset", damage.Offset, "reason", damage.Reason)
	s.ports.Observer.Damaged(damage.File, damage.Offset, false)
	s.mend()
}

// inSnapshot says whether the damage is in the snapshot that this pass has read.
func (s *Scrubber) inSnapshot(damage *wal.CorruptError) bool {
	return s.marked.Index > 0 && damage.File == snapshot.Name(s.marked.Index, s.marked.Term)
}

// mend does what can be done now, and is called again at each tick until all is.
func (s *Scrubber) mend() {
	mended := false
	if s.inSnapshot(s.damage) {
		mended = s.mendSnapshot()
	} else {
		mended = s.mendLog()
	}
	if !mended {
		return
	}
	s.env.Log(port.Info, "the damaged data on this member's disk was rewritten or is no longer "+
		"needed; nothing is lost", "file", s.damage.File)
	s.ports.Observer.Damaged(s.damage.File, s.damage.Offset, true)
	s.damage = nil
}

// mendSnapshot has another snapshot take the damaged one's place. One that is kept for the past goes.
func (s *Scrubber) mendSnapshot() (mended bool) {
	if s.storage.RetainsOld(s.marked.Index) {
		s.storage.DropSnapshots(s.marked.Index)
		return false
	}
	if s.marked != s.writer.Snapshot() || s.storage.Rewritten(s.marked.Index) {
		return true
	}
	markScrubSnapshot.Hit()
	s.storage.ReplaceSnapshot(s.marked.Index)
	return false
}

// mendLog has the log do without the damaged segment, and without those before it.
func (s *Scrubber) mendLog() (mended bool) {
	before, last, gone := s.writer.Behind(s.damage.File)
	applied, _ := s.env.Machine().Applied()
	switch {
	case gone:
		return true
	case s.rotating:
	case last:
		s.rotating = true
		s.writer.Rotate(func() {
			s.rotating, s.next = false, s.env.Now().Add(s.env.ElectionTimeout()) // it may come to nothing, for want of room
		})
	case before <= s.writer.Snapshot().Index:
		markScrubHistory.Hit()
		s.storage.DropSegments(before)
	case before <= applied:
		markScrubNeeded.Hit()
		s.storage.RenewSnapshot()
	}
	return false
}
