package wal

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node/port"
)

// Examination holds the options of Examine.
type Examination struct {
	// Watermark is the WAL's durable watermark, or nil if it is unknown.
	Watermark *Watermark
	// Visit, if not nil, is called for every valid record in order, including those of a torn
	// batch. An error stops Examine.
	Visit func(Record) error
	// Damaged is called for each corruption. history means that startup does not read that segment,
	// which only a lagging follower could need.
	Damaged func(damage *CorruptError, history bool)
}

// Examine verifies the checksums and Raft's rules in all segments, including those that startup
// skips. It changes nothing. After corruption it continues with the next segment. The summary is
// nil if startup would fail. The error is Visit's, port.ErrNotExist if there is no WAL, ErrFormat,
// or an I/O error.
func Examine(d port.Disk, exam Examination) (*Summary, error) {
	segments, _, err := listSegments(d)
	if damage := (*CorruptError)(nil); errors.As(err, &damage) {
		exam.Damaged(damage, false)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if len(segments) == 0 {
		return nil, fmt.Errorf("wal: %w", port.ErrNotExist)
	}
	old, needed := splitHistory(d, nil, segments)
	for i := range old {
		if err := exam.examineSegment(d, segments[i], segments[i+1].seq, true); err != nil {
			return nil, err
		}
	}
	re := &replay{disk: d, visit: exam.Visit, segments: needed, watermark: exam.Watermark}
	summary, err := re.summary(old)
	damage := (*CorruptError)(nil)
	if !errors.As(err, &damage) {
		return summary, err
	}
	exam.Damaged(damage, false)
	from := re.current + 1
	if re.current > 0 && damage.File == needed[re.current-1].name() {
		from = re.current // this segment's header revealed the damage
	}
	// Startup would stop here, but an operator may want to see the rest.
	for i := from; i < len(needed); i++ {
		next := uint64(0)
		if i+1 < len(needed) {
			next = needed[i+1].seq
		}
		if err := exam.examineSegment(d, needed[i], next, false); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// examineSegment checks one segment, starting from the state in its header. The header of segment
// nextSeq determines where it must end; nextSeq is 0 if there is none.
func (exam *Examination) examineSegment(d port.Disk, s segment, nextSeq uint64, history bool) error {
	re := &replay{disk: d, visit: exam.Visit, segments: []segment{s}}
	err := re.replaySingle(nextSeq)
	if damage := (*CorruptError)(nil); errors.As(err, &damage) {
		exam.Damaged(damage, history)
		return nil
	}
	return err
}

// replaySingle replays re's only segment.
func (re *replay) replaySingle(nextSeq uint64) error {
	r, err := re.open(&re.segments[0])
	if err != nil {
		return err
	}
	defer r.file.Close() // read-only, so a Close error is harmless
	stopOffset, err := re.readHeader(r, 0, 0)
	if err == nil {
		stopOffset, err = re.replayRecords(r, &re.segments[0], stopOffset)
	}
	if err != nil || nextSeq == 0 {
		return err
	}
	nextReader, err := openSegment(re.disk, nextSeq)
	if err != nil {
		return err
	}
	defer nextReader.file.Close()
	rec, ok, err := nextReader.record(0)
	if err != nil || !ok || rec.kind != kindHeader {
		return err // examining that segment reports its damage
	}
	h, reason, err := parseHeader(rec.payload)
	switch {
	case err != nil || reason != "":
		return err
	case rec.chain != re.syncedCRC || rec.batch != re.batch:
		return &CorruptError{File: r.name, Offset: stopOffset, Reason: endsEarlyReason(nextReader.name, rec.batch, re.batch)}
	case !re.state.equal(&h.state) || h.incarnation < re.incarnation || h.id != re.header.id:
		return &CorruptError{File: nextReader.name, Reason: "segment header contradicts the segment before"}
	}
	return nil
}

// endsEarlyReason describes a segment that ends before the next one begins.
func endsEarlyReason(next string, batch, lastRead uint64) string {
	return fmt.Sprintf("no intact record, but %s says that more follows (batches up to %d, read up to %d)", next, batch, lastRead)
}
