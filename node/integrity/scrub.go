package integrity

import (
	"errors"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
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
// start, and reports what to do. Large values are on disk only; see valueScrubber.
type Scrubber struct {
	core.NopTask
	env     *core.Env
	ports   *Ports
	log     *raftlog.Log
	storage *storage.Storage

	// started is set by the first tick that finds an applied entry.
	started bool
	// nextAt is when the next read or repair step is due.
	nextAt port.Instant
	// sizeCheckAt is when to check the sizes of the closed segments.
	sizeCheckAt port.Instant

	// A pass reads the segments, then the snapshots. The lane owns both while reading is set.
	segments *wal.Scrubber
	snapshot *snapshot.Scrubber
	reading  bool
	// walDone is set once the pass has finished the WAL.
	walDone bool
	// current is the snapshot that is being read, or was read last.
	current core.SavedSnapshot
	passes  uint64

	// damage is the damage that is being repaired, or nil.
	damage *wal.CorruptError
	// rotating is set while a WAL rotation is pending.
	rotating bool
}

// NewScrubber returns the task that verifies the WAL and the snapshots.
func NewScrubber(env *core.Env, ports *Ports, log *raftlog.Log, store *storage.Storage) *Scrubber {
	return &Scrubber{env: env, ports: ports, log: log, storage: store}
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
	if !s.started {
		s.started = true
		s.nextAt = now.Add(s.env.Config().ScrubInterval) // startup has just read the files it needs
		s.segments = s.log.NewScrubber()
		s.snapshot = snapshot.NewScrubber(s.ports.SnapshotDisk, 0, 0)
	}
	switch {
	case s.damage == nil && now >= s.sizeCheckAt && len(s.log.Segments()) > 1:
		s.checkSizes()
	case now < s.nextAt:
	case s.damage != nil:
		s.repair()
	default:
		s.readNext()
	}
}

// checkSizes looks for closed segments that another process has deleted or truncated.
func (s *Scrubber) checkSizes() {
	s.reading = true
	var err error
	s.ports.ScrubLane.Run(func() { err = s.segments.CheckSizes() }, func() {
		s.reading = false
		// With long ticks, the election timeout leaves some of them for readNext.
		s.sizeCheckAt = s.env.Now().Add(max(SizeCheckInterval, s.env.ElectionTimeout()))
		if err != nil && s.env.Err() == nil && !s.env.Stopping() {
			s.nextAt = s.env.Now()
			s.rewind()
			s.handleDamage(err)
		}
	})
}

// scrubStep returns the size of a read with which a pass over total bytes takes at most an hour,
// up to the speed of a fast pass.
func scrubStep(c *core.Config, total int64) int64 {
	steps := max(1, int64(time.Hour/(c.Limits.ScrubPause+c.TickInterval)))
	least := int64(c.Limits.ScrubBytes)
	return min(max(total/steps, least), fastScrubFactor*least)
}

// readNext verifies the next bytes on the lane.
func (s *Scrubber) readNext() {
	s.reading = true
	segments := s.segments
	snap := s.snapshot
	end := s.log.Watermark()
	walBytes := int64(len(s.log.Segments())) * s.env.Config().SegmentBytes
	limit := scrubStep(s.env.Config(), walBytes+s.log.Snapshot().Bytes)
	walDone := s.walDone
	var done bool
	var err error
	s.ports.ScrubLane.Run(func() {
		if walDone {
			done, err = snap.Next(limit)
		} else {
			done, err = segments.Next(end, limit)
		}
	}, func() {
		s.reading = false
		s.nextAt = s.env.Now().Add(s.env.Config().Limits.ScrubPause)
		if s.env.Err() != nil || s.env.Stopping() {
			return
		}
		switch {
		case err != nil:
			s.rewind() // the pass restarts after the repair
			s.handleDamage(err)
		case done:
			s.nextFile()
		}
	})
}

// nextFile moves from the WAL to the latest snapshot, and then to each older retained snapshot.
// After the oldest one it ends the pass.
func (s *Scrubber) nextFile() {
	next := s.log.Snapshot()
	if s.walDone {
		next = s.storage.SnapshotBefore(s.current.Index)
	}
	if next.Index > 0 {
		s.current = next
		s.walDone = true
		s.snapshot.Reset(next.Index, next.Term)
		return
	}
	s.rewind()
	s.passes++
	s.nextAt = s.env.Now().Add(s.env.Config().ScrubInterval)
}

// rewind makes the next read start at the beginning of the WAL.
func (s *Scrubber) rewind() {
	s.segments.Reset()
	s.walDone = false
}

var (
	markSnapshotDamaged   = mark.Rare("the scrubber finds the latest snapshot damaged")
	markOldSegmentDamaged = mark.Rare(
		"the scrubber finds damage in a WAL segment that only followers may need")
	markLiveSegmentDamaged = mark.Rare(
		"the scrubber finds damage in a WAL segment that a restart needs")
)

// handleDamage reports damage and starts its repair. err must wrap a wal.CorruptError.
func (s *Scrubber) handleDamage(err error) {
	var damage *wal.CorruptError
	if !errors.As(err, &damage) {
		panic("node: a scrub error names no file and offset: " + err.Error())
	}
	if s.inSnapshot(damage) && s.current != s.log.Snapshot() &&
		!s.storage.RetainsOld(s.current.Index) {
		return // a newer snapshot has replaced it
	}
	s.damage = damage
	s.storage.ForgetRewrite()
	s.env.Log(port.Error, "data on this member's disk is damaged; rewriting it from memory",
		"file", damage.File, "offset", damage.Offset, "reason", damage.Reason)
	s.ports.Observer.Damaged(damage.File, damage.Offset, false)
	s.repair()
}

// inSnapshot reports whether the damage is in the snapshot that was read last.
func (s *Scrubber) inSnapshot(damage *wal.CorruptError) bool {
	return s.current.Index > 0 && damage.File == snapshot.Name(s.current.Index, s.current.Term)
}

// repair takes the next step of the repair. Tick calls it until the repair is complete.
func (s *Scrubber) repair() {
	repaired := false
	if s.inSnapshot(s.damage) {
		repaired = s.repairSnapshot()
	} else {
		repaired = s.repairWAL()
	}
	if !repaired {
		return
	}
	s.env.Log(port.Info, "the damaged data on this member's disk was rewritten or is no longer "+
		"needed; nothing is lost", "file", s.damage.File)
	s.ports.Observer.Damaged(s.damage.File, s.damage.Offset, true)
	s.damage = nil
}

// repairSnapshot replaces the damaged snapshot if it is the latest, and deletes it otherwise.
func (s *Scrubber) repairSnapshot() (repaired bool) {
	if s.storage.RetainsOld(s.current.Index) {
		s.storage.DropSnapshots(s.current.Index)
		return false
	}
	if s.current != s.log.Snapshot() || s.storage.Rewritten(s.current.Index) {
		return true
	}
	markSnapshotDamaged.Hit()
	s.storage.ReplaceSnapshot(s.current.Index)
	return false
}

// repairWAL takes the next step towards deleting the damaged segment and all segments before it.
func (s *Scrubber) repairWAL() (repaired bool) {
	before, last, gone := s.log.NextSegment(s.damage.File)
	applied, _ := s.env.Machine().Applied()
	switch {
	case gone:
		return true
	case s.rotating:
	case last:
		s.rotating = true
		s.log.Rotate(func() {
			s.rotating = false
			// The rotation may have failed for lack of space, so do not retry at once.
			s.nextAt = s.env.Now().Add(s.env.ElectionTimeout())
		})
	case before <= s.log.Snapshot().Index:
		markOldSegmentDamaged.Hit()
		s.storage.DropSegments(before)
	case before <= applied:
		markLiveSegmentDamaged.Hit()
		s.storage.RenewSnapshot()
	}
	return false
}
