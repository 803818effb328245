package wal

import (
	"errors"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/sim/world"
)

const oldEntries = 20

// withOldNames returns an open WAL of several segments.
func withOldNames(t *testing.T) (*world.Disk, *Log) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	for _, e := range entries(1, oldEntries, 1, strings.Repeat("x", 700)) {
		must(t, l.Write(Batch{Entries: []*raftpb.Entry{e}, HardState: hard(1, 0, e.GetIndex())}))
	}
	return d, l
}

func expectNewNames(t *testing.T, d *world.Disk) {
	t.Helper()
	names, err := d.List()
	if err != nil || len(names) < 4 || strings.Contains(strings.Join(names, " "), legacySuffix) {
		t.Fatalf("files %v, error %v", names, err)
	}
}

func TestRename_SurvivesACrashAtEveryStep(t *testing.T) {
	for step, crashed := 1, true; crashed; step++ {
		d, l := withOldNames(t)
		_, want := mustOpen(t, d.Clone(), Options{SegmentBytes: 4096})
		watermark := l.Watermark()
		crashed = d.CrashAt(step, 0, func() { must(t, l.Rename()) })
		for seed := range uint64(20) {
			left := d.AfterPowerLoss(seed)
			if !crashed {
				expectNewNames(t, left)
			}
			l, got := mustOpen(t, left, Options{SegmentBytes: 4096, Watermark: &watermark, NewNames: true})
			if show(got) != show(want) {
				t.Fatalf("step %d, seed %d: recovered %.200s", step, seed, show(got))
			}
			must(t, l.Rotate())
			expectNewNames(t, left.AfterPowerLoss(seed))
		}
	}
}

func TestRename_DoesNotDisturbAReader(t *testing.T) {
	d, l := withOldNames(t)
	read := 0
	must(t, Replay(d, 0, func(*raftpb.Entry) error {
		read++
		return l.Rename()
	}))
	if read != oldEntries {
		t.Errorf("read %d entries", read)
	}
	if _, _, gone := l.NextSegment(segmentName(1)); gone {
		t.Error("damage that was found under the old name counts as removed")
	}
}

func TestOpen_RefusesASegmentWithBothNames(t *testing.T) {
	d, _ := withOldNames(t)
	d.Put(fileName(2, true), d.Content(segmentName(2)))
	before := d.Digest()
	_, _, err := Open(d, testID, Options{NewNames: true})
	if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "two copies") {
		t.Errorf("error %v", err)
	}
	if d.Digest() != before {
		t.Error("the disk was changed")
	}
}
