package space

import "math"

// Sizes are the sizes from which the space for the next snapshot is estimated.
type Sizes struct {
	// Snapshot is the size of the latest snapshot.
	Snapshot int64
	// Replay is the size of the entries that were applied after it.
	Replay int64
	// Stored is the size of the state, including the values in files.
	Stored int64
	// Segment is the size of a new WAL segment, which may have shrunk.
	Segment int64
	// FullSegment is the configured size of a segment.
	FullSegment int64
}

// MinSnapshot estimates the next snapshot's size if the new entries add nothing to it.
func (s Sizes) MinSnapshot() int64 { return min(s.Snapshot, s.Stored) }

// MaxSnapshot estimates the next snapshot's size if all new entries add to it. That can be far less
// than Stored, because a snapshot does not contain the values in files.
func (s Sizes) MaxSnapshot() int64 { return min(s.Snapshot+s.Replay, s.Stored) }

// CanBeginSnapshot reports whether a snapshot is worth attempting with the given free space.
func (s Sizes) CanBeginSnapshot(free int64) bool { return Enough(free, s.MinSnapshot()/2) }

// Target returns the free space below which reclaimable data is deleted for the next snapshot.
func (s Sizes) Target() int64 {
	return max(s.Snapshot+s.Snapshot/4, s.MaxSnapshot()) + 2*s.FullSegment
}

// TargetBetweenSnapshots returns the free space below which reclaimable data is deleted while no
// snapshot is being written, or 0. ingest is the result of IngestRetry if a snapshot from the
// leader did not fit, or 0. low reports that the member is low on space: under the NOSPACE alarm,
// no snapshot may become due to reclaim it.
func (s Sizes) TargetBetweenSnapshots(ingest int64, low bool) int64 {
	if ingest > 0 || low {
		return ingest + s.Target()
	}
	return 0
}

// IngestRetry returns the space for the next attempt to receive a snapshot, after an attempt that
// began with the given free space has filled the disk. The result is positive.
func IngestRetry(free int64) int64 { return 2 * min(max(1, free), math.MaxInt64/4) }

// checkBytes is the longest Guard.Interval.
const checkBytes = 4 << 20

// Guard decides when a snapshot must be abandoned, so that the WAL can continue.
type Guard struct {
	// reserve is the space that the snapshot leaves to the WAL.
	reserve int64
}

// NewGuard returns the guard for a snapshot that begins with the given free space.
func NewGuard(s Sizes, free Free) Guard {
	return Guard{reserve: min(s.Segment/4, max(0, free.WAL)/2)}
}

// Interval returns how much of the snapshot may be written between two calls of Allows.
func (g Guard) Interval() int64 {
	if g.reserve == 0 {
		return checkBytes // Allows is always true
	}
	return min(checkBytes, g.reserve)
}

// Allows reports whether the snapshot may continue. If either disk has the reserve, the WAL has it
// too, or is on another disk and would gain nothing from abandoning the snapshot.
func (g Guard) Allows(free Free) bool {
	return Enough(free.WAL, g.reserve) || Enough(free.Data, g.reserve)
}

// snapshotFits reports whether a snapshot of the given size can be written completely, after used
// more bytes were written to the data disk.
func snapshotFits(s Sizes, free Free, used, size int64) bool {
	guard := NewGuard(s, free.after(used))
	return Enough(free.Data, used+size) && guard.Allows(free.after(used+size))
}
