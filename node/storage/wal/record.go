package wal

import (
	"encoding/binary"
	"hash/crc32"
	"math"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
)

type kind uint8

const (
	kindHeader    kind = 1 + iota // first record of a segment, and only there
	kindEntry                     // index, term, data; sub is raft's entry type
	kindSnapshot                  // index, term, conf state; sub is 1 if it resets the log
	kindHardState                 // term, vote, commit; sub counts its batch's zero sectors
	kindStart                     // incarnation
	kindSettled                   // no payload; proves that all earlier records were synced
	kindEnd
)

const (
	frameBytes         = 24
	kindOffset         = 12 // in a frame
	entryFixedBytes    = 16
	snapshotFixedBytes = 16
	hardStateBytes     = 24
	startBytes         = 8
	flagLast           = 1
	subReset           = 1
)

// encoderReuseBytesMax is the largest buffer that an encoder keeps for a small batch.
var encoderReuseBytesMax = mark.NewThreshold("wal.encoderReuseBytesMax", 256, 4<<20)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	order      = binary.LittleEndian
)

// recordBytes returns the on-disk size of a record with an n-byte payload.
func recordBytes(n int) int64 { return frameBytes + padded(n) }

func padded(n int) int64 { return (int64(n) + 7) &^ 7 }

// batchBytes returns an upper bound on the on-disk size of the batches. hadHardState reports that
// the WAL has a hard state already.
func batchBytes(batches []Batch, hadHardState bool) (n int64) {
	hasHardState := false
	for i := range batches {
		b := &batches[i]
		if b.Snapshot != nil {
			n += recordBytes(snapshotFixedBytes + len(b.Snapshot.ConfState))
		}
		for _, e := range b.Entries {
			n += recordBytes(entryFixedBytes + len(e.Data))
		}
		if b.Incarnation != 0 {
			n += recordBytes(startBytes)
		}
		hasHardState = hasHardState || b.HardState != nil || b.Snapshot != nil
	}
	if hasHardState || hadHardState && n > 0 {
		n += recordBytes(hardStateBytes)
	}
	return n
}

// encoder encodes the records of one batch into a reused buffer.
type encoder struct {
	buf         []byte
	seq         uint64
	offset      int64 // segment offset of buf[0]
	chain       uint32
	batch       uint64
	recordStart int // offset in buf of the record being built, or -1
	scratch     crcScratch
}

// reserve sizes the buffer for the next batch. Growing it record by record would copy a large batch
// several times. A huge buffer is kept only while the batches stay large, as in a catch-up.
func (e *encoder) reserve(bytes int) {
	if cap(e.buf) < bytes || cap(e.buf) > max(encoderReuseBytesMax.Get(), 16*bytes) {
		e.buf = make([]byte, 0, bytes+bytes/4)
	}
}

func (e *encoder) reset(seq uint64, offset int64, chain uint32, batch uint64) {
	e.buf = e.buf[:0]
	e.seq = seq
	e.offset = offset
	e.chain = chain
	e.batch = batch
	e.recordStart = -1
}

// begin starts a record, whose payload is then appended to buf.
func (e *encoder) begin(k kind, sub uint16) {
	e.seal(0)
	e.recordStart = len(e.buf)
	var f [frameBytes]byte
	f[kindOffset] = byte(k)
	order.PutUint16(f[14:], sub)
	order.PutUint64(f[16:], e.batch)
	e.buf = append(e.buf, f[:]...)
}

// seal completes the record being built, if there is one.
func (e *encoder) seal(flags byte) {
	if e.recordStart < 0 {
		return
	}
	n := len(e.buf) - e.recordStart - frameBytes
	if int64(n) > math.MaxUint32 {
		panic("wal: a record of more than 4 GiB")
	}
	var zero [8]byte
	e.buf = append(e.buf, zero[:padded(n)-int64(n)]...)
	r := e.buf[e.recordStart:]
	order.PutUint32(r[4:], uint32(n))
	order.PutUint32(r[8:], e.chain)
	r[13] = flags
	e.chain = e.scratch.checksum(e.seq, e.offset+int64(e.recordStart), r[4:])
	order.PutUint32(r, e.chain)
	e.recordStart = -1
}

