package wal

import (
	"errors"
	"fmt"
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// Scrubber incrementally verifies the checksums of an open Log, oldest segment first, concurrently
// with writes. It thus finds damage at rest while the member still has the data in memory. It has
// one caller at a time, which may differ from the Log's.
type Scrubber struct {
	log *Log
	// seq and offset are the position of the next record. seq is initially 0.
	seq    uint64
	offset int64
	// chain is the previous record's CRC. batch is the last complete batch, and syncedCRC is the
	// CRC of its last record.
	chain, syncedCRC uint32
	batch            uint64
	// hasPrev is set if the previous segment, prevName, was read to its end at prevEnd. The next
	// header shows whether it was complete.
	hasPrev  bool
	prevEnd  int64
	prevName string
	chunk    []byte // see reader.reuseChunk
}

// NewScrubber starts a pass over the log's segments. It opens a file only while it reads.
func NewScrubber(l *Log) *Scrubber { return &Scrubber{log: l} }

// Reset starts another pass, and reuses the buffer.
func (s *Scrubber) Reset() { *s = Scrubber{log: s.log, chunk: s.chunk} }

// Next verifies about limit more bytes. The WAL must be durable up to end. done reports that the
// pass has reached end.
//
// Next returns a CorruptError with the position of damaged or unreadable data. The following call
// continues after that segment.
func (s *Scrubber) Next(end Watermark, limit int64) (done bool, err error) {
	for read := int64(0); read < limit; {
		if oldest := s.log.SegmentInfos()[0].seq; s.seq < oldest {
			s.resetTo(oldest)
		}
		if s.seq > end.Seq || s.seq == end.Seq && s.offset >= end.Offset {
			return true, nil
		}
		n, err := s.scrubSegment(end, limit-read)
		if err != nil {
			s.resetTo(s.seq + 1)
			return false, err
		}
		read += n
	}
	return false, nil
}

// resetTo moves to the start of a segment, without state from earlier ones.
func (s *Scrubber) resetTo(seq uint64) {
	s.seq = seq
	s.offset = 0
	s.hasPrev = false
}

var markScrubRemovedSegment = mark.Staged("a WAL segment is removed during a scrub")

// scrubSegment continues in the current segment, and returns the number of bytes read.
func (s *Scrubber) scrubSegment(end Watermark, limit int64) (read int64, err error) {
	seg, err := openSegment(s.log.disk, s.seq)
	if errors.Is(err, port.ErrNotExist) && s.log.SegmentInfos()[0].seq >= s.seq {
		markScrubRemovedSegment.Hit()
		s.resetTo(s.seq + 1)
		return 0, nil
	}
	if err != nil {
		return 0, &CorruptError{File: fileName(s.seq, s.log.SegmentInfos()[0].newName), Reason: err.Error()}
	}
	defer seg.file.Close() // read-only, so a Close error is harmless
	seg.readBytes = max(limit, frameBytes)
	seg.chunk = mark.Recycle(s.chunk)
	seg.reuseChunk = true
	defer func() { s.chunk = seg.chunk }()
	uncached := limit
	if s.seq == end.Seq {
		uncached = min(limit, end.Offset-s.offset) // the writer is about to use the later pages
	}
	seg.file.Uncache(s.offset, uncached)
	for from := s.offset; s.offset-from < limit; {
		if s.seq == end.Seq && s.offset >= end.Offset {
			break
		}
		rec, ok, err := seg.record(s.offset)
		switch {
		case err != nil:
			return 0, &CorruptError{File: seg.name, Offset: s.offset, Reason: err.Error()}
		case s.offset == 0:
			if err := s.checkHeader(seg.name, &rec, ok); err != nil {
				return 0, err
			}
		case !ok && s.seq < end.Seq:
			read += s.offset - from
			s.seq, s.offset, s.hasPrev, s.prevEnd, s.prevName = s.seq+1, 0, true, s.offset, seg.name
			return read, nil
		case !ok || rec.chain != s.chain || rec.batch != s.batch+1 || rec.kind == kindHeader:
			return 0, &CorruptError{File: seg.name, Offset: s.offset, Reason: fmt.Sprintf("no intact record of batch %d, which was synced", s.batch+1)}
		}
		s.offset = s.offset + recordBytes(len(rec.payload))
		s.chain = rec.crc
		if rec.flags&flagLast != 0 {
			s.batch = rec.batch
			s.syncedCRC = rec.crc
		}
		read = s.offset - from
	}
	return read, nil
}

// checkHeader checks a segment's first record, and that the previous segment was complete.
func (s *Scrubber) checkHeader(name string, rec *record, ok bool) error {
	if !ok || rec.kind != kindHeader {
		return &CorruptError{File: name, Reason: "no intact segment header"}
	}
	h, reason, err := parseHeader(rec.payload)
	switch {
	case err != nil:
		return &CorruptError{File: name, Reason: err.Error()}
	case reason != "" || h.seq != s.seq || h.id != s.log.id:
		return &CorruptError{File: name, Reason: reason + " (or of another segment, or another member)"}
	case s.hasPrev && (rec.chain != s.syncedCRC || rec.batch != s.batch):
		// This segment is valid, so read it next time: Next resumes after segment s.seq.
		s.seq--
		return &CorruptError{File: s.prevName, Offset: s.prevEnd, Reason: fmt.Sprintf("no intact record of "+
			"batch %d, though %s says that the WAL reached batch %d", s.batch+1, name, rec.batch)}
	}
	return nil
}

// CheckSizes returns a CorruptError for the newest closed segment that was deleted or truncated. It
// reads no data, so it can run far more often than a pass of Next, to which it leaves I/O errors.
func (s *Scrubber) CheckSizes() error {
	spans := s.log.SegmentInfos()
	for _, span := range slices.Backward(spans[:len(spans)-1]) {
		seg, err := openSegment(s.log.disk, span.seq)
		if err == nil {
			_ = seg.file.Close() // read-only
		}
		switch {
		case span.seq <= s.log.releasedSeq.Load():
			return nil
		case errors.Is(err, port.ErrNotExist):
			return &CorruptError{File: fileName(span.seq, span.newName),
				Reason: "the segment was deleted"}
		case err == nil && seg.size < span.Bytes:
			return &CorruptError{File: seg.name, Offset: seg.size,
				Reason: fmt.Sprintf("the segment was truncated: it had %d bytes", span.Bytes)}
		}
	}
	return nil
}

// NextSegment describes the successor of a segment file: before is its SegmentInfo.Before. last
// reports that there is no successor yet, and removed that the file itself was removed. Any
// goroutine may call it.
func (l *Log) NextSegment(file string) (before uint64, last, removed bool) {
	seq, _, _ := parseName(file) // the segment may have been renamed since
	spans := l.SegmentInfos()
	for i := range spans {
		switch {
		case spans[i].seq != seq:
		case i == len(spans)-1:
			return 0, true, false
		default:
			return spans[i+1].Before, false, false
		}
	}
	return 0, false, true
}

// Rotate starts a new segment, whose header holds the state after all earlier ones. It does not
// rotate if the disk lacks space.
func (l *Log) Rotate() error {
	if l.err != nil {
		return l.err
	}
	// Failing to create a segment is fatal for the Log, so check for space first.
	if err := l.freeSpaceFor(l.segmentBytes.Load()); err != nil {
		return err
	}
	temp := tempName(l.seq() + 1)
	f, err := l.disk.Create(temp, l.segmentBytes.Load())
	if errors.Is(err, port.ErrNoSpace) {
		return nil
	}
	if err != nil {
		return l.fail("create "+temp, err)
	}
	if err := errors.Join(f.Close(), l.disk.Remove(temp)); err != nil {
		return l.fail("remove "+temp, err)
	}
	return l.rotate(0, l.incarnation)
}
