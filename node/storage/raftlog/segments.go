package raftlog

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/storage/wal"
)

// Segments describes the WAL's files, oldest first.
func (l *Log) Segments() []wal.SegmentInfo { return l.wal.SegmentInfos() }

// BytesUpTo returns the size of the segments that have no entry after index. Any goroutine may call
// it.
func (l *Log) BytesUpTo(index uint64) (bytes int64) {
	for spans := l.wal.SegmentInfos(); len(spans) > 1 && spans[1].Before <= index; spans = spans[1:] {
		bytes += spans[0].Bytes
	}
	return bytes
}

// SegmentBytes returns the size of a new segment, which shrinks on a nearly full disk.
func (l *Log) SegmentBytes() int64 { return l.wal.SegmentBytes() }

// NextSegment returns the index before the first entry of the segment that follows file. last is
// set if file is the newest segment, and gone if it was deleted.
func (l *Log) NextSegment(file string) (before uint64, last, gone bool) {
	return l.wal.NextSegment(file)
}

// NewScrubber returns a reader that verifies the segments, for use by a worker.
func (l *Log) NewScrubber() *wal.Scrubber { return wal.NewScrubber(l.wal) }

// NewEntryReader returns a reader of old entries, for use by a worker.
func (l *Log) NewEntryReader() *wal.EntryReader { return wal.NewEntryReader(l.wal) }

// ReadEvicted reads the entries that are served but not in memory, as for a follower. It blocks.
func (l *Log) ReadEvicted() (all []*raftpb.Entry, err error) {
	s, reader := l.entries, l.NewEntryReader()
	for next := s.floor + 1; next <= s.base.index; {
		read, err := reader.Read(next, s.base.index, int64(l.env.Config().ChunkBytes), s.terms.of)
		if err != nil {
			return nil, err
		}
		all = append(all, read...)
		next += uint64(len(read))
	}
	return all, nil
}

// Replay calls visit for each entry in the WAL after an index. See wal.Replay. It blocks.
func (l *Log) Replay(after uint64, visit func(*raftpb.Entry) error) error {
	return wal.Replay(l.ports.WALDisk, after, visit)
}

// FreeSpace returns the free bytes of the WAL's disk. It blocks.
func (l *Log) FreeSpace() (int64, error) { return l.ports.WALDisk.FreeSpace() }

// DiskUsage returns the size of all files on the WAL's disk, and of the last one. It blocks.
func (l *Log) DiskUsage() (total, last int64) {
	disk := l.ports.WALDisk
	names, _ := disk.List() // an unreadable directory counts as empty
	for _, name := range names {
		f, err := disk.Open(name)
		if err != nil {
			continue // removed meanwhile
		}
		size, err := f.Size()
		if errors.Join(err, f.Close()) == nil {
			total += size
			last = size
		}
	}
	return total, last
}

// Compact stops serving the entries up to index from the WAL. A follower that needs them gets a
// snapshot.
func (l *Log) Compact(index uint64) { l.entries.raiseFloor(index) }

// ReleaseOldest deletes the oldest segment if it has no entry after index. done learns whether
// another one can be deleted. op names the operation in an error, which halts the member.
func (l *Log) ReleaseOldest(op string, index uint64, done func(more bool)) {
	var more bool
	l.runOnWAL(op, func() (err error) {
		more, err = l.wal.ReleaseOldest(index)
		return err
	}, func() { done(more) })
}

// ReclaimSpace deletes segments that a restart does not need, until the disk has the wanted free
// bytes or no such segment is left. wanted is called on the WAL lane, and may block.
func (l *Log) ReclaimSpace(wanted func() int64, done func()) {
	l.runOnWAL("free disk space for a snapshot", func() error {
		return l.wal.ReclaimSpace(wanted())
	}, done)
}

// Rotate starts a new segment, if the disk has space for it.
func (l *Log) Rotate(done func()) { l.runOnWAL("start a new WAL segment", l.wal.Rotate, done) }

// runOnWAL runs work on the WAL lane, and then done on the event loop. An error halts the member.
func (l *Log) runOnWAL(op string, work func() error, done func()) {
	var err error
	l.ports.WALLane.Run(func() { err = work() }, func() {
		if l.env.Err() != nil {
			return
		}
		if err != nil {
			l.env.Fail(fmt.Errorf("%s: %w", op, err))
			return
		}
		done()
	})
}
