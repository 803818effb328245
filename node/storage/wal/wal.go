package wal

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
)

// DefaultSegmentBytes is the default preallocated size of a segment.
const DefaultSegmentBytes = 64 << 20

// ErrCorrupt is wrapped by errors of Open, Verify, Dump and package snapshot if synced bytes differ
// from those written. The disk is left unchanged.
var ErrCorrupt = errors.New("data on disk is corrupt")

// ErrIdentity is returned by Open for a WAL of another cluster or another member.
var ErrIdentity = errors.New("wal: belongs to another cluster or member")

// ErrFormat is returned for a WAL whose format version this software does not know.
var ErrFormat = errors.New("wal: unknown format version")

// ErrClosed is returned by every call on a Log after Close.
var ErrClosed = errors.New("wal: closed")

// CorruptError gives the location of corruption. It wraps ErrCorrupt.
type CorruptError struct {
	File   string // name in its directory
	Offset int64  // byte offset of the invalid record or block
	Reason string
	// Short reports that the WAL is valid, but ends before its watermark (see Watermark). It was
	// truncated cleanly, or its files are copies from different moments.
	Short bool
	// Other reports that the WAL has a different batch at the watermark.
	Other bool
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("%v: %s at offset %d: %s", ErrCorrupt, e.File, e.Offset, e.Reason)
}

// Unwrap makes errors.Is(err, ErrCorrupt) true.
func (e *CorruptError) Unwrap() error { return ErrCorrupt }

// Identity identifies the owner of the data. Every file records it, and a file of another owner is
// rejected.
type Identity struct {
	Cluster, Member uint64
}

// SnapshotMark records that a durable snapshot file exists: all entries up to Index are in it.
type SnapshotMark struct {
	Index, Term uint64
	ConfState   []byte // a raftpb.ConfState, encoded; opaque here
}

// Batch is the data that one Raft append must persist. Its parts take effect in this order:
// Snapshot, Entries, HardState.
type Batch struct {
	HardState *raftpb.HardState // nil if unchanged
	Entries   []*raftpb.Entry   // consecutive; an existing index truncates the log there
	Snapshot  *SnapshotMark     // optional; resets the log if it is beyond it or contradicts it
	// Incarnation replaces the current incarnation, if it is higher.
	Incarnation uint64
}

// Recovered holds the contents of the WAL at the time it was opened.
type Recovered struct {
	// HardState is the last one written, or nil. Its Commit is between Snapshot.Index and the last
	// index.
	HardState *raftpb.HardState
	// Entries are the consecutive entries after Snapshot.Index. The caller owns them; their Data
	// alias read buffers.
	Entries []*raftpb.Entry
	// Snapshot is the newest snapshot mark, or nil.
	Snapshot *SnapshotMark
	// History is the index after which all entries up to the snapshot, if any, have its term.
	// EntryReader can read them, except those that a received snapshot has replaced.
	History uint64
	// Incarnation counts the opens of this WAL, including this one, from 1. It never repeats.
	Incarnation uint64
	// Empty reports that nothing was ever written: the member is new, or crashed before its first
	// Write. None reports that there is no segment.
	Empty, None bool
	// CutBytes is the size of the discarded torn tail; 0 after a clean shutdown. CutAt is its start.
	CutBytes int64
	CutAt    Position
}

// Options tune a Log.
type Options struct {
	// SegmentBytes is the size of a segment file (default DefaultSegmentBytes). A larger batch gets
	// a segment of its own size. If the disk lacks space, segments shrink down to 1/64 of this.
	SegmentBytes int64
	// ReadBytes is the read size (default 1 MiB). A retained entry keeps its whole read buffer in
	// memory.
	ReadBytes int64
	// ScanBytes is the I/O size for scanning past the WAL's end and zeroing a torn tail (default 64
	// KiB). It must be a multiple of 8.
	ScanBytes int64
	// Watermark is the durable watermark, if known. A WAL that does not contain it is rejected as
	// corrupt.
	Watermark *Watermark
	// Fits, if not nil, is called repeatedly with the size of the retained entries. Its error stops
	// the reading, unless a snapshot covers these entries.
	Fits func(bytes int64) error
}

// Log is an open WAL. It has one caller at a time, except for the counters, which any goroutine may
// read.
type Log struct {
	disk        port.Disk
	id          Identity
	incarnation uint64
	// segmentBytes is the size of future segments, and minSegmentBytes its lower bound.
	segmentBytes    atomic.Int64
	minSegmentBytes int64
	readBytes       int64 // see Options.ReadBytes

	file      port.File // the last segment
	size      int64     // of file
	offset    int64     // offset of the next record in file
	syncedEnd int64     // end of the last complete batch, or of the header
	segments  []segment // ascending; the last is file's

	state     state
	enc       encoder
	batch     uint64 // number of the last complete batch
	syncedCRC uint32 // CRC of the last record of that batch
	chain     uint32 // CRC of the record before offset: syncedCRC, or that of a settled record
	settled   bool   // a settled record follows the last batch
	err       error  // once set, every call returns it

	bytesWritten, syncs, diskBytes atomic.Int64
	segmentCount                   atomic.Int64
	spans                          atomic.Pointer[[]SegmentInfo]
	// releasedSeq is the newest segment whose removal has begun.
	releasedSeq atomic.Uint64
}

