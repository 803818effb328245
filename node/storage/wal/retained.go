package wal

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// Segments that a restart does not need are retained for a while as history, to catch up lagging
// followers. Startup does not read history, so it neither slows down nor fails because of it.
// Readers of old entries validate them.

// SegmentInfo describes a segment for readers of old entries.
type SegmentInfo struct {
	seq     uint64
	newName bool
	// Before is the log's last index when this segment began, or when a later one did, if that
	// index is lower. Every valid entry after it is in this segment or a later one.
	Before uint64
	// Bytes is the size of the file.
	Bytes int64
}

// SegmentInfos returns the segments, oldest first. Any goroutine may call it. The slice is
// read-only.
func (l *Log) SegmentInfos() []SegmentInfo { return *l.spans.Load() }

func (l *Log) publishSpans() {
	spans := make([]SegmentInfo, len(l.segments))
	minIndex := uint64(math.MaxUint64) // the last index decreases when a leader replaces the tail
	for i, s := range slices.Backward(l.segments) {
		spans[i] = SegmentInfo{seq: s.seq, newName: s.newName, Before: min(s.prevIndex, minIndex), Bytes: s.size}
		if s.prevIndex > 0 { // otherwise its header may be damaged
			minIndex = spans[i].Before
		}
	}
	l.spans.Store(&spans)
}

// splitHistory separates the segments that a restart needs from older ones. The newest segment's
// header names a snapshot. Replay starts in the newest segment that began at or before that
// snapshot's index. If a header is unreadable, all segments are needed, and replay reports the
// problem if it matters. A nil id accepts any identity.
func splitHistory(d port.Disk, id *Identity, segments []segment) (old, needed []segment) {
	n := len(segments)
	if n < 2 {
		return nil, segments
	}
	newest, _, err := peekHeader(d, id, segments[n-1])
	if err != nil || !newest.state.hasSnapshot {
		return nil, segments
	}
	first := n - 1
	for h := newest; h.state.last > newest.state.snapshot.Index; {
		first--
		if first < 0 {
			return nil, segments
		}
		h, _, err = peekHeader(d, id, segments[first])
		if err != nil {
			return nil, segments
		}
	}
	old = make([]segment, first)
	for i := range old {
		h, size, err := peekHeader(d, id, segments[i])
		old[i] = segment{seq: segments[i].seq, size: size, newName: segments[i].newName}
		if err == nil {
			old[i].prevIndex = h.state.last
			old[i].prevTerm = h.state.lastTerm
		}
	}
	return old, segments[first:]
}

// historyStart returns an index after which all entries up to the mark have the mark's term. The
// headers suffice for that: terms never decrease, so all entries between two of one term have that
// term. They do not show the gap that a received snapshot leaves: EntryReader reports ErrGone.
func historyStart(segments []segment, mark *SnapshotMark) uint64 {
	index := mark.Index
	for i := len(segments) - 1; i >= 0; i-- {
		if s := &segments[i]; s.prevIndex < index && s.prevTerm == mark.Term {
			index = s.prevIndex
		} else if s.prevIndex < index {
			break
		}
	}
	return index
}

// peekBytes is the read size for a header, which is rarely longer.
const peekBytes = 512

// peekHeader reads a segment's header. It returns a CorruptError if the segment is gone, or its
// header is invalid or belongs to another WAL. Other errors, such as a missing permission or
// ErrFormat, are no proof of corruption.
func peekHeader(d port.Disk, id *Identity, s segment) (h header, size int64, err error) {
	corrupt := &CorruptError{File: s.name(), Reason: "no intact segment header"}
	r, err := openSegment(d, s.seq)
	if errors.Is(err, port.ErrNotExist) {
		return h, 0, corrupt
	}
	if err != nil {
		return h, 0, err
	}
	defer r.file.Close() // read-only, so a Close error is harmless
	r.readBytes = peekBytes
	r.salvage = true // the sector after the header may be unreadable
	rec, ok, err := r.record(0)
	if err != nil {
		return h, r.size, err
	}
	if !ok || rec.kind != kindHeader {
		return h, r.size, corrupt
	}
	h, reason, err := parseHeader(rec.payload)
	if err != nil {
		return h, r.size, fmt.Errorf("%s: %w", r.name, err)
	}
	if reason != "" || h.seq != r.seq || id != nil && h.id != *id {
		return h, r.size, corrupt
	}
	return h, r.size, nil
}

// openSegment tries the old name first, so that a concurrent Rename can't hide the file.
func openSegment(d port.Disk, seq uint64) (*reader, error) {
	name := fileName(seq, false)
	f, err := d.Open(name)
	if errors.Is(err, port.ErrNotExist) {
		name = fileName(seq, true)
		f, err = d.Open(name)
	}
	if err != nil {
		return nil, fmt.Errorf("wal: open %s: %w", name, err)
	}
	size, err := f.Size()
	if err != nil {
		_ = f.Close() // keep the first error
		return nil, fmt.Errorf("wal: size of %s: %w", name, err)
	}
	return &reader{file: f, name: name, seq: seq, size: size}, nil
}

// ErrGone means that no segment has the requested entries any more.
var ErrGone = errors.New("wal: the entries are no longer in the WAL segments")

// EntryReader reads entries from the segments of an open Log, concurrently with writes. It reads
// forward, and keeps its position. It has one caller at a time, which may differ from the Log's.
type EntryReader struct {
	log *Log
	// The position after the last entry read, and the CRC of the preceding record. seq is 0 if
	// there is no position.
	seq    uint64
	offset int64
	chain  uint32
	next   uint64 // index of the entry after the last one read
	// entryBytes is the mean record size of the last Read's entries, or 0.
	entryBytes int64
}

