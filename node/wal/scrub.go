package wal

import (
	"errors"
	"fmt"
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// Scrubber reads the segments of an open Log from the oldest to the end, a little at a time, while the Log is being written, and compares all checksums. So
// damage at rest is found while the member still has in memory what was damaged. It is for one caller at a time, who may be another than the Log's.
type Scrubber struct {
	log *Log
	// seq and offset are where the next record begins; seq 0: nowhere yet.
	seq    uint64
	offset int64
	// chain is the CRC of the record before, batch the number of the last complete batch, and synced the CRC of its last record.
	chain, syncedCRC uint32
	batch            uint64
	// hasPrev: the segment before was read to its end, at stopped of the file named last. The header of the next one says whether that was all of it.
	hasPrev  bool
	prevEnd  int64
	prevName string
	chunk    []byte // see reader.scratch
}

// NewScrubber begins a pass over the log's segments. It opens a file only while it reads.
func NewScrubber(l *Log) *Scrubber { return &Scrubber{log: l} }

// Again begins another pass, with the memory of this one.
func (s *Scrubber) Again() { *s = Scrubber{log: s.log, chunk: s.chunk} }

// Next reads on for about limit bytes. The log must be known to be durable up to end. done says that the pass is over: all that was durable has been read.
//
// Where something is not as it was written, or can't be read, Next returns a CorruptError that names the place. The next call goes on behind that segment.
func (s *Scrubber) Next(end Reach, limit int64) (done bool, err error) {
	for read := int64(0); read < limit; {
		if oldest := s.log.Spans()[0].seq; s.seq < oldest {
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

// resetTo goes to the beginning of a segment of which nothing is known.
func (s *Scrubber) resetTo(seq uint64) { s.seq, s.offset, s.hasPrev = seq, 0, false }

var markScrubRemovedSegment = mark.Staged("an old segment is removed while it is read to compare its checksums")

// scrubSegment reads on in one segment, and returns how many bytes it has read.
func (s *Scrubber) scrubSegment(end Reach, limit int64) (read int64, err error) {
	seg, err := openSegment(s.log.disk, s.seq)
	if errors.Is(err, port.ErrNotExist) && s.log.Spans()[0].seq >= s.seq {
		markScrubRemovedSegment.Hit()
		s.resetTo(s.seq + 1)
		return 0, nil
	}
	if err != nil {
		return 0, &CorruptError{File: fileName(s.seq, s.log.Spans()[0].newName), Reason: err.Error()}
	}
	defer seg.file.Close() // it was opened for reading, so an error of Close loses nothing
	seg.readBytes, seg.chunk, seg.reuseChunk = max(limit, frameBytes), s.chunk[:0], true
	defer func() { s.chunk = seg.chunk }()
	uncached := limit
	if s.seq == end.Seq {
		uncached = min(limit, end.Offset-s.offset) // the writer is about to need what comes behind
	}
	port.Uncache(seg.file, s.offset, uncached)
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
		s.offset, s.chain = s.offset+recordBytes(len(rec.payload)), rec.crc
		if rec.flags&flagLast != 0 {
			s.batch, s.syncedCRC = rec.batch, rec.crc
		}
		read = s.offset - from
	}
	return read, nil
}

// checkHeader checks the first record of a segment. It also tells whether the segment before was whole.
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
		// This segment is in order. So the reading goes on with it the next time: Next begins behind the segment that s.seq names.
		s.seq--
		return &CorruptError{File: s.prevName, Offset: s.prevEnd, Reason: fmt.Sprintf("no intact record of "+
			"batch %d, though %s says that the WAL reached batch %d", s.batch+1, name, rec.batch)}
	}
	return nil
}

// CheckSizes returns a CorruptError for the newest closed segment that was deleted or truncated. It
// reads no data, so it can run far more often than a pass of Next, to which it leaves I/O errors.
func (s *Scrubber) CheckSizes() error {
	spans := s.log.Spans()
	for _, span := range slices.Backward(spans[:len(spans)-1]) {
		seg, err := openSegment(s.log.disk, span.seq)
		if err == nil {
			_ = seg.file.Close() // nothing was written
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

// Behind says what comes after a segment that Spans names: before is Span.Before of the next one.
// last says that there is none yet, and gone that the segment itself was removed. Any goroutine may
// call it.
func (l *Log) Behind(file string) (before uint64, last, removed bool) {
	seq, _, _ := parseName(file) // the segment may have been renamed since
	spans := l.Spans()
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

// Rotate goes on in a new segment, whose header says all that those before add up to. Where the disk has no room for one, nothing changes.
func (l *Log) Rotate() error {
	if l.err != nil {
		return l.err
	}
	// After a segment that was begun and could not be made, the log is dead. So this looks first whether there is room.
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
