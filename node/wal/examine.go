package wal

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node/port"
)

// Examination says how a log is examined.
type Examination struct {
	// Reach is how far the log is known to lead; nil: nothing is known of it.
	Reach *Reach
	// Visit, if not nil, is called for every intact record in order, those of a batch that is torn included. Its error ends the examination.
	Visit func(Record) error
	// Damaged is told of each damage. history says that a start does not read that place: only a member that lags could miss it.
	Damaged func(damage *CorruptError, history bool)
}

// Examine reads a whole log, also what a start leaves out, and changes nothing. It compares all checksums, and holds the records to raft's rules. After damage it goes on with the next segment. The
// summary is nil where a start would fail. The error is that of Visit, port.ErrNotExist where there is no log, ErrFormat, or an I/O error.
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
	p := &replay{disk: d, visit: exam.Visit, segments: needed, watermark: exam.Reach}
	summary, err := p.summary(old)
	damage := (*CorruptError)(nil)
	if !errors.As(err, &damage) {
		return summary, err
	}
	exam.Damaged(damage, false)
	from := p.current + 1
	if p.current > 0 && damage.File == needed[p.current-1].name() {
		from = p.current // it was the header of this one that told of the damage
	}
	// No start gets further, but a person may want to see the rest.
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

// examineSegment examines a segment by itself: what was before it, its header says. next is the number of the segment after it, which says where it has to end; 0: there is none.
func (exam *Examination) examineSegment(d port.Disk, s segment, nextSeq uint64, history bool) error {
	p := &replay{disk: d, visit: exam.Visit, segments: []segment{s}}
	err := p.replaySingle(nextSeq)
	if damage := (*CorruptError)(nil); errors.As(err, &damage) {
		exam.Damaged(damage, history)
		return nil
	}
	return err
}

// replaySingle replays the one segment that there is.
func (p *replay) replaySingle(nextSeq uint64) error {
	r, err := p.open(&p.segments[0])
	if err != nil {
		return err
	}
	defer r.file.Close() // it was opened for reading, so an error of Close loses nothing
	stopOffset, err := p.readHeader(r, 0, 0)
	if err == nil {
		stopOffset, err = p.replayRecords(r, &p.segments[0], stopOffset)
	}
	if err != nil || nextSeq == 0 {
		return err
	}
	nextReader, err := openSegment(p.disk, nextSeq)
	if err != nil {
		return err
	}
	defer nextReader.file.Close()
	rec, ok, err := nextReader.record(0)
	if err != nil || !ok || rec.kind != kindHeader {
		return err // whoever reads that segment says what is wrong with it
	}
	h, reason, err := parseHeader(rec.payload)
	switch {
	case err != nil || reason != "":
		return err
	case rec.chain != p.syncedCRC || rec.batch != p.batch:
		return &CorruptError{File: r.name, Offset: stopOffset, Reason: endsEarlyReason(nextReader.name, rec.batch, p.batch)}
	case !p.state.equal(&h.state) || h.incarnation < p.incarnation || h.id != p.header.id:
		return &CorruptError{File: nextReader.name, Reason: "segment header contradicts the segment before"}
	}
	return nil
}

// endsEarlyReason says that a segment ends before the next one begins.
func endsEarlyReason(next string, batch, read uint64) string {
	return fmt.Sprintf("no intact record, but %s says that more follows (batches up to %d, read up to %d)", next, batch, read)
}