// NewEntryReader returns a reader of the log's entries. It opens a file only while it reads.
func NewEntryReader(l *Log) *EntryReader { return &EntryReader{log: l} }

// Read returns consecutive entries from lo up to last, which must be durable and committed. It
// returns at least one, and otherwise at most limit bytes of data. term returns each index's term;
// a record with another term was replaced later, and is skipped. Read fails with ErrGone, a
// CorruptError or an I/O error.
func (r *EntryReader) Read(lo, last uint64, limit int64, term func(index uint64) uint64) ([]*raftpb.Entry, error) {
	if r.seq == 0 || r.next != lo {
		r.seek(lo)
	}
	s := entryScan{next: lo, last: last, limit: limit, term: term}
	for _, span := range r.log.SegmentInfos() {
		if span.seq < r.seq || s.full {
			continue
		}
		if span.seq > r.seq {
			r.seq = span.seq
			r.offset = 0
		}
		if err := r.scanSegment(&s); err != nil {
			r.seq = 0
			if len(s.entries) == 0 {
				return nil, err
			}
			break // return the valid entries; the next Read hits the error again
		}
	}
	r.next = s.next
	if len(s.entries) == 0 {
		r.seq = 0
		return nil, fmt.Errorf("%w: entry %d (term %d)", ErrGone, lo, term(lo))
	}
	r.entryBytes = recordBytes(entryFixedBytes + int(s.bytes)/len(s.entries))
	return s.entries, nil
}

// seek moves to the newest segment that began before entry lo. No earlier segment has a valid entry
// from lo on.
func (r *EntryReader) seek(lo uint64) {
	r.seq = math.MaxUint64
	r.entryBytes = 0
	r.offset = 0
	spans := r.log.SegmentInfos()
	for i := len(spans) - 1; i >= 0; i-- {
		if spans[i].Before < lo {
			r.seq = spans[i].seq
			return
		}
	}
}

var markReadRemovedSegment = mark.Staged("a WAL segment is removed before its entries are read")

// scanSegment scans the current segment from the current offset.
func (r *EntryReader) scanSegment(s *entryScan) error {
	seg, err := openSegment(r.log.disk, r.seq)
	if errors.Is(err, port.ErrNotExist) {
		markReadRemovedSegment.Hit()
		return fmt.Errorf("%w: entry %d: %w", ErrGone, s.next, err)
	}
	if err != nil {
		return err
	}
	defer seg.file.Close() // read-only, so a Close error is harmless
	seg.readBytes = r.log.readBytes
	// A slow disk needs few, large reads. But entries keep their buffer in memory, so a reader that
	// follows the writer closely needs small ones. After a seek, the distance is unknown.
	seg.expected = math.MaxInt64
	if r.entryBytes > 0 {
		seg.expected = min(int64(s.last-s.next+1), s.limit) * r.entryBytes
	}
	for !s.full {
		rec, ok, err := seg.record(r.offset)
		if err != nil || !ok {
			return err // end of segment, or damage, after which Read fails with ErrGone
		}
		if !r.isExpected(&rec) {
			return &CorruptError{File: seg.name, Offset: r.offset, Reason: "an intact record is out of order, or belongs to another WAL"}
		}
		if !s.add(&rec) {
			break
		}
		r.offset = r.offset + recordBytes(len(rec.payload))
		r.chain = rec.crc
	}
	return nil
}

// isExpected reports whether rec belongs at the reader's position. Startup does not check history,
// so the file may even be from another WAL.
func (r *EntryReader) isExpected(rec *record) bool {
	if r.offset > 0 {
		return rec.kind != kindHeader && rec.chain == r.chain
	}
	if rec.kind != kindHeader {
		return false
	}
	h, reason, err := parseHeader(rec.payload)
	return err == nil && reason == "" && h.seq == r.seq && h.id == r.log.id
}

// entryScan is the state of one Read.
type entryScan struct {
	next, last uint64
	limit      int64
	term       func(uint64) uint64
	entries    []*raftpb.Entry
	bytes      int64
	full       bool
}

var (
	markReadReplacedEntry = mark.Rare("a read of old WAL entries skips a replaced entry")
	markReadAcrossTerms   = mark.New("a read of old WAL entries spans a term change")
)

// add processes one record. It returns false if the record must be left for the next Read.
func (s *entryScan) add(rec *record) bool {
	if rec.kind != kindEntry {
		return true
	}
	index, term := order.Uint64(rec.payload), order.Uint64(rec.payload[8:])
	if index != s.next || term != s.term(index) {
		markReadReplacedEntry.HitIf(index == s.next)
		return true
	}
	data := rec.payload[entryFixedBytes:]
	if len(s.entries) > 0 && s.bytes+int64(len(data)) > s.limit {
		s.full = true
		return false
	}
	kind := raftpb.EntryType(rec.sub)
	e := &raftpb.Entry{Index: &index, Term: &term, Type: &kind}
	if len(data) > 0 {
		e.Data = data
	}
	markReadAcrossTerms.HitIf(len(s.entries) > 0 && s.entries[len(s.entries)-1].GetTerm() != term)
	s.entries = append(s.entries, e)
	s.bytes = s.bytes + int64(len(data))
	s.next++
	s.full = s.next > s.last || s.bytes >= s.limit
	return true
}
