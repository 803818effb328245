package storage

import (
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/transfer"
	"github.com/detcd/detcd/node/storage/wal"
)

// The first two constants are multiples of retainBytes, which Config sets. So they are not
// configurable.
const (
	// catchUpEntriesFactor limits the WAL that is kept for Config.CatchUpEntries.
	catchUpEntriesFactor = 4
	// pinnedFactor limits the WAL that is kept for followers that are catching up, and for
	// backups. It is far more than is written during a snapshot transfer, unless the follower can
	// never catch up. Free disk space limits it too.
	pinnedFactor = 64
	// AwaitedTicks is how long the WAL is kept for a follower that makes no progress. It equals
	// the shortest timeout of a snapshot transfer.
	AwaitedTicks = transfer.GiveUpTicks
)

// retention is the task that deletes old WAL segments.
//
// A restart needs only the WAL after the latest snapshot. For lagging followers, retention keeps as
// many bytes as the state has, because up to that size entries are cheaper to send than a snapshot.
// It keeps more for followers that are catching up, for backups, and for the retained history.
type retention struct {
	core.NopTask
	env     *core.Env
	ports   *Ports
	log     *raftlog.Log
	history *history
	// awaited returns the indexes of the sent snapshots after which followers will need the WAL.
	awaited func() []uint64
	// backedUp is Hooks.BackedUp.
	backedUp func() uint64
	// snapshotPending reports whether a snapshot has been requested or is being written.
	snapshotPending func() bool

	// followers is the progress as of the last release. It is empty unless the member leads.
	followers []followerProgress
	// releasing reports that segments are being deleted.
	releasing bool
	// defragmenting is set by Storage.Defragment, until its snapshot is written and the WAL before
	// that is released. Meanwhile no WAL is kept for followers that are not catching up.
	defragmenting bool
}

// followerProgress is a follower's match index, and the time at which it last made progress.
// Entries in flight do not count, as they may be lost.
type followerProgress struct {
	id         port.MemberID
	match      uint64
	progressAt port.Instant
}

// Tick implements core.Task.
func (r *retention) Tick(port.Instant) { r.release() }

// retainBytes returns how much of the WAL is always kept for followers. It includes the value
// files, which a local snapshot only references but a follower would be sent.
func (r *retention) retainBytes() int64 {
	stateBytes := r.log.Snapshot().Bytes + r.env.Machine().ValuesInFiles()
	return max(r.env.Config().RetainBytes, stateBytes)
}

var markReleaseWaits = mark.New("more WAL segments can be deleted while a deletion is in progress")

// release deletes the oldest segments, if they are no longer needed. It is called at each tick,
// and after each new snapshot.
func (r *retention) release() {
	r.compactToFirstSegment()
	r.trackFollowers()
	keep := r.keepAfter()
	segments := r.log.Segments()
	n := segmentsBefore(segments, keep)
	if n == 0 || r.releasing {
		markReleaseWaits.HitIf(n > 0)
		r.defragmenting = r.defragmenting && (n > 0 || r.snapshotPending())
		return
	}
	r.log.Compact(segments[n].Before)
	r.defragmenting = r.defragmenting && r.snapshotPending()
	keep = min(keep, r.history.keepAfter())
	if segmentsBefore(segments, keep) == 0 {
		return // followers do not need the segments, but the retained history does
	}
	r.remove("remove old WAL segments", keep)
}

// drop deletes the damaged WAL up to index, even if it is wanted. The latest snapshot must cover
// index.
func (r *retention) drop(index uint64) {
	if r.releasing {
		return
	}
	r.log.Compact(index)
	r.remove("remove damaged WAL segments", index)
}

// remove deletes the segments that have no entry after index. It deletes one at a time, so that a
// WAL write does not wait for all of them.
func (r *retention) remove(op string, index uint64) {
	r.releasing = true
	r.log.ReleaseOldest(op, index, func(more bool) {
		r.releasing = false
		if more && !r.log.Closing() {
			r.remove(op, index)
		}
	})
}

