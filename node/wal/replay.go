package wal

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// replay reads a WAL from its first segment to its last and changes nothing on disk.
type replay struct {
	disk       port.Disk
	id         *Identity            // nil accepts any identity
	visit      func(r Record) error // optional
	watermark  *Reach               // optional
	legacySize int64                // minimum size of a segment whose header has none; 0 if unknown
	readBytes  int64                // see Options.ReadBytes; 0 means the default
	scanBytes  int64                // see Options.ScanBytes; 0 means the default
	// emit, if not nil, receives the committed entries in order. They are then not kept.
	emit    func(*raftpb.Entry) error
	salvage bool // see reader.salvage
	// readErr is the error that stopped a salvage in the previous segment, if any.
	readErr error
	// fits is Options.Fits. It is called with entryBytes, and fitsErr is its result.
	fits       func(int64) error
	entryBytes int64
	fitsErr    error
	// skipThrough is the last index that need not be kept, as a later snapshot mark covers it.
	skipThrough uint64

	segments      []segment
	current       int    // index of the segment being read
	header        header // of the last segment
	state         state
	entries       []*raftpb.Entry // Invariant: consecutive, the last one is state.last
	incarnation   uint64
	firstBatch    uint64   // number of the last batch before the first segment
	batch         uint64   // number of the last complete batch
	syncedCRC     uint32   // CRC of its last record
	pending       []record // records of the batch after it
	watermarkSeen bool     // replay has passed the watermark
	headerEnd     int64
	slab          []entrySlot

	// These describe the last segment, once replay is complete.
	file     port.File // open
	end      int64     // offset of the next record
	chain    uint32    // CRC of the record before end
	dirtyEnd int64     // the bytes in [end, dirtyEnd) must be zeroed
}

// entrySlot holds an entry and the fields it points to, so that 64 entries cost one allocation.
type entrySlot struct {
	entry       raftpb.Entry
	index, term uint64
	kind        raftpb.EntryType
}

// listSegments returns the segments and leftover temporary files. If a segment is missing, it
// returns the earlier ones and a CorruptError.
func listSegments(d port.Disk) (segments []segment, temps []string, err error) {
	names, err := d.List()
	if err != nil {
		return nil, nil, fmt.Errorf("wal: list: %w", err)
	}
	for _, name := range names { // sorted, hence in order of seq
		seq, temp, ok := parseName(name)
		switch {
		case !ok:
		case temp:
			temps = append(temps, name)
		case len(segments) > 0 && segments[len(segments)-1].seq == seq:
			return segments[:len(segments)-1], temps, &CorruptError{File: name,
				Reason: "the same segment also exists as " + fileName(seq, false) + ": two copies " +
					"of the directory were mixed. Copy one of them into an empty directory"}
		default:
			newName := strings.HasSuffix(name, fileSuffix)
			if n := len(segments); n > 0 && segments[n-1].seq+1 != seq {
				missing := fileName(segments[n-1].seq+1, newName)
				return segments, temps, &CorruptError{File: missing, Reason: "segment is missing, though " + name + " exists"}
			}
			segments = append(segments, segment{seq: seq, newName: newName})
		}
	}
	return segments, temps, nil
}

