package wal

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/diskspace"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

const (
	filePrefix   = "wal-"
	fileSuffix   = ".seg"
	legacySuffix = ".log" // see rename.go
	tempSuffix   = ".tmp"
	sizeUnit     = 4096
	magic        = "detcdWAL"
	version      = format.Log
	headerBytes  = 120 // payload without the conf state

	flagHardState = 1
	flagSnapshot  = 2
)

// segment is one file of the WAL.
type segment struct {
	seq  uint64
	size int64
	// prevIndex is the last index of the log when the segment began, as its header says. Every entry after it that is still valid is in this
	// segment or in a later one.
	prevIndex uint64
	// prevTerm is the term of that index then; 0 where it was not read.
	prevTerm uint64
	// newName says that the file name ends in fileSuffix, not legacySuffix.
	newName bool
}

func (s *segment) name() string { return fileName(s.seq, s.newName) }

func fileName(seq uint64, newName bool) string {
	suffix := legacySuffix
	if newName {
		suffix = fileSuffix
	}
	return fmt.Sprintf("%s%016x%s", filePrefix, seq, suffix)
}

// parseName tells segments (temp false) and leftovers of their making (temp true) from other files.
func parseName(name string) (seq uint64, temp, ok bool) {
	rest, ok := strings.CutPrefix(name, filePrefix)
	if !ok {
		return 0, false, false
	}
	hex, ok := strings.CutSuffix(rest, fileSuffix)
	if !ok {
		hex, ok = strings.CutSuffix(rest, legacySuffix)
	}
	if !ok {
		if hex, ok = strings.CutSuffix(rest, tempSuffix); !ok {
			return 0, false, false
		}
		temp = true
	}
	seq, err := strconv.ParseUint(hex, 16, 64)
	if err != nil || len(hex) != 16 || strings.ToLower(hex) != hex {
		return 0, false, false
	}
	return seq, temp, true
}

// header is the content of a segment's first record: what all segments before it add up to, apart from entries. The record's batch and
// chain are those of the last record before it.
type header struct {
	id          Identity
	seq         uint64
	incarnation uint64
	state       state
	// size is the file's size in bytes, and first the size of the batch after the header where that is large (see largeBatchDivisor). Both are 0 in
	// segments of detcd 0.1.0, which did not say.
	size, firstBatchBytes int64
	// newName is that of the segment to create. It is not encoded.
	newName bool
}

func (h *header) append(b []byte) []byte {
	var flags uint32
	if h.state.hasHardState {
		flags |= flagHardState
	}
	if h.state.hasSnapshot {
		flags |= flagSnapshot
	}
	b = append(b, magic...)
	b = order.AppendUint32(b, version)
	b = order.AppendUint32(b, flags)
	s := &h.state
	for _, v := range [...]uint64{h.id.Cluster, h.id.Member, h.seq, h.incarnation, s.term, s.vote, s.commit,
		s.last, s.lastTerm, s.snapshot.Index, s.snapshot.Term, uint64(h.size), uint64(h.firstBatchBytes)} {
		b = order.AppendUint64(b, v)
	}
	return append(b, s.snapshot.ConfState...)
}

// parseHeader returns ErrFormat for another version, and a reason when the payload is none of a header.
func parseHeader(p []byte) (h header, reason string, err error) {
	if len(p) < len(magic)+4 || string(p[:len(magic)]) != magic {
		return h, "not a WAL segment", nil
	}
	if v := order.Uint32(p[8:]); v != version {
		return h, "", fmt.Errorf("%w %d", ErrFormat, v)
	}
	if len(p) < headerBytes {
		return h, "short segment header", nil
	}
	flags := order.Uint32(p[12:])
	var v [13]uint64
	for i := range v {
		v[i] = order.Uint64(p[16+8*i:])
	}
	h.id, h.seq, h.incarnation = Identity{v[0], v[1]}, v[2], v[3]
	h.size, h.firstBatchBytes = int64(v[11]), int64(v[12])
	s := &h.state
	s.term, s.vote, s.commit, s.last, s.lastTerm = v[4], v[5], v[6], v[7], v[8]
	s.hasHardState, s.hasSnapshot = flags&flagHardState != 0, flags&flagSnapshot != 0
	s.snapshot = SnapshotMark{Index: v[9], Term: v[10], ConfState: append([]byte(nil), p[headerBytes:]...)}
	if s.last > 0 {
		s.runs = []termRun{{s.last, s.lastTerm}}
	}
	if h.size < 0 || h.firstBatchBytes < 0 || h.firstBatchBytes > h.size {
		return h, "segment header has invalid sizes", nil
	}
	if s.commit > s.last || s.snapshot.Index > s.last {
		return h, "segment header whose commit index or snapshot is beyond its last entry", nil
	}
	return h, "", nil
}

// createSegment makes a segment under a temporary name, of the size that its header says, and gives it its own name once header and size are
// durable. When it returns the name is durable too. Its first record's CRC is returned, and where the next record goes.
func createSegment(d port.Disk, h *header, chain uint32, batch uint64) (f port.File, crc uint32, next int64, err error) {
	if f, err = createTemp(d, h); err != nil {
		return nil, 0, 0, err
	}
	crc, next, err = commitSegment(d, f, h, chain, batch)
	return f, crc, next, err
}

// createTemp makes the file of a segment under its temporary name.
func createTemp(d port.Disk, h *header) (port.File, error) {
	f, err := d.Create(tempName(h.seq), h.size)
	if err != nil {
		return nil, fmt.Errorf("wal: create %s: %w", tempName(h.seq), err)
	}
	return f, nil
}

