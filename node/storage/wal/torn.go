package wal

import (
	"bytes"
	"cmp"
	"fmt"
	"math"

	"github.com/detcd/detcd/internal/mark"
)

// This file tells an interrupted write from damage to the last batch, and discards the former. The
// bytes after the WAL are zero, so an interrupted write leaves zeroes in place of what it lacks:
// from any byte on if the process was killed or the write failed, and in any sectors after a power
// loss. See "Torn or corrupt" in doc.go.

const (
	// sectorBytes is the largest unit that every disk writes atomically.
	sectorBytes = 512
	// commitBytes is the size of the commit index, the last field of a batch.
	commitBytes = 8
	// kindDiscarded replaces the kind of a torn batch's first record while the batch is zeroed.
	// No single bit flip turns a real kind into it, and it is no fill pattern, such as the 0xff of
	// erased flash.
	kindDiscarded = 0xd7
)

var (
	markDamagedLastBatch = mark.Rare("startup finds damage in the last WAL batch")
	markCommitCompleted  = mark.Rare("the last WAL batch lacks only the end of its commit index")
)

// isTorn reports whether an interrupted write explains the invalid record at off. Its batch starts
// at batchStart, and has the given number.
func (r *reader) isTorn(batchStart, off int64, batch uint64, t tail) (bool, error) {
	if t.dirtyEnd <= off+frameBytes {
		return true, nil // no record with a payload was completed here
	}
	b, err := r.bytes(off, frameBytes)
	if err != nil {
		return false, err
	}
	f, plausible := parseFrame(b, r.size-off)
	if f.kind == kindDiscarded && off == batchStart && (f.batch == batch || f.batch == 0) {
		return true, nil // garbage has that kind too often, but not with that number
	}
	if t.last != nil {
		// The write reached its end, so it is torn only if it has more zero sectors than it stored.
		zero, err := r.zeroSectors(batchStart, t.last.offset)
		return zero > int(t.last.sub), err
	}
	end := off + frameBytes
	if plausible {
		end += int64(f.length)
	}
	cutBefore := end
	if plausible && f.kind == kindHardState {
		cutBefore -= commitBytes // completeCommit has ruled out a later cut
	}
	if t.dirtyEnd < cutBefore {
		return true, nil
	}
	// Within a sector, writes only append. So zeroes that are followed by data were written.
	zero, err := r.zeroSectors(off, min(r.size, (end+sectorBytes-1)/sectorBytes*sectorBytes))
	return zero > 0, err
}

// zeroSectors counts the sectors that end in (from, to], and are zero from offset from on.
func (r *reader) zeroSectors(from, to int64) (n int, err error) {
	for end := sectorEnd(from); end <= to; from, end = end, end+sectorBytes {
		b, err := r.bytes(from, end-from)
		if err != nil {
			return 0, err
		}
		if isZero(b) {
			n++
		}
	}
	return n, nil
}

// zeroSectors counts the sectors that the batch so far fills with zeroes. The count saturates,
// which can only make damage pass as a torn write.
func (e *encoder) zeroSectors() (n uint16) {
	b := e.buf[min(int64(len(e.buf)), sectorEnd(e.offset)-e.offset):]
	for ; len(b) >= sectorBytes && n < math.MaxUint16; b = b[sectorBytes:] {
		if isZero(b[:sectorBytes]) {
			n++
		}
	}
	return n
}

func sectorEnd(off int64) int64 { return off - off%sectorBytes + sectorBytes }

// isZero reports whether b, which is at most a sector, has only zeroes.
func isZero(b []byte) bool { return bytes.Equal(b, zeroBlock[:len(b)]) }

// completeCommit returns the hard state record at off, if it ends the WAL and lacks only the last
// bytes of its commit index. The high bytes of an index are zero, so an interrupted write and a
// cleared bit can leave the same record. Keeping the batch is correct in both cases.
func (re *replay) completeCommit(r *reader, off int64) (rec record, ok bool, err error) {
	const size = frameBytes + hardStateBytes
	if r.size-off < size {
		return rec, false, nil
	}
	b, err := r.bytes(off, min(size+frameBytes, r.size-off))
	if err != nil {
		return rec, false, err
	}
	f, plausible := parseFrame(b, r.size-off)
	if !plausible || f.kind != kindHardState || !isZero(b[size:]) {
		return rec, false, nil
	}
	written := bytes.TrimRight(b[size-commitBytes:size], "\x00")
	b = bytes.Clone(b[:size])
	commit := b[size-commitBytes:]
	lowest := re.state.commit
	for _, p := range re.pending {
		if p.kind == kindSnapshot {
			lowest = max(lowest, order.Uint64(p.payload))
		}
	}
	highest := max(lowest, re.state.last) + uint64(len(re.pending))
	for index := lowest; index <= highest; index++ {
		order.PutUint64(commit, index)
		if bytes.HasPrefix(commit, written) && r.crc.checksum(r.seq, off, b[4:]) == f.crc {
			markCommitCompleted.Hit()
			re.completedCommit = commit
			re.completedAt = off + size - commitBytes
			f.offset = off
			f.payload = b[frameBytes:]
			return f.record, true, nil
		}
	}
	return rec, false, nil
}

// repairTail writes what completeCommit has found, and zeroes a torn batch. The caller syncs.
//
// A partly zeroed record would look damaged at the next start. So the batch is first marked by a
// write of one byte, which is atomic, and its first frame is zeroed last.
func (l *Log) repairTail(re *replay) error {
	if re.completedCommit != nil {
		if _, err := l.file.WriteAt(re.completedCommit, re.completedAt); err != nil {
			return fmt.Errorf("wal: complete the last batch of %s: %w", l.name(), err)
		}
	}
	frameEnd := min(re.dirtyEnd, re.end+frameBytes)
	var err error
	if re.dirtyEnd > frameEnd {
		_, err = l.file.WriteAt([]byte{kindDiscarded}, re.end+kindOffset)
		if err == nil {
			err = l.file.Sync()
		}
		if err == nil {
			err = l.zero(frameEnd, re.dirtyEnd, cmp.Or(re.scanBytes, scanBytesDefault))
		}
		if err == nil {
			err = l.file.Sync()
		}
	}
	if err == nil {
		err = l.zero(re.end, frameEnd, frameBytes)
	}
	if err != nil {
		return fmt.Errorf("wal: cut the torn tail of %s: %w", l.name(), err)
	}
	return nil
}

// zero overwrites [from, to) of the last segment with zeroes, in writes of at most step bytes.
func (l *Log) zero(from, to, step int64) error {
	zeroes := make([]byte, min(step, to-from))
	for ; from < to; from += step {
		if _, err := l.file.WriteAt(zeroes[:min(step, to-from)], from); err != nil {
			return err
		}
	}
	return nil
}