// run replays all segments. On success, file is left open.
func (p *replay) run() (err error) {
	var stopOffset int64 // where reading of the previous segment stopped
	for i := range p.segments {
		s := &p.segments[i]
		p.current = i
		r, err := p.open(s)
		if err != nil {
			return err
		}
		if i == len(p.segments)-1 {
			p.uncacheTail(r)
		}
		off, err := p.readHeader(r, i, stopOffset)
		if err == nil {
			stopOffset, err = p.replayRecords(r, s, off)
		}
		if err == nil && i == len(p.segments)-1 {
			p.file = r.file
			if err = p.checkTail(r, stopOffset); err == nil && p.emit == nil && p.skipThrough != math.MaxUint64 {
				err = p.checkFirstEntry()
			}
			if err == nil {
				err = p.checkWatermark(r, stopOffset)
			}
		}
		if err != nil || r.file != p.file {
			p.file = nil
			if e := r.file.Close(); e != nil && err == nil {
				err = fmt.Errorf("wal: close %s: %w", r.name, e)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// uncacheTail evicts the pages that are not known to be durable, so that they are read from the
// disk. After a failed fsync, Linux marks pages clean but still serves them. If startup accepted
// such a batch, it would append after a hole, as no later fsync writes those pages.
func (p *replay) uncacheTail(r *reader) {
	var from int64
	if p.watermark != nil && p.watermark.Seq == r.seq {
		from = p.watermark.Offset &^ (pageBytesMax - 1)
	}
	port.Uncache(r.file, from, r.size-from)
}

// pageBytesMax is the largest page size of a page cache, which evicts only whole pages.
const pageBytesMax = 2 << 20

func (p *replay) open(s *segment) (*reader, error) {
	r, err := openSegment(p.disk, s.seq)
	if err != nil {
		return nil, err
	}
	s.size = r.size
	r.readBytes = p.readBytes
	r.salvage = p.salvage
	return r, nil
}

// readHeader reads segment i's header, and checks that it continues the previous segment, which was
// read up to stopOffset.
func (p *replay) readHeader(r *reader, i int, stopOffset int64) (next int64, err error) {
	corrupt := func(reason string) (int64, error) {
		return 0, &CorruptError{File: r.name, Reason: reason}
	}
	rec, ok, err := r.record(0)
	if err != nil {
		return 0, err
	}
	// A segment is renamed only once its header is durable, so this is never a torn write.
	if !ok || rec.kind != kindHeader || rec.flags != flagLast {
		return corrupt("no intact segment header")
	}
	h, reason, err := parseHeader(rec.payload)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", r.name, err)
	}
	if reason != "" || h.seq != r.seq {
		return corrupt(reason + " (or of another segment)")
	}
	if p.id != nil && h.id != *p.id {
		return 0, fmt.Errorf("%w: %s belongs to cluster %x member %x, not cluster %x member %x", ErrIdentity, r.name,
			h.id.Cluster, h.id.Member, p.id.Cluster, p.id.Member)
	}
	if i == 0 {
		p.state = h.state
		p.incarnation = h.incarnation
		p.batch = rec.batch
		p.firstBatch = rec.batch
	} else {
		if rec.chain != p.syncedCRC || rec.batch != p.batch {
			// The header refers to missing batches: the previous segment ends too early.
			if p.readErr != nil {
				return 0, p.readErr
			}
			return 0, &CorruptError{File: p.segments[i-1].name(), Offset: stopOffset,
				Reason: endsEarlyReason(r.name, rec.batch, p.batch)}
		}
		if !p.state.equal(&h.state) || h.incarnation < p.incarnation || h.id != p.header.id {
			return corrupt("segment header contradicts the segments before")
		}
		p.incarnation = h.incarnation
	}
	createdSize := h.size
	if createdSize == 0 {
		createdSize = p.legacySize
	}
	if r.size < createdSize {
		return 0, &CorruptError{File: r.name, Offset: r.size, Reason: fmt.Sprintf("the file ends here, but was created with %d bytes", createdSize)}
	}
	p.segments[i].prevIndex = h.state.last
	p.segments[i].prevTerm = h.state.lastTerm
	p.header = h
	p.syncedCRC = rec.crc
	p.pending = p.pending[:0]
	next = recordBytes(len(rec.payload))
	p.headerEnd = next
	if err := p.matchWatermark(r, 0); err != nil {
		return 0, err
	}
	return next, p.visitRecord(r, &rec)
}

// matchWatermark checks the CRC against the watermark, if replay has just reached it. The header or
// complete batch that was just read starts at off.
func (p *replay) matchWatermark(r *reader, off int64) error {
	watermark := p.watermark
	if watermark == nil || r.seq != watermark.Seq || p.batch != watermark.Batch {
		return nil
	}
	if p.syncedCRC != watermark.CRC {
		return &CorruptError{File: r.name, Offset: off, Other: true, Reason: fmt.Sprintf("batch %d is not the "+
			"one that this member wrote: the WAL is from another member or another point in time",
			watermark.Batch)}
	}
	p.watermarkSeen = true
	return nil
}

// replayRecords replays a segment from off up to the first invalid record.
func (p *replay) replayRecords(r *reader, s *segment, off int64) (stopOffset int64, err error) {
	chain := p.syncedCRC
	for {
		rec, ok, err := r.record(off)
		p.readErr = nil
		if err != nil && p.salvage && p.current < len(p.segments)-1 {
			p.readErr, err = err, nil // it may be the unused tail; the next header decides
		}
		if err != nil || !ok {
			return off, err
		}
		if rec.chain != chain || rec.batch != p.batch+1 || rec.kind == kindHeader {
			// A crash cannot leave a valid record out of order, as old bytes are zeroed before any
			// new write.
			return 0, &CorruptError{File: r.name, Offset: off, Reason: fmt.Sprintf("record of batch %d out of order after batch %d", rec.batch, p.batch)}
		}
		if err := p.visitRecord(r, &rec); err != nil {
			return 0, err
		}
		p.pending = append(p.pending, rec)
		chain = rec.crc
		off += recordBytes(len(rec.payload))
		if rec.flags&flagLast == 0 {
			continue
		}
		for i := range p.pending {
			if violation := p.apply(s, &p.pending[i]); violation != "" {
				return 0, &CorruptError{File: r.name, Offset: p.pending[i].offset, Reason: violation}
			}
		}
		batchStart := p.pending[0].offset
		clear(p.pending)
		p.pending = p.pending[:0]
		p.batch = rec.batch
		p.syncedCRC = chain
		if err := p.matchWatermark(r, batchStart); err != nil {
			return 0, err
		}
		if err := p.emitEntries(p.state.commit); err != nil {
			return 0, err
		}
		if p.fits != nil {
			p.fitsErr = p.fits(p.entryBytes)
			if p.fitsErr != nil {
				return 0, p.fitsErr
			}
		}
	}
}

// apply applies one record of a complete batch, or returns the rule that it violates.
func (p *replay) apply(s *segment, rec *record) (violation string) {
	b := rec.payload
	switch rec.kind {
	case kindEntry:
		index, term := order.Uint64(b), order.Uint64(b[8:])
		if violation = p.state.addEntry(index, term); violation != "" {
			return violation
		}
		if index <= p.skipThrough {
			p.dropEntries(0, true) // this entry replaces all later ones
			break
		}
		p.entryBytes += int64(len(b) - entryFixedBytes)
		keep := 0
		if len(p.entries) > 0 && index > p.entries[0].GetIndex() {
			keep = int(index - p.entries[0].GetIndex())
		}
		for _, e := range p.entries[keep:] {
			p.entryBytes -= int64(len(e.GetData()))
		}
		p.entries = append(p.entries[:keep], p.newEntry(index, term, raftpb.EntryType(rec.sub), b[entryFixedBytes:]))
	case kindSnapshot:
		m := &SnapshotMark{Index: order.Uint64(b), Term: order.Uint64(b[8:]), ConfState: b[snapshotFixedBytes:]}
		if violation = p.state.setSnapshot(m, rec.sub&subReset != 0); violation != "" {
			return violation
		}
		if p.emit != nil && rec.sub&subReset == 0 {
			break // the entries are emitted after the batch
		}
		p.dropEntries(m.Index, rec.sub&subReset != 0)
	case kindHardState:
		return p.state.setHardState(order.Uint64(b), order.Uint64(b[8:]), order.Uint64(b[16:]))
	case kindStart:
		n := order.Uint64(b)
		if n <= p.incarnation {
			return fmt.Sprintf("incarnation %d after %d", n, p.incarnation)
		}
		p.incarnation = n
	}
	return ""
}

// dropEntries drops the entries up to index, or all.
func (p *replay) dropEntries(index uint64, all bool) {
	n := 0
	for n < len(p.entries) && (all || p.entries[n].GetIndex() <= index) {
		n++
	}
	for _, e := range p.entries[:n] {
		p.entryBytes -= int64(len(e.GetData()))
	}
	kept := copy(p.entries, p.entries[n:])
	clear(p.entries[kept:]) // release the read buffers of these entries
	p.entries = p.entries[:kept]
}

func (p *replay) newEntry(index, term uint64, kind raftpb.EntryType, data []byte) *raftpb.Entry {
	if len(p.slab) == 0 {
		p.slab = make([]entrySlot, 64)
	}
	s := &p.slab[0]
	p.slab = p.slab[1:]
	s.index = index
	s.term = term
	s.kind = kind
	s.entry.Index = &s.index
	s.entry.Term = &s.term
	s.entry.Type = &s.kind
	if len(data) > 0 {
		s.entry.Data = data
	}
	return &s.entry
}

var (
	markEndsWithSettled = mark.New("the WAL ends with a settled record")
	markLaterBatch      = mark.Rare("startup finds WAL damage followed by a later batch")
)

// checkTail classifies the end of the last segment as clean, torn or corrupt.
func (p *replay) checkTail(r *reader, stopOffset int64) error {
	end, chain := stopOffset, p.syncedCRC
	for i := range p.pending {
		if p.pending[i].kind != kindSettled {
			end = p.pending[i].offset
			break
		}
		markEndsWithSettled.Hit()
		chain = p.pending[i].crc // a settled record counts even if its batch was never written
	}
	dirtyEnd, hasLaterBatch, err := r.scanTail(stopOffset, p.batch+1, cmp.Or(p.scanBytes, scanBytesDefault))
	if err != nil {
		return err
	}
	if hasLaterBatch {
		markLaterBatch.Hit()
		return &CorruptError{File: r.name, Offset: stopOffset, Reason: fmt.Sprintf("no intact record of batch %d, though a later batch follows", p.batch+1)}
	}
	if maxBytes := p.maxTornBytes(end); dirtyEnd-end > maxBytes {
		return &CorruptError{File: r.name, Offset: stopOffset, Reason: fmt.Sprintf("no intact record, and %d bytes that are not zero, more than one write can leave (%d)",
			dirtyEnd-end, maxBytes)}
	}
	p.end = end
	p.chain = chain
	p.dirtyEnd = dirtyEnd
	return nil
}

// maxTornBytes returns the most bytes that an unfinished write can leave after end in the last
// segment: one batch, and the settled record before it.
func (p *replay) maxTornBytes(end int64) int64 {
	h := &p.header
	if h.size == 0 {
		return math.MaxInt64 // a segment of detcd 0.1.0
	}
	maxBytes := h.size / largeBatchDivisor
	if end == p.headerEnd {
		maxBytes = max(maxBytes, h.firstBatchBytes)
	}
	return maxBytes + frameBytes
}

var (
	markWatermarkReleased = mark.Rare("the WAL segment of the watermark was already released")
	markBelowWatermark    = mark.New("startup finds that the WAL ends before its watermark")
)

// checkWatermark checks that the WAL extends to the watermark. Reading stopped at stopOffset in the
// last segment.
func (p *replay) checkWatermark(r *reader, stopOffset int64) error {
	watermark := p.watermark
	if watermark == nil || p.watermarkSeen || watermark.Seq == 0 || len(p.segments) == 0 {
		return nil
	}
	if p.segments[0].seq > watermark.Seq && p.firstBatch >= watermark.Batch {
		markWatermarkReleased.Hit()
		return nil // the watermark's segment has since been released
	}
	markBelowWatermark.Hit()
	watermarkSegment := fileName(watermark.Seq, p.segments[p.current].newName)
	if r.seq < watermark.Seq {
		return &CorruptError{File: watermarkSegment, Short: true, Reason: fmt.Sprintf("segment is missing: "+
			"this member's WAL reached batch %d at offset %d of that segment (entry %d), but "+
			"ends with batch %d in %s",
			watermark.Batch, watermark.Offset, watermark.Last, p.batch, r.name)}
	}
	return &CorruptError{File: r.name, Offset: stopOffset, Short: true, Reason: fmt.Sprintf("the WAL ends here, "+
		"with batch %d (entry %d), but this member wrote and synced it up to batch %d at offset "+
		"%d of %s (entry %d): it was truncated or damaged, or is an old copy, or a copy made "+
		"while the member was running",
		p.batch, p.state.last, watermark.Batch, watermark.Offset, watermarkSegment, watermark.Last)}
}

// checkFirstEntry checks that no entries are missing between the snapshot and the first entry.
func (p *replay) checkFirstEntry() error {
	firstIndex := p.state.last + 1
	if len(p.entries) > 0 {
		firstIndex = p.entries[0].GetIndex()
	}
	if firstIndex > p.state.snapshot.Index+1 {
		return &CorruptError{File: p.segments[0].name(), Reason: fmt.Sprintf("the WAL begins at entry %d, but its snapshot ends at %d", firstIndex, p.state.snapshot.Index)}
	}
	return nil
}

func (p *replay) visitRecord(r *reader, rec *record) error {
	if p.visit == nil {
		return nil
	}
	return p.visit(describe(r.name, rec))
}
