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

// A snapshot of one's own is optional work: the log holds all that it would hold. So one that can't
// be written does not end the member. It is tried again later, and meanwhile the log grows. What is
// written to the log itself is another matter: where that fails, the member ends (writer).

// setback is about the last snapshot that could not be written.
type setback struct {
	until port.Instant  // the next one waits until then
	pause time.Duration // 0: the last one was written
	bytes int64         // what the state took
}

// The pause after a snapshot that could not be written is doubled each time. Where there was no room, there
// may be soon, and the next try begins with a look at that.
const setbackLeast, setbackFull, setbackMost = 5 * time.Second, 20 * time.Second, 5 * time.Minute

// holds says whether the next snapshot has to wait. It does not where a compaction has made the
// state much smaller meanwhile.
func (b *setback) holds(now port.Instant, stored func() int64) bool {
	return b.pause > 0 && now < b.until && stored() > b.bytes*shrunkPercent/100
}

// storedBytes is about what a snapshot takes.
func (s *snapshots) storedBytes() int64 {
	bytes, _ := s.env.Machine().Published().Sizes()
	return bytes
}

var (
	markSnapshotNoRoom = mark.New("there is no room for a snapshot: the member goes on, and tries again")
	markSnapshotFails  = mark.New("a snapshot can't be written: the member goes on, and tries again")
)

// putOff is for a snapshot that could not be written. before is what was known before it was begun;
// room, how much the disk has now, or -1.
func (s *snapshots) putOff(before snapshots, room int64, err error) {
	s.busy, s.asked = false, s.asked || before.asked
	s.bytesSince += before.bytesSince
	s.entriesSince += before.entriesSince
	s.bytesAtTick, s.compacted, s.outside = s.bytesSince, before.compacted, before.outside
	s.whole = before.whole
	s.failures++
	b, most := &s.setback, setbackMost
	if errors.Is(err, port.ErrNoSpace) {
		most = setbackFull
	}
	b.pause = min(max(setbackLeast, 2*b.pause), most)
	b.until, b.bytes = s.env.Now().Add(b.pause), s.storedBytes()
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

// megabytes rounds up.
func megabytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

// leastRoom refuses to begin where a disk has not even room for half of what a snapshot is expected
// to take.
func leastRoom(d port.Disk, last int64) error {
	if room := core.FreeBytes(d); room >= 0 && room < last/2 {
		return fmt.Errorf("%d MB are left: %w", room>>20, port.ErrNoSpace)
	}
	return nil
}

const (
	// spareParts: a snapshot leaves the log this part of a segment, so that the log can go on in a
	// smaller one.
	spareParts = 4
	// carefulBytes is after how much content the room is looked at again.
	carefulBytes = 4 << 20
)

// oneDisk says whether two disks that have so much room are most likely one. Others may write to it
// between the two looks.
func oneDisk(a, b int64) bool { return a >= 0 && b >= 0 && max(a-b, b-a) <= carefulBytes }

// careful is the content of a snapshot. It ends with an error before the snapshot takes the room
// that the log on the same disk needs. Where there is little, the two have half of it each: a small
// snapshot may be all that it takes to make room.
type careful struct {
	content        io.Reader
	log, snapshots core.Volume
	spare          int64
	read, looked   int64
	begun, shared  bool
}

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
			return 0, fmt.Errorf("%d MB are left, and the WAL needs them: %w", room>>20, port.ErrNoSpace)
		}
	}
	n, err := c.content.Read(p)
	c.read += int64(n)
	return n, err
}