// Write makes the batches durable atomically: after a crash, all or none are present. It costs one
// write and one fsync, plus a new segment if the current one is full. It retains no reference to
// its arguments.
//
// Write panics if a batch breaks Raft's rules (an index gap, a decreasing term, a commit index
// beyond the log, a second vote in a term), which is a bug in the caller. After an I/O error, this
// and every later call return that error.
func (l *Log) Write(batches ...Batch) error {
	if l.err != nil {
		return l.err
	}
	size := batchBytes(batches, l.state.hasHardState)
	if size == 0 {
		return nil
	}
	if l.offset+size > l.size || size > l.size/largeBatchDivisor {
		if err := l.rotate(size, l.incarnation); err != nil {
			return err
		}
	}
	l.enc.reserve(int(size))
	l.enc.reset(l.seq(), l.offset, l.chain, l.batch+1)
	l.encode(batches)
	return l.writeAndSync()
}

var (
	markLogReplaced   = mark.New("a received snapshot resets the Raft log in the WAL")
	markStaleSnapshot = mark.Staged("a snapshot mark is skipped, as the WAL has a later one")
)

// encode applies the batches to the state, and encodes the changes.
func (l *Log) encode(batches []Batch) {
	hasHardState := false
	for i := range batches {
		b := &batches[i]
		if b.Incarnation > l.incarnation {
			l.incarnation = b.Incarnation
			l.enc.start(b.Incarnation)
		}
		if m := b.Snapshot; m != nil && l.state.isNewer(m) {
			reset := l.state.contradicts(m)
			l.mustBeValid(l.state.setSnapshot(m, reset))
			markLogReplaced.HitIf(reset)
			l.enc.snapshot(m, reset)
		} else if m != nil {
			markStaleSnapshot.Hit()
		}
		for _, e := range b.Entries {
			l.mustBeValid(l.state.addEntry(e.GetIndex(), e.GetTerm()))
			l.enc.entry(e)
		}
		if h := b.HardState; h != nil {
			l.mustBeValid(l.state.setHardState(h.GetTerm(), h.GetVote(), h.GetCommit()))
			hasHardState = true
		}
	}
	// Even an unchanged hard state ends the batch, as its record shows that the write was complete.
	if hasHardState || l.state.hasHardState && len(l.enc.buf) > 0 {
		l.enc.hardState(l.state.term, l.state.vote, l.state.commit)
	}
}

// HardState is raft's term, vote and commit index.
type HardState struct{ Term, Vote, Commit uint64 }

// HardState returns the WAL's current hard state. It must not be called concurrently with Write.
func (l *Log) HardState() HardState { return HardState{l.state.term, l.state.vote, l.state.commit} }

func (l *Log) mustBeValid(violation string) {
	if violation != "" {
		panic(fmt.Sprintf("wal: cluster %x member %x was asked to write a batch that breaks raft's rules: %s", l.id.Cluster, l.id.Member, violation))
	}
}

// writeAndSync writes and syncs the encoder's contents as one batch.
func (l *Log) writeAndSync() error {
	data, crc := l.enc.finish()
	defer mark.Recycle(data)
	if len(data) == 0 {
		return nil
	}
	if _, err := l.file.WriteAt(data, l.offset); err != nil {
		return l.fail("write", err)
	}
	if err := l.file.Sync(); err != nil {
		return l.fail("sync", err)
	}
	l.offset += int64(len(data))
	l.batch++
	l.chain = crc
	l.syncedCRC = crc
	l.settled = false
	l.syncedEnd = l.offset
	l.recordSync(int64(len(data)))
	return nil
}

func (l *Log) recordSync(bytes int64) {
	l.bytesWritten.Add(bytes)
	l.syncs.Add(1)
}

// Settle appends a settled record, without an fsync. The record proves that all earlier data was
// synced, so later damage to the last batch is not mistaken for a torn write. Call it when idle. A
// second call without a Write in between does nothing.
func (l *Log) Settle() error {
	if l.err != nil {
		return l.err
	}
	if l.settled || l.offset+frameBytes > l.size {
		return nil
	}
	// The record starts the next batch, whose fsync makes it durable. If a crash loses it, only an
	// unacknowledged batch is lost with it.
	l.enc.reserve(0) // an idle member keeps no huge buffer
	l.enc.reset(l.seq(), l.offset, l.chain, l.batch+1)
	l.enc.begin(kindSettled, 0)
	data, crc := l.enc.finishRecord()
	defer mark.Recycle(data)
	if _, err := l.file.WriteAt(data, l.offset); err != nil {
		return l.fail("write", err)
	}
	l.offset += int64(len(data))
	l.chain = crc
	l.settled = true
	return nil
}