// commitSegment is the rest of create. It closes the file when it fails.
func commitSegment(d port.Disk, f port.File, h *header, chain uint32, batch uint64) (crc uint32, next int64, err error) {
	var e encoder
	e.reset(h.seq, 0, chain, batch)
	e.begin(kindHeader, 0)
	e.buf = h.append(e.buf)
	data, crc := e.finish()

	temp := tempName(h.seq)
	if _, err = f.WriteAt(data, 0); err != nil {
		err = fmt.Errorf("wal: write %s: %w", temp, err)
	} else if err = f.Sync(); err != nil {
		err = fmt.Errorf("wal: sync %s: %w", temp, err)
	} else if err = d.Rename(temp, fileName(h.seq, h.newName)); err != nil {
		err = fmt.Errorf("wal: rename %s: %w", temp, err)
	} else if err = d.SyncDir(); err != nil {
		err = fmt.Errorf("wal: sync directory: %w", err)
	}
	if err != nil {
		_ = f.Close() // the first error is the one that matters
		return 0, 0, err
	}
	return crc, int64(len(data)), nil
}

// A batch that takes more than 1/largeBatchDivisor of its segment is large. It begins a new segment, whose header tells the size of the batch before
// any of it is written. So there is always a known bound on what a torn write can leave behind.
// It is no option: a start judges by it what earlier runs have written.
const largeBatchDivisor = 4

// legacySegmentBytes is the least size of segments of detcd 0.1.0. Their headers do not tell it.
const legacySegmentBytes = 64 << 20

// rotate goes on in a new segment with room for need bytes of records, under the given incarnation.
func (l *Log) rotate(batchSize int64, incarnation uint64) error {
	h := header{id: l.id, seq: 1, incarnation: incarnation, state: l.state, newName: l.newNames}
	if len(l.segments) > 0 {
		h.seq = l.seq() + 1
	}
	minSize := recordBytes(headerBytes+len(h.state.snapshot.ConfState)) + batchSize
	if err := l.freeSpaceFor(max(l.segmentBytes.Load(), minSize)); err != nil {
		return err
	}
	f, err := l.allocateSegment(&h, minSize, batchSize)
	var crc uint32
	var next int64
	if err == nil {
		// A Settle mark at the end of the old segment may never reach the disk, so the new one continues from the batch before it.
		crc, next, err = commitSegment(l.disk, f, &h, l.syncedCRC, l.batch)
	}
	if err != nil {
		l.err = err
		return err
	}
	if l.file != nil {
		if err := l.file.Close(); err != nil {
			_ = f.Close()
			return l.fail("close "+l.name(), err)
		}
	}
	l.file, l.size, l.offset, l.incarnation = f, h.size, next, incarnation
	l.chain, l.syncedCRC, l.settled, l.syncedEnd = crc, crc, true, next
	l.segments = append(l.segments, segment{seq: h.seq, size: h.size, prevIndex: h.state.last, prevTerm: h.state.lastTerm,
		newName: h.newName})
	l.diskBytes.Add(h.size)
	l.segmentCount.Add(1)
	l.publishSpans()
	l.recordSync(next)
	return nil
}

var (
	markLargeBatch   = mark.New("a batch is so large that it begins a segment of its own")
	markSmallSegment = mark.Staged("the disk has no room for a segment of the usual size")
)

// allocateSegment makes the file of a segment, of the usual size, or larger if the next batch needs it. If the disk has no room for the usual size, this
// segment and those after it are smaller: see diskspace.ShrunkSegment.
func (l *Log) allocateSegment(h *header, minSize, batchSize int64) (port.File, error) {
	for {
		h.size, h.firstBatchBytes = roundUp(max(l.segmentBytes.Load(), minSize)), 0
		if batchSize > h.size/largeBatchDivisor {
			markLargeBatch.Hit()
			h.firstBatchBytes = batchSize
		}
		f, err := createTemp(l.disk, h)
		if !errors.Is(err, port.ErrNoSpace) {
			return f, err
		}
		available, e := l.probeFreeSpace(tempName(h.seq), h.size, roundUp(minSize))
		if e != nil || available == 0 {
			return nil, errors.Join(err, e)
		}
		markSmallSegment.Hit()
		l.segmentBytes.Store(diskspace.ShrunkSegment(available, l.minSegmentBytes))
	}
}

// probeFreeSpace returns the size of the largest file, smaller than tried and not smaller than least, that the disk has room for; 0: none.
func (l *Log) probeFreeSpace(temp string, failedSize, minSize int64) (int64, error) {
	if err := l.disk.Remove(temp); err != nil && !errors.Is(err, port.ErrNotExist) {
		return 0, fmt.Errorf("wal: remove %s: %w", temp, err)
	}
	for size := roundUp(failedSize / 2); size < failedSize && size >= max(minSize, l.minSegmentBytes); failedSize, size = size, roundUp(size/2) {
		f, err := l.disk.Create(temp, size)
		if errors.Is(err, port.ErrNoSpace) {
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("wal: create %s: %w", temp, err)
		}
		if err := errors.Join(f.Close(), l.disk.Remove(temp)); err != nil {
			return 0, fmt.Errorf("wal: remove %s: %w", temp, err)
		}
		return size, nil
	}
	return 0, nil
}

func roundUp(size int64) int64 { return (size + sizeUnit - 1) / sizeUnit * sizeUnit }

func tempName(seq uint64) string { return fmt.Sprintf("%s%016x%s", filePrefix, seq, tempSuffix) }
