package wal

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/detcd/detcd/sim/world"
)

// lastBatch is a WAL after a power loss: nothing shows that its last batch was synced.
type lastBatch struct {
	disk          *world.Disk
	start, end    int64
	without, with string // the recovered state
}

var tornOptions = Options{SegmentBytes: 32 << 10}

// eachLastBatch runs test on batches that have zeroes of their own, at several alignments.
func eachLastBatch(t *testing.T, test func(t *testing.T, b lastBatch)) {
	zeroes := string(make([]byte, 1100))
	for name, batch := range map[string]Batch{
		"text":              {Entries: entries(256, 2, 1, "text"), HardState: hard(1, 7, 257)},
		"a one-bit commit":  {Entries: entries(256, 1, 1, "text"), HardState: hard(1, 7, 256)},
		"no new hard state": {Entries: entries(256, 1, 1, "ends with zeroes\x00\x00\x00")},
		"zero sectors":      {Entries: entries(256, 1, 1, zeroes)},
		"a snapshot": {
			Snapshot: &SnapshotMark{Index: 1 << 24, Term: 2}, HardState: hard(2, 0, 1<<24)},
	} {
		t.Run(name, func(t *testing.T) {
			// The batch starts or ends this many bytes after the start of a sector.
			for _, at := range []int64{8, 504, 0, 16, 24, 496} {
				test(t, writeLastBatch(t, batch, at))
				test(t, writeLastBatch(t, batch, at-batchBytes([]Batch{batch}, true)))
			}
		})
	}
}

// writeLastBatch writes a batch whose offset is congruent to at, modulo the sector size.
func writeLastBatch(t *testing.T, batch Batch, at int64) (b lastBatch) {
	b.disk = world.NewDisk()
	l, _ := mustOpen(t, b.disk, tornOptions)
	must(t, l.Write(Batch{Snapshot: &SnapshotMark{Index: 254, Term: 1}, HardState: hard(1, 7, 254)}))
	filler := (at - l.offset - batchBytes([]Batch{{Entries: entries(255, 1, 1, "")}}, true)) &
		(sectorBytes - 1)
	must(t, l.Write(Batch{Entries: entries(255, 1, 1, strings.Repeat("f", int(filler)))}))
	_, r := mustOpen(t, b.disk.Clone(), tornOptions)
	b.without = show(r)
	b.start = l.offset
	must(t, l.Write(batch))
	_, r = mustOpen(t, b.disk.Clone(), tornOptions)
	b.with = show(r)
	b.end = l.offset
	return b
}

// changed returns a copy of the disk, after change has edited its segment.
func (b lastBatch) changed(change func(segment []byte)) *world.Disk {
	segment := bytes.Clone(b.disk.Content(segmentName(1)))
	change(segment)
	d := world.NewDisk()
	d.Put(segmentName(1), segment)
	return d
}

// requireStart requires that the WAL opens twice with the same state, which has all or none of the
// batch.
func (b lastBatch) requireStart(t *testing.T, d *world.Disk, what string) {
	t.Helper()
	_, first, err := Open(d, testID, tornOptions)
	if err != nil || show(first) != b.with && show(first) != b.without {
		t.Fatalf("batch at %d, %s: recovered %+v: %v", b.start, what, first, err)
	}
	_, second, err := Open(d, testID, tornOptions)
	if err != nil || show(second) != show(first) || second.CutBytes != 0 {
		t.Fatalf("batch at %d, %s: recovered %+v the second time: %v", b.start, what, second, err)
	}
}

func TestOpen_NoFlippedBitLosesTheLastBatch(t *testing.T) {
	eachLastBatch(t, func(t *testing.T, b lastBatch) {
		for bit := 8 * b.start; bit < 8*b.end; bit++ {
			if bit > 8*(b.start+48) && bit < 8*(b.end-64) && bit%97 != 0 {
				continue // a sample of a long value suffices
			}
			d := b.changed(func(segment []byte) { segment[bit/8] ^= 1 << (bit % 8) })
			_, r, err := Open(d, testID, tornOptions)
			refused := errors.Is(err, ErrCorrupt) && d.Ops == 0
			completed := err == nil && bit/8 >= b.end-commitBytes && show(r) == b.with
			if !refused && !completed {
				t.Fatalf("bit %d of the batch at %d: recovered %+v: %v",
					bit-8*b.start, b.start, r, err)
			}
		}
	})
}

func TestOpen_RefusesASectorOfAnyFillPattern(t *testing.T) {
	batch := Batch{Entries: entries(256, 2, 1, "text"), HardState: hard(1, 7, 257)}
	b := writeLastBatch(t, batch, 0)
	for fill := byte(1); fill != 0; fill++ {
		d := b.changed(func(s []byte) { copy(s[b.start:], bytes.Repeat([]byte{fill}, sectorBytes)) })
		if _, _, err := Open(d, testID, tornOptions); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a sector of %#x gives the error %v", fill, err)
		}
	}
}

func TestOpen_RefusesAGarbledLastBatch(t *testing.T) {
	eachLastBatch(t, func(t *testing.T, b lastBatch) {
		d := b.changed(func(segment []byte) {
			copy(segment[b.start:b.end], bytes.Repeat([]byte("garbage"), 200))
		})
		if _, _, err := Open(d, testID, tornOptions); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("batch at %d: %v", b.start, err)
		}
	})
}

func TestOpen_AcceptsAnyInterruptedWrite(t *testing.T) {
	eachLastBatch(t, func(t *testing.T, b lastBatch) {
		for cut := b.start; cut <= b.end; cut++ {
			if cut > b.start+48 && cut < b.end-64 && cut%97 != 0 {
				continue
			}
			// Each bit of lost is a sector that a power loss has undone as well.
			for lost := range 1 << (cut/sectorBytes - b.start/sectorBytes + 1) {
				d := b.changed(func(segment []byte) {
					clear(segment[cut:])
					for i, from := 0, b.start; from < cut; i, from = i+1, sectorEnd(from) {
						if lost&(1<<i) != 0 {
							clear(segment[from:sectorEnd(from)])
						}
					}
				})
				b.requireStart(t, d, fmt.Sprintf("cut at %d, sectors %b lost", cut, lost))
			}
		}
	})
}

func TestOpen_AcceptsAnInterruptedDiscard(t *testing.T) {
	eachLastBatch(t, func(t *testing.T, b lastBatch) {
		for seed := range uint64(64) {
			d := b.changed(func(segment []byte) { clear(segment[b.end-12:]) })
			d.CrashAt(1+int(seed%8), seed, func() { mustOpen(t, d, tornOptions) })
			b.requireStart(t, d.Clone(), fmt.Sprint("kill ", seed))
			b.requireStart(t, d.AfterPowerLoss(seed), fmt.Sprint("power loss ", seed))
		}
	})
}
