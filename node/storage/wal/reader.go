package wal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

const (
	readBytesDefault = 1 << 20  // for Options.ReadBytes
	scanBytesDefault = 64 << 10 // for Options.ScanBytes

	firstChunkBytes = 4 << 10
)

// reader reads the records of one segment. Entries alias its chunks, so it reuses them only if
// reuseChunk is set.
type reader struct {
	file      port.File
	name      string
	seq       uint64
	size      int64
	readBytes int64 // see Options.ReadBytes; 0 means the default
	// expected is how many bytes the caller will probably read, or 0 if it cannot tell.
	expected int64
	chunk    []byte
	start    int64 // offset of chunk[0]
	crc      crcScratch
	// reuseChunk reads the next chunk into the previous buffer, if that is large enough.
	reuseChunk bool
	// salvage recovers the bytes before an unreadable sector.
	salvage bool
}

// bytes returns the n bytes at off, which must be inside the segment.
func (r *reader) bytes(off, n int64) ([]byte, error) {
	if off < r.start || off+n > r.start+int64(len(r.chunk)) {
		// Chunks start no larger than expected, as a preallocated segment may be almost empty.
		preferred := max(firstChunkBytes, r.expected, 4*int64(len(r.chunk)))
		preferred = min(preferred, cmp.Or(r.readBytes, readBytesDefault))
		size := min(max(n, preferred), r.size-off)
		var b []byte
		if r.reuseChunk {
			b = mark.Recycle(r.chunk)
		}
		if int64(cap(b)) < size {
			b = make([]byte, size)
		}
		b = b[:size]
		err := r.readFull(b, off)
		if err != nil && r.salvage {
			b = b[:n]
			err = r.readFull(b, off)
		}
		if err != nil {
			r.chunk = r.chunk[:0]
			return nil, err
		}
		r.chunk = b
		r.start = off
	}
	b := r.chunk[off-r.start:]
	return b[:n:n], nil
}

func (r *reader) readFull(b []byte, off int64) error {
	n, err := r.file.ReadAt(b, off)
	if n == len(b) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("wal: read %s at offset %d: %w", r.name, off, err)
}

// record reads the record at off. ok is false if there is no valid record.
func (r *reader) record(off int64) (rec record, ok bool, err error) {
	if r.size-off < frameBytes {
		return rec, false, nil
	}
	b, err := r.bytes(off, frameBytes)
	if err != nil {
		return rec, false, err
	}
	f, plausible := parseFrame(b, r.size-off)
	if !plausible {
		return rec, false, nil
	}
	if b, err = r.bytes(off, recordBytes(int(f.length))); err != nil {
		return rec, false, err
	}
	if r.crc.checksum(r.seq, off, b[4:]) != f.crc {
		return rec, false, nil
	}
	f.offset = off
	f.payload = b[frameBytes : frameBytes+f.length : frameBytes+f.length]
	return f.record, true, nil
}

// zeroBlock is the run of zeroes that scanTail skips at once, except for the last zeroBlockSlack
// bytes: a record may start with zeroes.
var zeroBlock [1 << 10]byte

const zeroBlockSlack = 16

// tail describes the rest of a segment, from an offset at which no record could be read.
type tail struct {
	// dirtyEnd is the offset after the last nonzero byte, or the tail's start if there is none.
	dirtyEnd int64
	// last is the hard state that ends the unfinished batch, if that record is valid.
	last *frame
	// hasLaterBatch reports a valid record of a later batch.
	hasLaterBatch bool
}

// scanTail scans from off to the end of the segment, in reads of scanBytes. batch is the number of
// the unfinished batch.
func (r *reader) scanTail(off int64, batch uint64, scanBytes int64) (t tail, err error) {
	t.dirtyEnd = off
	buf := make([]byte, max(0, min(scanBytes+frameBytes, r.size-off)))
	for blockStart := off; blockStart < r.size; blockStart += scanBytes {
		b := buf[:min(int64(len(buf)), r.size-blockStart)]
		if err := r.readFull(b, blockStart); err != nil {
			return t, err
		}
		for i := 0; i < len(b) && int64(i) < scanBytes; i += 8 {
			if len(b)-i >= len(zeroBlock) && bytes.Equal(b[i:i+len(zeroBlock)], zeroBlock[:]) {
				// the common case: the segment's unused tail
				i += len(zeroBlock) - zeroBlockSlack - 8
				continue
			}
			word := b[i:min(i+8, len(b))]
			if len(b)-i >= frameBytes && order.Uint64(word) == 0 && b[i+12] == 0 {
				continue // no record begins here, and these bytes are zero
			}
			for j, c := range word {
				if c != 0 {
					t.dirtyEnd = blockStart + int64(i+j) + 1
				}
			}
			if t.hasLaterBatch || len(b)-i < frameBytes {
				continue
			}
			pos := blockStart + int64(i)
			f, plausible := parseFrame(b[i:], r.size-pos)
			// A batch takes at least one frame, which bounds the batch numbers in a segment.
			later := f.batch > batch && f.batch-batch <= uint64(r.size)/frameBytes
			last := f.batch == batch && f.kind == kindHardState
			if !plausible || !later && !last {
				continue
			}
			valid, err := r.verifyCRC(pos, &f)
			if err != nil {
				return t, err
			}
			t.hasLaterBatch = valid && later
			if valid && last {
				f.offset = pos
				t.last = new(f)
			}
		}
	}
	return t, nil
}

// verifyCRC checks the CRC of the record at off without keeping its bytes.
func (r *reader) verifyCRC(off int64, f *frame) (bool, error) {
	var buf [4096]byte
	crc := r.crc.checksum(r.seq, off, nil)
	for pos, end := off+4, off+recordBytes(int(f.length)); pos < end; {
		b := buf[:min(int64(len(buf)), end-pos)]
		if err := r.readFull(b, pos); err != nil {
			return false, err
		}
		crc = crc32.Update(crc, castagnoli, b)
		pos += int64(len(b))
	}
	return crc == f.crc, nil
}
