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

// SizeCheckInterval bounds how long a deleted or truncated closed segment goes unnoticed.
const SizeCheckInterval = 2 * time.Second

// Scrubber slowly rereads the WAL segments and the snapshots, and verifies their checksums. It
// finds damage at rest before a restart or a lagging follower needs the data.
//
// A running member still has its state in memory, so it can repair what the scrubber finds:
//
//   - A damaged snapshot is replaced by a new one.
//   - A segment that only followers may need is deleted. They receive a snapshot instead.
//   - If a restart needs the segment, the WAL is rotated. The segment is deleted once a snapshot
//     covers all entries before the new segment.
//
// If the member exits before the repair is complete, it detects the damage at startup, refuses to
// start, and reports what to do. Large values are on disk only; see valueScrubs.
type Scrubber struct {
	core.NopTask
	env     *core.Env
	ports   *Ports
	writer  *raftlog.Log
	storage *storage.Storage

	// begun is set by the first tick that finds an applied entry.
	begun bool
	// next is when the next read or repair step is due.
	next port.Instant
	// sizesAt is when to check the sizes of the closed segments.
	sizesAt port.Instant

	// A pass reads the segments, then the snapshots. The lane owns both while reading is set.
	segments *wal.Scrubber
	snapshot *snapshot.Scrubber
	reading  bool
	// atSnapshot is set once the pass has finished the WAL.
	atSnapshot bool
	// marked is the snapshot that is being read, or was read last.
	marked core.SavedSnapshot
	passes uint64

	// damage is the damage that is being repaired, or nil.
	damage *wal.CorruptError
	// rotating is set while a WAL rotation is pending.
	rotating bool
}

// NewScrubber returns the task that verifies the WAL and the snapshots.
func NewScrubber(c *core.Env, ports *Ports, w *raftlog.Log, store *storage.Storage) *Scrubber {
	return &Scrubber{env: c, ports: ports, writer: w, storage: store}
}

// Passes counts the completed passes over all files.
func (s *Scrubber) Passes() uint64 { return s.passes }

// Repairing reports whether damage was found and is not repaired yet.
func (s *Scrubber) Repairing() bool { return s.damage != nil }

// Tick starts the size check, repair step or read that is due.
func (s *Scrubber) Tick(now port.Instant) {
	index, _ := s.env.Machine().Applied()
	if index == 0 || s.env.Err() != nil || s.env.Stopping() || s.reading {
		return
	}
	if !s.begun {
		s.begun = true
		s.next = now.Add(s.env.Config().ScrubInterval) // startup has just read the files it needs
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
		// With long ticks, the election timeout leaves some of them for readOn.
		s.sizesAt = s.env.Now().Add(max(SizeCheckInterval, s.env.ElectionTimeout()))
		if err != nil && s.env.Err() == nil && !s.env.Stopping() {
			s.next = s.env.Now()
			s.rewind()
			s.found(err)
		}
	})
}

// readOn verifies the next Limits.ScrubBytes on the lane.
func (s *Scrubber) readOn() {
	s.reading = true
	segments := s.segments
	snap := s.snapshot
	end := s.writer.Watermark()
	limit := int64(s.env.Config().Limits.ScrubBytes)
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
		s.reading = false
		s.next = s.env.Now().Add(s.env.Config().Limits.ScrubPause)
		if s.env.Err() != nil || s.env.Stopping() {
			return
		}
		switch {
		case err != nil:
			s.rewind() // the pass restarts after the repair
			s.found(err)
		case done:
			s.turnPage()
		}
	})
}

// turnPage moves from the WAL to the latest snapshot, and then to each older retained snapshot.
// After the oldest one it ends the pass.
func (s *Scrubber) turnPage() {
	next := s.writer.Snapshot()
	if s.atSnapshot {
		next = s.storage.SnapshotBefore(s.marked.Index)
	}
	if next.Index > 0 {
		s.marked = next
		s.atSnapshot = true
		s.snapshot.Again(next.Index, next.Term)
		return
	}
	s.rewind()
	s.passes++
	s.next = s.env.Now().Add(s.env.Config().ScrubInterval)
}

// rewind makes the next read start at the beginning of the WAL.
func (s *Scrubber) rewind() {
	s.segments.Again()
	s.atSnapshot = false
}

var (
	markScrubSnapshot = mark.Rare("a running member finds its snapshot damaged")
	markScrubHistory  = mark.Rare(
		"a running member finds a segment of its log damaged that only followers may want")
	markScrubNeeded = mark.Rare(
		"a running member finds a segment of its log damaged that its next start needs")
)

// found reports damage and starts its repair. err must wrap a wal.CorruptError.
func (s *Scrubber) found(err error) {
	var damage *wal.CorruptError
	if !errors.As(err, &damage) {
		panic("node: a scrub fails without a place: " + err.Error())
	}
	if s.inSnapshot(damage) && s.marked != s.writer.Snapshot() &&
		!s.storage.RetainsOld(s.marked.Index) {
		return // a newer snapshot has replaced it
	}
	s.damage = damage
	s.storage.ForgetRewrite()
	s.env.Log(port.Error, "data on this member's disk is damaged; rewriting it from memory",
		"file", damage.File, "offset", damage.Offset, "reason", damage.Reason)
	s.ports.Observer.Damaged(damage.File, damage.Offset, false)
	s.mend()
}

// inSnapshot reports whether the damage is in the snapshot that was read last.
func (s *Scrubber) inSnapshot(damage *wal.CorruptError) bool {
	return s.marked.Index > 0 && damage.File == snapshot.Name(s.marked.Index, s.marked.Term)
}

// mend takes the next step of the repair. Tick calls it until the repair is complete.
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

// mendSnapshot replaces the damaged snapshot if it is the latest, and deletes it otherwise.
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

// mendLog takes the next step towards deleting the damaged segment and all segments before it.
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
			s.rotating = false
			// The rotation may have failed for lack of space, so do not retry at once.
			s.next = s.env.Now().Add(s.env.ElectionTimeout())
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