// finish ends the batch, and returns its bytes (valid until the next reset) and its last CRC.
func (e *encoder) finish() ([]byte, uint32) {
	e.seal(flagLast)
	return e.buf, e.chain
}

// finishRecord returns the records so far without ending the batch.
func (e *encoder) finishRecord() ([]byte, uint32) {
	e.seal(0)
	return e.buf, e.chain
}

func (e *encoder) entry(x *raftpb.Entry) {
	e.begin(kindEntry, uint16(x.GetType()))
	e.buf = order.AppendUint64(e.buf, x.GetIndex())
	e.buf = order.AppendUint64(e.buf, x.GetTerm())
	e.buf = append(e.buf, x.Data...)
}

func (e *encoder) snapshot(m *SnapshotMark, reset bool) {
	var sub uint16
	if reset {
		sub = subReset
	}
	e.begin(kindSnapshot, sub)
	e.buf = order.AppendUint64(e.buf, m.Index)
	e.buf = order.AppendUint64(e.buf, m.Term)
	e.buf = append(e.buf, m.ConfState...)
}

func (e *encoder) hardState(term, vote, commit uint64) {
	e.seal(0)
	e.begin(kindHardState, e.zeroSectors())
	e.buf = order.AppendUint64(e.buf, term)
	e.buf = order.AppendUint64(e.buf, vote)
	e.buf = order.AppendUint64(e.buf, commit)
}

func (e *encoder) start(incarnation uint64) {
	e.begin(kindStart, 0)
	e.buf = order.AppendUint64(e.buf, incarnation)
}

func crcOf(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// crcScratch is a buffer that saves checksum an allocation.
type crcScratch [16]byte

// checksum returns the CRC of a record's bytes after the CRC field. It includes the record's
// position, so the same bytes elsewhere, such as in a WAL stored as a value, are not a valid
// record.
func (s *crcScratch) checksum(seq uint64, offset int64, data []byte) uint32 {
	order.PutUint64(s[:], seq)
	order.PutUint64(s[8:], uint64(offset))
	return crc32.Update(crc32.Update(0, castagnoli, s[:]), castagnoli, data)
}

// record is a decoded record. Its payload aliases the read buffer.
type record struct {
	offset  int64
	crc     uint32
	chain   uint32
	kind    kind
	flags   byte
	sub     uint16
	batch   uint64
	payload []byte
}

// frame is a record's fixed-size header, before its CRC is verified.
type frame struct {
	record
	length uint32
}

// parseFrame parses the frame at the start of b, and reports whether it could be a record's.
// available is the number of bytes from b's start to the segment's end.
func parseFrame(b []byte, available int64) (f frame, plausible bool) {
	if len(b) < frameBytes || available < frameBytes {
		return f, false
	}
	f.crc, f.length, f.chain = order.Uint32(b), order.Uint32(b[4:]), order.Uint32(b[8:])
	f.kind, f.flags, f.sub = kind(b[12]), b[13], order.Uint16(b[14:])
	f.batch = order.Uint64(b[16:])
	if f.kind < kindHeader || f.kind >= kindEnd || f.flags&^flagLast != 0 || frameBytes+int64(f.length) > available-available%8 {
		return f, false
	}
	switch f.kind {
	case kindEntry:
		return f, f.length >= entryFixedBytes
	case kindSnapshot:
		return f, f.length >= snapshotFixedBytes
	case kindHardState:
		return f, f.length == hardStateBytes
	case kindStart:
		return f, f.length == startBytes
	case kindSettled:
		return f, f.length == 0
	}
	return f, true
}