// segmentsBefore returns the number of segments that have no entry after index.
func segmentsBefore(segments []wal.SegmentInfo, index uint64) (n int) {
	for n+1 < len(segments) && segments[n+1].Before <= index {
		n++
	}
	return n
}

var markKeptForFollower = mark.New("the WAL is retained for a follower that is catching up")

// keepAfter returns the index after which restarts, followers or backups need the WAL.
func (r *retention) keepAfter() uint64 {
	base := r.retainBytes()
	needed := min(r.log.Snapshot().Index, r.backupsAfter(base))
	if r.defragmenting {
		return min(r.pinnedAfter(), needed)
	}
	keep := r.indexForBytes(base)
	last := r.log.DurableIndex()
	if wanted := last - min(last, r.env.Config().CatchUpEntries); wanted < keep {
		keep = max(wanted, r.indexForBytes(catchUpEntriesFactor*base))
	}
	if wanted := r.pinnedAfter(); wanted < keep {
		markKeptForFollower.Hit()
		keep = max(wanted, r.indexForBytes(pinnedFactor*base))
	}
	return min(keep, needed)
}

// backupsAfter returns the index after which the WAL is kept for backups. An unreachable bucket
// must not fill the disk, so beyond a limit the WAL is released and the backups get a gap.
func (r *retention) backupsAfter(base int64) uint64 {
	wanted := r.backedUp()
	if wanted == 0 || wanted < r.indexForBytes(pinnedFactor*base) {
		return math.MaxUint64
	}
	return wanted
}

// indexForBytes returns the highest index after which the full segments hold at least the given
// bytes, or 0 if all of them hold less.
func (r *retention) indexForBytes(bytes int64) uint64 {
	segments := r.log.Segments()
	for n := len(segments) - 1; n >= 0; n-- {
		if bytes <= 0 {
			return segments[n].Before
		}
		if n > 0 {
			bytes -= segments[n-1].Bytes
		}
	}
	return 0
}

// pinnedAfter returns the index after which the WAL is needed by followers that are catching up,
// by snapshot or from the WAL. Without it, a follower under a high write rate would be too far
// behind again at the end of each transfer, and would never catch up.
func (r *retention) pinnedAfter() uint64 {
	lowest := uint64(math.MaxUint64)
	for _, index := range r.awaited() {
		lowest = min(lowest, index)
	}
	for _, f := range r.followers {
		// A follower that makes no progress pins nothing.
		if r.env.Now().Sub(f.progressAt) < AwaitedTicks*r.env.Config().TickInterval {
			lowest = min(lowest, f.match)
		}
	}
	return lowest
}

// trackFollowers records the followers' progress. A follower that is caught up counts as making
// progress.
func (r *retention) trackFollowers() {
	if r.env.Role() != core.Leader {
		r.followers = nil
		return
	}
	followers := make([]followerProgress, 0, len(r.followers))
	r.env.Raft().WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == r.env.ID() || pr.State == tracker.StateSnapshot {
			return
		}
		f := followerProgress{id: port.MemberID(id), match: pr.Match, progressAt: r.env.Now()}
		for _, old := range r.followers {
			if old.id == f.id && old.match == f.match && f.match < r.log.DurableIndex() {
				f.progressAt = old.progressAt
			}
		}
		followers = append(followers, f)
	})
	r.followers = followers
}

// compactToFirstSegment stops serving the entries of segments that the WAL has deleted to free
// space.
func (r *retention) compactToFirstSegment() { r.log.Compact(r.log.Segments()[0].Before) }

// reclaim deletes segments that a restart does not need, as far as that helps to reach a target of
// free bytes.
func (r *retention) reclaim(target int64) {
	disk := r.ports.SnapshotDisk
	segment := r.env.Config().SegmentBytes
	wanted := func() int64 { return space.WALTarget(target, segment, core.FreeBytes(disk)) }
	r.log.ReclaimSpace(wanted, r.compactToFirstSegment)
}
