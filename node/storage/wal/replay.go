package wal

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// replay reads a WAL from its first segment to its last and changes nothing on disk.
type replay struct {
	disk       port.Disk
	id         *Identity            // nil accepts any identity
	visit      func(r Record) error // optional
	watermark  *Watermark           // optional
	legacySize int64                // minimum size of a segment whose header has none; 0 if unknown
	readBytes  int64                // see Options.ReadBytes; 0 means the default
	scanBytes  int64                // see Options.ScanBytes; 0 means the default
	// emit, if not nil, receives the committed entries in order. They are then not kept.
	emit    func(*raftpb.Entry) error
	salvage bool // see reader.salvage
	// concurrent is set beside a running writer, whose last batch changes between two reads.
	concurrent bool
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
	// completedCommit, if not nil, must be written at completedAt. See completeCommit.
	completedCommit []byte
	completedAt     int64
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
func (re *replay) run() (err error) {
	var stopOffset int64 // where reading of the previous segment stopped
	for i := range re.segments {
		s := &re.segments[i]
		re.current = i
		r, err := re.open(s)
		if err != nil {
			return err
		}
		if i == len(re.segments)-1 {
			re.uncacheTail(r)
		}
		off, err := re.readHeader(r, i, stopOffset)
		if err == nil {
			stopOffset, err = re.replayRecords(r, s, off)
		}
		if err == nil && i == len(re.segments)-1 {
			re.file = r.file
			if err = re.checkTail(r, stopOffset); err == nil && re.emit == nil && re.skipThrough != math.MaxUint64 {
				err = re.checkFirstEntry()
			}
			if err == nil {
				err = re.checkWatermark(r, stopOffset)
			}
		}
		if err != nil || r.file != re.file {
			re.file = nil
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
func (re *replay) uncacheTail(r *reader) {
	var from int64
	if re.watermark != nil && re.watermark.Seq == r.seq {
		from = re.watermark.Offset &^ (pageBytesMax - 1)
	}
	r.file.Uncache(from, r.size-from)
}

// pageBytesMax is the largest page size of a page cache, which evicts only whole pages.
const pageBytesMax = 2 << 20

func (re *replay) open(s *segment) (*reader, error) {
	r, err := openSegment(re.disk, s.seq)
	if err != nil {
		return nil, err
	}
	s.size = r.size
	r.readBytes = re.readBytes
	r.salvage = re.salvage
	return r, nil
}

// readHeader reads segment i's header, and checks that it continues the previous segment, which was
// read up to stopOffset.
func (re *replay) readHeader(r *reader, i int, stopOffset int64) (next int64, err error) {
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
	if re.id != nil && h.id != *re.id {
		return 0, fmt.Errorf("%w: %s belongs to cluster %x member %x, not cluster %x member %x", ErrIdentity, r.name,
			h.id.Cluster, h.id.Member, re.id.Cluster, re.id.Member)
	}
	if i == 0 {
		re.state = h.state
		re.incarnation = h.incarnation
		re.batch = rec.batch
		re.firstBatch = rec.batch
	} else {
		if rec.chain != re.syncedCRC || rec.batch != re.batch {
			// The header refers to missing batches: the previous segment ends too early.
			if re.readErr != nil {
				return 0, re.readErr
			}
			return 0, &CorruptError{File: re.segments[i-1].name(), Offset: stopOffset,
				Reason: endsEarlyReason(r.name, rec.batch, re.batch)}
		}
		if !re.state.equal(&h.state) || h.incarnation < re.incarnation || h.id != re.header.id {
			return corrupt("segment header contradicts the segments before")
		}
		re.incarnation = h.incarnation
	}
	createdSize := h.size
	if createdSize == 0 {
		createdSize = re.legacySize
	}
	if r.size < createdSize {
		return 0, &CorruptError{File: r.name, Offset: r.size, Reason: fmt.Sprintf("the file ends here, but was created with %d bytes", createdSize)}
	}
	re.segments[i].prevIndex = h.state.last
	re.segments[i].prevTerm = h.state.lastTerm
	re.header = h
	re.syncedCRC = rec.crc
	re.pending = re.pending[:0]
	next = recordBytes(len(rec.payload))
	re.headerEnd = next
	if err := re.matchWatermark(r, 0); err != nil {
		return 0, err
	}
	return next, re.visitRecord(r, &rec)
}

// matchWatermark checks the CRC against the watermark, if replay has just reached it. The header or
// complete batch that was just read starts at off.
func (re *replay) matchWatermark(r *reader, off int64) error {
	watermark := re.watermark
	if watermark == nil || r.seq != watermark.Seq || re.batch != watermark.Batch {
		return nil
	}
	if re.syncedCRC != watermark.CRC {
		return &CorruptError{File: r.name, Offset: off, Other: true, Reason: fmt.Sprintf("batch %d is not the "+
			"one that this member wrote: the WAL is from another member or another point in time",
			watermark.Batch)}
	}
	re.watermarkSeen = true
	return nil
}

// replayRecords replays a segment from off up to the first invalid record.
func (re *replay) replayRecords(r *reader, s *segment, off int64) (stopOffset int64, err error) {
	chain := re.syncedCRC
	for {
		rec, ok, err := r.record(off)
		if err == nil && !ok && re.current == len(re.segments)-1 {
			rec, ok, err = re.completeCommit(r, off)
		}
		re.readErr = nil
		if err != nil && re.salvage && re.current < len(re.segments)-1 {
			re.readErr, err = err, nil // it may be the unused tail; the next header decides
		}
		if err != nil || !ok {
			return off, err
		}
		if rec.chain != chain || rec.batch != re.batch+1 || rec.kind == kindHeader {
			// A crash cannot leave a valid record out of order, as old bytes are zeroed before any
			// new write.
			return 0, &CorruptError{File: r.name, Offset: off, Reason: fmt.Sprintf("record of batch %d out of order after batch %d", rec.batch, re.batch)}
		}
		if err := re.visitRecord(r, &rec); err != nil {
			return 0, err
		}
		re.pending = append(re.pending, rec)
		chain = rec.crc
		off += recordBytes(len(rec.payload))
		if rec.flags&flagLast == 0 {
			continue
		}
		for i := range re.pending {
			if violation := re.apply(s, &re.pending[i]); violation != "" {
				return 0, &CorruptError{File: r.name, Offset: re.pending[i].offset, Reason: violation}
			}
		}
		batchStart := re.pending[0].offset
		clear(re.pending)
		re.pending = re.pending[:0]
		re.batch = rec.batch
		re.syncedCRC = chain
		if err := re.matchWatermark(r, batchStart); err != nil {
			return 0, err
		}
		if err := re.emitEntries(re.state.commit); err != nil {
			return 0, err
		}
		if re.fits != nil {
			re.fitsErr = re.fits(re.entryBytes)
			if re.fitsErr != nil {
				return 0, re.fitsErr
			}
		}
	}
}

// apply applies one record of a complete batch, or returns the rule that it violates.
func (re *replay) apply(s *segment, rec *record) (violation string) {
	b := rec.payload
	switch rec.kind {
	case kindEntry:
		index, term := order.Uint64(b), order.Uint64(b[8:])
		if violation = re.state.addEntry(index, term); violation != "" {
			return violation
		}
		if index <= re.skipThrough {
			re.dropEntries(0, true) // this entry replaces all later ones
			break
		}
		re.entryBytes += int64(len(b) - entryFixedBytes)
		keep := 0
		if len(re.entries) > 0 && index > re.entries[0].GetIndex() {
			keep = int(index - re.entries[0].GetIndex())
		}
		for _, e := range re.entries[keep:] {
			re.entryBytes -= int64(len(e.GetData()))
		}
		re.entries = append(re.entries[:keep], re.newEntry(index, term, raftpb.EntryType(rec.sub), b[entryFixedBytes:]))
	case kindSnapshot:
		m := &SnapshotMark{Index: order.Uint64(b), Term: order.Uint64(b[8:]), ConfState: b[snapshotFixedBytes:]}
		if violation = re.state.setSnapshot(m, rec.sub&subReset != 0); violation != "" {
			return violation
		}
		if re.emit != nil && rec.sub&subReset == 0 {
			break // the entries are emitted after the batch
		}
		re.dropEntries(m.Index, rec.sub&subReset != 0)
	case kindHardState:
		return re.state.setHardState(order.Uint64(b), order.Uint64(b[8:]), order.Uint64(b[16:]))
	case kindStart:
		n := order.Uint64(b)
		if n <= re.incarnation {
			return fmt.Sprintf("incarnation %d after %d", n, re.incarnation)
		}
		re.incarnation = n
	}
	return ""
}

// dropEntries drops the entries up to index, or all.
func (re *replay) dropEntries(index uint64, all bool) {
	n := 0
	for n < len(re.entries) && (all || re.entries[n].GetIndex() <= index) {
		n++
	}
	for _, e := range re.entries[:n] {
		re.entryBytes -= int64(len(e.GetData()))
	}
	kept := copy(re.entries, re.entries[n:])
	clear(re.entries[kept:]) // release the read buffers of these entries
	re.entries = re.entries[:kept]
}

// An entry above maxSlabEntryBytes ends its slab. One entry in use keeps the data of its whole slab
// in memory, which no memory estimate counts.
var maxSlabEntryBytes = mark.NewThreshold("wal.maxSlabEntryBytes", 16, 64<<10)

func (re *replay) newEntry(index, term uint64, kind raftpb.EntryType, data []byte) *raftpb.Entry {
	if len(re.slab) == 0 {
		re.slab = make([]entrySlot, 64)
	}
	s := &re.slab[0]
	re.slab = re.slab[1:]
	if len(data) > maxSlabEntryBytes.Get() {
		re.slab = nil
	}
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
func (re *replay) checkTail(r *reader, stopOffset int64) error {
	end, chain := stopOffset, re.syncedCRC
	for i := range re.pending {
		if re.pending[i].kind != kindSettled {
			end = re.pending[i].offset
			break
		}
		markEndsWithSettled.Hit()
		chain = re.pending[i].crc // a settled record counts even if its batch was never written
	}
	t, err := r.scanTail(stopOffset, re.batch+1, cmp.Or(re.scanBytes, scanBytesDefault))
	if err != nil {
		return err
	}
	if t.hasLaterBatch {
		markLaterBatch.Hit()
		return &CorruptError{File: r.name, Offset: stopOffset, Reason: fmt.Sprintf("no intact record of batch %d, though a later batch follows", re.batch+1)}
	}
	if maxBytes := re.maxTornBytes(end); t.dirtyEnd-end > maxBytes {
		return &CorruptError{File: r.name, Offset: stopOffset, Reason: fmt.Sprintf("no intact record, and %d bytes that are not zero, more than one write can leave (%d)",
			t.dirtyEnd-end, maxBytes)}
	}
	torn, err := r.isTorn(end, stopOffset, re.batch+1, t)
	if err != nil {
		return err
	}
	if !torn && !re.concurrent {
		markDamagedLastBatch.Hit()
		return &CorruptError{File: r.name, Offset: stopOffset, Reason: fmt.Sprintf(
			"a record of batch %d is damaged, though it was written completely", re.batch+1)}
	}
	re.end = end
	re.chain = chain
	re.dirtyEnd = t.dirtyEnd
	return nil
}

// maxTornBytes returns the most bytes that an unfinished write can leave after end in the last
// segment: one batch, and the settled record before it.
func (re *replay) maxTornBytes(end int64) int64 {
	h := &re.header
	if h.size == 0 {
		return math.MaxInt64 // a segment of detcd 0.1.0
	}
	maxBytes := h.size / largeBatchDivisor
	if end == re.headerEnd {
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
func (re *replay) checkWatermark(r *reader, stopOffset int64) error {
	watermark := re.watermark
	if watermark == nil || re.watermarkSeen || watermark.Seq == 0 || len(re.segments) == 0 {
		return nil
	}
	if re.segments[0].seq > watermark.Seq && re.firstBatch >= watermark.Batch {
		markWatermarkReleased.Hit()
		return nil // the watermark's segment has since been released
	}
	markBelowWatermark.Hit()
	watermarkSegment := fileName(watermark.Seq, re.segments[re.current].newName)
	if r.seq < watermark.Seq {
		return &CorruptError{File: watermarkSegment, Short: true, Reason: fmt.Sprintf("segment is missing: "+
			"this member's WAL reached batch %d at offset %d of that segment (entry %d), but "+
			"ends with batch %d in %s",
			watermark.Batch, watermark.Offset, watermark.Last, re.batch, r.name)}
	}
	return &CorruptError{File: r.name, Offset: stopOffset, Short: true, Reason: fmt.Sprintf("the WAL ends here, "+
		"with batch %d (entry %d), but this member wrote and synced it up to batch %d at offset "+
		"%d of %s (entry %d): it was truncated or damaged, or is an old copy, or a copy made "+
		"while the member was running",
		re.batch, re.state.last, watermark.Batch, watermark.Offset, watermarkSegment, watermark.Last)}
}

// checkFirstEntry checks that no entries are missing between the snapshot and the first entry.
func (re *replay) checkFirstEntry() error {
	firstIndex := re.state.last + 1
	if len(re.entries) > 0 {
		firstIndex = re.entries[0].GetIndex()
	}
	if firstIndex > re.state.snapshot.Index+1 {
		return &CorruptError{File: re.segments[0].name(), Reason: fmt.Sprintf("the WAL begins at entry %d, but its snapshot ends at %d", firstIndex, re.state.snapshot.Index)}
	}
	return nil
}

func (re *replay) visitRecord(r *reader, rec *record) error {
	if re.visit == nil {
		return nil
	}
	return re.visit(describe(r.name, rec))
}
