package wal

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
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
	// prevIndex is the last index when the segment began, from its header. Every valid entry after
	// it is in this segment or a later one.
	prevIndex uint64
	// prevTerm is the term of prevIndex at that time, or 0 if the header was not read.
	prevTerm uint64
	// newName is set if the file name ends in fileSuffix, not legacySuffix.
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

// parseName parses the name of a segment or its temporary file. ok is false for other files.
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

// header is the payload of a segment's first record: the state after all earlier segments, without
// entries. The record's batch and chain are those of the preceding record.
type header struct {
	id          Identity
	seq         uint64
	incarnation uint64
	state       state
	// size is the file size. firstBatchBytes is the size of the first batch, if that is large (see
	// largeBatchDivisor). Both are 0 in segments of detcd 0.1.0.
	size, firstBatchBytes int64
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

// parseHeader returns ErrFormat for another version, and a reason if p is not a valid header.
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
	h.id = Identity{v[0], v[1]}
	h.seq = v[2]
	h.incarnation = v[3]
	h.size = int64(v[11])
	h.firstBatchBytes = int64(v[12])
	s := &h.state
	s.term = v[4]
	s.vote = v[5]
	s.commit = v[6]
	s.last = v[7]
	s.lastTerm = v[8]
	s.hasHardState = flags&flagHardState != 0
	s.hasSnapshot = flags&flagSnapshot != 0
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

// createTemp preallocates a segment under a temporary name, which it keeps until commitSegment has
// made its header and size durable.
func createTemp(d port.Disk, h *header) (port.File, error) {
	f, err := d.Create(tempName(h.seq), h.size)
	if err != nil {
		return nil, fmt.Errorf("wal: create %s: %w", tempName(h.seq), err)
	}
	return f, nil
}

// commitSegment writes the header, and durably renames the file. It returns the header's CRC and
// the offset of the next record. It closes f on failure.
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
	} else if err = d.Rename(temp, fileName(h.seq, true)); err != nil {
		err = fmt.Errorf("wal: rename %s: %w", temp, err)
	} else if err = d.SyncDir(); err != nil {
		err = fmt.Errorf("wal: sync directory: %w", err)
	}
	if err != nil {
		_ = f.Close() // keep the first error
		return 0, 0, err
	}
	return crc, int64(len(data)), nil
}

// A batch is large if it exceeds 1/largeBatchDivisor of its segment. It then starts a new segment,
// whose header records the batch's size before the batch is written. So the size of a torn write is
// always bounded. This is not configurable, as startup applies it to the writes of earlier
// processes.
const largeBatchDivisor = 4

// legacySegmentBytes is the minimum size of a detcd 0.1.0 segment, whose header has no size.
const legacySegmentBytes = 64 << 20

// rotate starts a new segment with space for batchSize bytes, under the given incarnation.
func (l *Log) rotate(batchSize int64, incarnation uint64) error {
	h := header{id: l.id, seq: 1, incarnation: incarnation, state: l.state}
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
		// A settled record at the end of the old segment may never reach the disk, so chain from
		// the batch before it.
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
	l.file = f
	l.size = h.size
	l.offset = next
	l.incarnation = incarnation
	l.chain = crc
	l.syncedCRC = crc
	l.settled = true
	l.syncedEnd = next
	l.segments = append(l.segments, segment{seq: h.seq, size: h.size, prevIndex: h.state.last, prevTerm: h.state.lastTerm,
		newName: true})
	l.diskBytes.Add(h.size)
	l.segmentCount.Add(1)
	l.publishSpans()
	l.recordSync(next)
	return nil
}

var (
	markLargeBatch   = mark.New("a large batch starts a new WAL segment")
	markSmallSegment = mark.Staged("the disk lacks space for a full-size WAL segment")
)

// allocateSegment preallocates a segment of the usual size, or larger if the next batch needs it.
// If the disk lacks space, this segment and later ones are smaller; see space.ShrunkSegment.
func (l *Log) allocateSegment(h *header, minSize, batchSize int64) (port.File, error) {
	for {
		size := l.segmentBytes.Load()
		if free, err := l.disk.FreeSpace(); err == nil {
			size = space.SparingSegment(size, free, l.minSegmentBytes)
		}
		h.size = roundUp(max(size, minSize))
		h.firstBatchBytes = 0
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
		l.segmentBytes.Store(space.ShrunkSegment(available, l.minSegmentBytes))
	}
}

// probeFreeSpace halves failedSize until a file of that size fits on the disk, and returns the
// size. It returns 0 if no size of at least minSize fits.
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
