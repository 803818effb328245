package wal

import (
	"errors"
	"slices"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// damages examines a log.
func damages(t *testing.T, d port.Disk) (sum *Summary, records []Record, all []*CorruptError, history []bool) {
	t.Helper()
	sum, err := Examine(d, Examination{
		Visit:   func(r Record) error { records = append(records, r); return nil },
		Damaged: func(c *CorruptError, old bool) { all, history = append(all, c), append(history, old) },
	})
	must(t, err)
	return sum, records, all, history
}

func TestExamine_FindsEveryFlippedByteAlsoWhereNoStartLooks(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	d, rs := written(t)
	sum, records, all, _ := damages(t, d)
	if len(all) > 0 || sum == nil || len(sum.History) == 0 {
		t.Fatalf("of a log that is whole: %v, %+v", all, sum)
	}
	last := rs[len(rs)-1]
	if want := (Position{last.File, last.Offset + last.Bytes}); sum.Stop != want {
		t.Errorf("it ends at %v, want %v", sum.Stop, want)
	}
	if len(records) != len(rs) {
		t.Errorf("%d records were seen, and Dump sees %d", len(records), len(rs))
	}
	unneeded := unneeded(t, d)
	for i, r := range rs[:len(rs)-1] {
		if r.Kind == "settled" && rs[i+1].File != r.File {
			continue // the last of its segment: never synced, nor needed
		}
		for off := r.Offset; off < r.Offset+r.Bytes; off += 5 {
			bad := d.Clone()
			bad.Content(r.File)[off] ^= 1 << (off % 8)
			sum, seen, all, history := damages(t, bad)
			if len(all) != 1 || all[0].File != r.File || all[0].Offset != r.Offset {
				t.Fatalf("%s byte %d of the %s at %d: %v", r.File, off, r.Kind, r.Offset, all)
			}
			if old := slices.Contains(unneeded, r.File); history[0] != old || (sum != nil) != old {
				t.Fatalf("%s byte %d: history %v, summary %v", r.File, off, history, sum)
			}
			if n := len(seen); n == 0 || seen[n-1].File != last.File && r.File != last.File {
				t.Fatalf("%s byte %d: what comes after that segment was not looked at", r.File, off)
			}
			if bad.Ops != 0 {
				t.Fatal("the disk was changed")
			}
		}
	}
}

func TestExamine_AHeaderThatContradictsTheSegmentBefore(t *testing.T) {
	d, rs := written(t)
	other := world.NewDisk()
	l, _, err := Open(other, Identity{Cluster: 1, Member: 2}, Options{SegmentBytes: 4096})
	must(t, err)
	must(t, l.Close())
	first := rs[0].File
	d.Put(first, other.Content(segmentName(1)))
	if _, _, all, _ := damages(t, d); len(all) != 1 || all[0].File != first {
		t.Errorf("the first segment is another log's: %v", all)
	}
}

func TestExamine_WithoutALog(t *testing.T) {
	if _, err := Examine(world.NewDisk(), Examination{}); !errors.Is(err, port.ErrNotExist) {
		t.Errorf("error %v", err)
	}
}