// Release removes the segments that hold no entry after index. It keeps the last segment, and
// everything after the newest snapshot mark, where a restart begins. Retained segments before the
// mark are history, for EntryReader.
func (l *Log) Release(index uint64) error {
	for more := true; more; {
		var err error
		if more, err = l.ReleaseOldest(index); err != nil {
			return err
		}
	}
	return nil
}

// ReleaseOldest is Release for one segment. more reports that another one can be removed.
func (l *Log) ReleaseOldest(index uint64) (more bool, err error) {
	if l.err != nil {
		return false, l.err
	}
	if !l.removable(index) {
		return false, nil
	}
	if err := l.removeOldest(); err != nil {
		return false, err
	}
	return l.removable(index), nil
}

var markHistoryEvicted = mark.New("old WAL segments are removed to free disk space")

// ReclaimSpace removes history, oldest first, until the disk has the given free space or no history
// is left. Only other members need history, and this member's needs take priority. A disk that
// cannot report its free space is assumed to have enough.
func (l *Log) ReclaimSpace(bytes int64) error {
	if l.err != nil {
		return l.err
	}
	for l.removable(math.MaxUint64) {
		available, err := l.disk.FreeSpace()
		if err != nil || space.Enough(available, bytes) {
			return nil
		}
		markHistoryEvicted.Hit()
		if err := l.removeOldest(); err != nil {
			return err
		}
	}
	return nil
}

// freeSpaceFor frees disk space for a new segment.
func (l *Log) freeSpaceFor(size int64) error { return l.ReclaimSpace(space.FreeForSegment(size)) }

// removable reports whether the oldest segment holds no entry after index, and is not needed for a
// restart.
func (l *Log) removable(index uint64) bool {
	return len(l.segments) > 1 && l.SegmentInfos()[1].Before <= min(index, l.state.snapshot.Index)
}

func (l *Log) removeOldest() error {
	s := l.segments[0]
	l.releasedSeq.Store(s.seq)
	if err := l.disk.Remove(s.name()); err != nil && !errors.Is(err, port.ErrNotExist) {
		return l.fail("remove "+s.name(), err)
	}
	// Sync each removal, oldest first. A crash could undo any of several unsynced removals, and a
	// gap between segments counts as corruption.
	if err := l.disk.SyncDir(); err != nil {
		return l.fail("sync directory", err)
	}
	l.segments = l.segments[1:]
	l.diskBytes.Add(-s.size)
	l.segmentCount.Add(-1)
	l.publishSpans()
	return nil
}

// Close settles the log, unless it has failed, and closes it.
func (l *Log) Close() error {
	if l.file == nil {
		return ErrClosed
	}
	err := l.Settle()
	return cmp.Or(err, l.Abort())
}

// Abort closes the log without a write. It does nothing if the log is closed.
func (l *Log) Abort() error {
	if l.file == nil {
		return nil
	}
	err := l.file.Close()
	l.file = nil
	l.err = ErrClosed
	if err != nil {
		return fmt.Errorf("wal: close: %w", err)
	}
	return nil
}

// Watermark returns the durable watermark: the end of the last Write, or of Open.
func (l *Log) Watermark() Watermark {
	return Watermark{Identity: l.id, Incarnation: l.incarnation, Seq: l.seq(), Offset: l.syncedEnd, Batch: l.batch, CRC: l.syncedCRC,
		Last: l.state.last, Commit: l.state.commit, Snapshot: l.state.snapshot.Index}
}

// SegmentBytes returns the size of future segments, which shrinks if the disk lacks space. Any
// goroutine may call it.
func (l *Log) SegmentBytes() int64 { return l.segmentBytes.Load() }

// BytesWritten counts the bytes made durable since Open. Any goroutine may call it.
func (l *Log) BytesWritten() int64 { return l.bytesWritten.Load() }

// Syncs counts the batches synced since Open. Any goroutine may call it.
func (l *Log) Syncs() int64 { return l.syncs.Load() }

// DiskBytes returns the size of all segments, including preallocated space. Any goroutine may call
// it.
func (l *Log) DiskBytes() int64 { return l.diskBytes.Load() }

// Segments returns the number of segment files. Any goroutine may call it.
func (l *Log) Segments() int { return int(l.segmentCount.Load()) }

func (l *Log) seq() uint64 { return l.segments[len(l.segments)-1].seq }

func (l *Log) name() string { return l.segments[len(l.segments)-1].name() }

func (l *Log) fail(op string, err error) error {
	l.err = fmt.Errorf("wal: %s: %w", op, err)
	return l.err
}
