package storage

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
)

// backoff delays the next snapshot after one could not be written.
//
// A local snapshot is optional, because the WAL holds the same data. So a failure does not halt
// the member, unlike a failed WAL write. The snapshot is retried, and the WAL grows meanwhile.
type backoff struct {
	until      port.Instant  // the earliest time for the next attempt
	delay      time.Duration // 0 if the last attempt succeeded
	stateBytes int64         // the size of the state at the failure
}

// The pause doubles with each failure. Its limit is lower on a full disk: space may be freed soon,
// and an attempt is cheap, as it checks the free space first.
const (
	minBackoff        = 5 * time.Second
	maxBackoffNoSpace = 20 * time.Second
	maxBackoff        = 5 * time.Minute
)

// active reports whether the next snapshot must wait. It need not if a compaction has made the
// state much smaller since the failure.
func (b *backoff) active(now port.Instant, stored func() int64) bool {
	return b.delay > 0 && now < b.until && stored() > b.stateBytes*shrunkPercent/100
}

var (
	markSnapshotNoSpace = mark.New("a snapshot fails for lack of disk space, and will be retried")
	markSnapshotFails   = mark.Rare("a snapshot fails, not for lack of space, and is retried")
)

// backOff handles a snapshot that could not be written: it restores the counters from before, a
// copy of s made when the snapshot began, and backs off. free is the disk's free space, or -1.
func (s *snapshotter) backOff(before snapshotter, free int64, err error) {
	s.busy = false
	s.requested = s.requested || before.requested
	s.bytesSince += before.bytesSince
	s.entriesSince += before.entriesSince
	s.compactRevision = before.compactRevision
	s.externalBytes = before.externalBytes
	s.hasInlineValues = before.hasInlineValues
	s.failures++

	b := &s.backoff
	limit := maxBackoff
	if errors.Is(err, port.ErrNoSpace) {
		limit = maxBackoffNoSpace
	}
	b.delay = min(max(minBackoff, 2*b.delay), limit)
	b.until = s.env.Now().Add(b.delay)
	b.stateBytes = s.storedBytes()

	if !errors.Is(err, port.ErrNoSpace) {
		markSnapshotFails.Hit()
		s.env.Log(port.Warn, "failed to write a snapshot; the member keeps running, and its WAL "+
			"grows until a snapshot succeeds: check the disk", "next-try-in", b.delay, "error", err)
		return
	}
	markSnapshotNoSpace.Hit()
	fields := []any{"needed-mb", megabytes(b.stateBytes), "next-try-in", b.delay, "error", err}
	if free >= 0 {
		fields = append(fields, "free-mb", megabytes(free))
	}
	s.env.Log(port.Warn, "not enough disk space for a snapshot; the member keeps running, and its "+
		"WAL grows until a snapshot succeeds: free disk space, or delete keys, compact and "+
		"defragment", fields...)
}

// megabytes converts bytes to MiB, rounding up.
func megabytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

// disks are the two disks of a member, which may be the same.
type disks struct {
	data core.Volume
	wal  core.Volume
}

// free measures both disks. It blocks.
func (d disks) free() space.Free {
	return space.Free{Data: core.FreeBytes(d.data), WAL: core.FreeBytes(d.wal)}
}

// checkFreeSpace returns port.ErrNoSpace if a snapshot is not worth attempting. It blocks.
func checkFreeSpace(d port.Disk, sizes space.Sizes) error {
	if free := core.FreeBytes(d); !sizes.CanBeginSnapshot(free) {
		return fmt.Errorf("%d MB are left: %w", free>>20, port.ErrNoSpace)
	}
	return nil
}

// guardedReader wraps the content of a snapshot. It fails before the snapshot takes the space that
// the WAL needs.
type guardedReader struct {
	content io.Reader
	disks   disks
	sizes   space.Sizes

	guard     space.Guard
	started   bool // guard is set
	offset    int64
	nextCheck int64 // the offset at which to measure the disks again
}

// Read implements io.Reader.
func (r *guardedReader) Read(p []byte) (int, error) {
	if r.offset >= r.nextCheck {
		free := r.disks.free()
		if !r.started {
			r.started = true
			r.guard = space.NewGuard(r.sizes, free)
		}
		r.nextCheck = r.offset + r.guard.Interval()
		if !r.guard.Allows(free) {
			return 0, fmt.Errorf("%d MB are left, and the WAL needs them: %w",
				free.WAL>>20, port.ErrNoSpace)
		}
	}
	n, err := r.content.Read(p)
	r.offset += int64(n)
	return n, err
}
