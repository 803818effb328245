package storage

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// setback delays the next snapshot after one could not be written.
//
// A local snapshot is optional, because the WAL holds the same data. So a failure does not halt
// the member, unlike a failed WAL write. The snapshot is retried, and the WAL grows meanwhile.
type setback struct {
	until port.Instant  // the earliest time for the next attempt
	pause time.Duration // 0 if the last attempt succeeded
	bytes int64         // the size of the state at the failure
}

// The pause doubles with each failure. Its limit is lower on a full disk: space may be freed soon,
// and an attempt is cheap, as it checks the free space first.
const (
	setbackLeast = 5 * time.Second
	setbackFull  = 20 * time.Second
	setbackMost  = 5 * time.Minute
)

// holds reports whether the next snapshot must wait. It need not if a compaction has made the
// state much smaller since the failure.
func (b *setback) holds(now port.Instant, stored func() int64) bool {
	return b.pause > 0 && now < b.until && stored() > b.bytes*shrunkPercent/100
}

var (
	markSnapshotNoRoom = mark.New("there is no room for a snapshot: the member goes on, and " +
		"tries again")
	markSnapshotFails = mark.New("a snapshot can't be written: the member goes on, and tries again")
)

// putOff handles a snapshot that could not be written: it restores the counters from before, a copy
// of s made when the snapshot began, and backs off. room is the disk's free space, or -1.
func (s *snapshots) putOff(before snapshots, room int64, err error) {
	s.busy = false
	s.asked = s.asked || before.asked
	s.bytesSince += before.bytesSince
	s.entriesSince += before.entriesSince
	s.bytesAtTick = s.bytesSince
	s.compacted = before.compacted
	s.outside = before.outside
	s.whole = before.whole
	s.failures++

	b := &s.setback
	most := setbackMost
	if errors.Is(err, port.ErrNoSpace) {
		most = setbackFull
	}
	b.pause = min(max(setbackLeast, 2*b.pause), most)
	b.until = s.env.Now().Add(b.pause)
	b.bytes = s.storedBytes()

	if !errors.Is(err, port.ErrNoSpace) {
		markSnapshotFails.Hit()
		s.env.Log(port.Warn, "failed to write a snapshot; the member keeps running, and its WAL "+
			"grows until a snapshot succeeds: check the disk", "next-try-in", b.pause, "error", err)
		return
	}
	markSnapshotNoRoom.Hit()
	about := []any{"needed-mb", megabytes(b.bytes), "next-try-in", b.pause, "error", err}
	if room >= 0 {
		about = append(about, "free-mb", megabytes(room))
	}
	s.env.Log(port.Warn, "not enough disk space for a snapshot; the member keeps running, and its "+
		"WAL grows until a snapshot succeeds: free disk space, or delete keys, compact and "+
		"defragment", about...)
}

// megabytes converts bytes to MiB, rounding up.
func megabytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

// leastRoom returns port.ErrNoSpace if d has no space for even half of a snapshot of the expected
// size.
func leastRoom(d port.Disk, last int64) error {
	if room := core.FreeBytes(d); room >= 0 && room < last/2 {
		return fmt.Errorf("%d MB are left: %w", room>>20, port.ErrNoSpace)
	}
	return nil
}

const (
	// spareParts sets the space that a snapshot leaves to the WAL, as a fraction of a segment. The
	// WAL can continue in a smaller segment.
	spareParts = 4
	// carefulBytes is how much of a snapshot is written between two checks of the free space.
	carefulBytes = 4 << 20
)

// oneDisk reports whether two disks with a and b free bytes are probably the same. Other writers
// may change the free space between the two measurements.
func oneDisk(a, b int64) bool { return a >= 0 && b >= 0 && max(a-b, b-a) <= carefulBytes }

// careful wraps the content of a snapshot. It fails before the snapshot takes the space that a WAL
// on the same disk needs. If space is very low, each gets half of it: a small snapshot may be
// enough to free more.
type careful struct {
	content   io.Reader
	log       core.Volume
	snapshots core.Volume
	spare     int64 // the bytes to leave to the WAL
	read      int64
	looked    int64 // the offset at which to check the free space again
	begun     bool
	shared    bool // the WAL is on the snapshot's disk
}

// Read implements io.Reader.
func (c *careful) Read(p []byte) (int, error) {
	if !c.begun {
		c.begun = true
		log := core.FreeBytes(c.log)
		c.shared = oneDisk(log, core.FreeBytes(c.snapshots))
		c.spare = min(c.spare, log/2)
	}
	if c.shared && c.read >= c.looked {
		c.looked = c.read + min(carefulBytes, c.spare)
		if room := core.FreeBytes(c.log); room >= 0 && room < c.spare {
			return 0, fmt.Errorf("%d MB are left, and the WAL needs them: %w",
				room>>20, port.ErrNoSpace)
		}
	}
	n, err := c.content.Read(p)
	c.read += int64(n)
	return n, err
}
