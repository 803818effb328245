package raftlog

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/wal"
)

// Segments describes the WAL's files, oldest first.
func (w *Log) Segments() []wal.Span { return w.log.Spans() }

// SegmentBytes returns the size of a new segment, which shrinks on a nearly full disk.
func (w *Log) SegmentBytes() int64 { return w.log.SegmentBytes() }

// Behind returns the index before the first entry of the segment that follows file. last is set if
// file is the newest segment, and gone if it was deleted.
func (w *Log) Behind(file string) (before uint64, last, gone bool) { return w.log.Behind(file) }

// NewScrubber returns a reader that verifies the segments, for use by a worker.
func (w *Log) NewScrubber() *wal.Scrubber { return wal.NewScrubber(w.log) }

// NewEntryReader returns a reader of old entries, for use by a worker.
func (w *Log) NewEntryReader() *wal.EntryReader { return wal.NewEntryReader(w.log) }

// Replay calls visit for each entry in the WAL after an index. See wal.Replay. It blocks.
func (w *Log) Replay(after uint64, visit func(*raftpb.Entry) error) error {
	return wal.Replay(w.ports.WALDisk, after, visit)
}

// Room returns the free bytes of the WAL's disk. It blocks.
func (w *Log) Room() (int64, error) { return w.ports.WALDisk.Room() }

// DiskUsage returns the size of all files on the WAL's disk, and of the last one. It blocks.
func (w *Log) DiskUsage() (total, last int64) {
	disk := w.ports.WALDisk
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
func (w *Log) Compact(index uint64) { w.entries.forget(index) }

// ReleaseOldest deletes the oldest segment if it has no entry after index. done learns whether
// another one can be deleted. what names the operation in an error, which halts the member.
func (w *Log) ReleaseOldest(what string, index uint64, done func(more bool)) {
	var more bool
	w.onLog(what, func() (err error) {
		more, err = w.log.ReleaseOldest(index)
		return err
	}, func() { done(more) })
}

// MakeRoom deletes segments that a restart does not need, until the disk has this many free bytes
// or no such segment is left.
func (w *Log) MakeRoom(bytes int64, done func()) {
	w.onLog("free disk space for a snapshot", func() error { return w.log.MakeRoom(bytes) }, done)
}

// Rotate starts a new segment, if the disk has space for it.
func (w *Log) Rotate(done func()) { w.onLog("start a new WAL segment", w.log.Rotate, done) }

// RenameSegments gives the segments the names of the current directory format.
func (w *Log) RenameSegments(done func()) {
	w.onLog("rename the WAL segments", w.log.Rename, done)
}

// onLog runs work on the WAL lane, and then done on the event loop. An error halts the member.
func (w *Log) onLog(what string, work func() error, done func()) {
	var err error
	w.ports.WALLane.Run(func() { err = work() }, func() {
		if w.env.Err() != nil {
			return
		}
		if err != nil {
			w.env.Fail(fmt.Errorf("%s: %w", what, err))
			return
		}
		done()
	})
}
