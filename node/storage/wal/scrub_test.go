package wal

import (
	"errors"
	"strings"
	"testing"

	"github.com/detcd/detcd/sim/world"
)

// scrub makes one pass, and returns what it has found.
func scrub(t testing.TB, l *Log, limit int64) (found []*CorruptError) {
	t.Helper()
	s := NewScrubber(l)
	for range 1 << 20 {
		done, err := s.Next(l.Watermark(), limit)
		if err != nil {
			var c *CorruptError
			if !errors.As(err, &c) {
				t.Fatalf("%v names no place", err)
			}
			found = append(found, c)
		}
		if done {
			return found
		}
	}
	t.Fatal("the pass has no end")
	return nil
}

// Each byte of each record that is durable counts, in whatever steps they are read.
func TestScrubber_FindsEachFlippedByte(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	longLog(t, l, 30)
	must(t, l.Settle())
	must(t, l.Write(Batch{Entries: entries(31, 1, 90, "the last one")}))
	must(t, l.Settle())
	for _, limit := range []int64{1, 700, 1 << 20} {
		if found := scrub(t, l, limit); len(found) > 0 {
			t.Fatalf("a log in order, read %d bytes at once: %v", limit, found)
		}
	}
	end, places := l.Watermark(), 0
	must(t, Dump(d, func(r Record) error {
		if seq, _, _ := parseName(r.File); seq == end.Seq && r.Offset >= end.Offset || r.Kind == "settled" {
			return nil // what a log says when it is at rest may be lost
		}
		for _, at := range []int64{r.Offset, r.Offset + 9, r.Offset + frameBytes, r.Offset + r.Bytes/2, r.Offset + r.Bytes - 1} {
			places++
			d.Content(r.File)[at] ^= 4
			found := scrub(t, l, 700)
			d.Content(r.File)[at] ^= 4
			if len(found) != 1 || found[0].File != r.File || found[0].Offset != r.Offset {
				t.Errorf("%s at %d, in the record at %d: found %v", r.File, at, r.Offset, found)
			}
		}
		return nil
	}))
	if places < 100 {
		t.Fatalf("only %d places", places)
	}
}

// A write that the disk has lost, though it said that it was done, leaves no wrong checksum behind.
func TestScrubber_FindsALostWrite(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	longLog(t, l, 10)
	var batches []Record
	must(t, Dump(d, func(r Record) error {
		if r.Kind == "entry" {
			batches = append(batches, r)
		}
		return nil
	}))
	for _, r := range batches {
		place := d.Content(r.File)[r.Offset : r.Offset+r.Bytes]
		kept := append([]byte(nil), place...)
		clear(place)
		if found := scrub(t, l, 1<<20); len(found) != 1 || found[0].File != r.File || found[0].Offset != r.Offset {
			t.Errorf("the write to %s at %d is lost: found %v", r.File, r.Offset, found)
		}
		copy(place, kept)
	}
}

// The log grows, and loses its oldest segments, while it is read.
func TestScrubber_FollowsTheWriter(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	s, passes := NewScrubber(l), 0
	for i := range uint64(300) {
		must(t, l.Write(Batch{Entries: entries(i+1, 1, 1, strings.Repeat("x", 900)), HardState: hard(1, 1, i+1)}))
		if i%20 == 19 {
			must(t, l.Write(Batch{Snapshot: &SnapshotMark{Index: i, Term: 1}}))
			must(t, l.Release(i-5))
		}
		done, err := s.Next(l.Watermark(), 1500)
		must(t, err)
		if done {
			s, passes = NewScrubber(l), passes+1
		}
	}
	if passes == 0 {
		t.Error("no pass came to its end")
	}
}

func TestRotate_LeavesNothingToTheSegmentsBefore(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	longLog(t, l, 5)
	damaged := segmentName(l.seq())
	if _, last, gone := l.NextSegment(damaged); !last || gone {
		t.Fatal("the newest segment is not the last one")
	}
	must(t, l.Rotate())
	before, last, gone := l.NextSegment(damaged)
	if before != 5 || last || gone {
		t.Fatalf("the next segment begins after entry %d (last %v, gone %v)", before, last, gone)
	}
	must(t, l.Write(Batch{Entries: entries(6, 1, 90, "six"), HardState: hard(90, 1, 6)}))
	must(t, l.Write(Batch{Snapshot: &SnapshotMark{Index: 5, Term: 1}}))
	must(t, l.Release(before))
	if _, _, gone := l.NextSegment(damaged); !gone {
		t.Fatal("the segment is still there")
	}
	must(t, l.Close())
	_, r := mustOpen(t, d, Options{})
	if len(r.Entries) != 1 || r.Entries[0].GetIndex() != 6 || r.Snapshot.Index != 5 || r.HardState.GetTerm() != 90 {
		t.Errorf("a start finds %d entries, snapshot %v, %v", len(r.Entries), r.Snapshot, r.HardState)
	}
}
