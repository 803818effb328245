package wal

import (
	"errors"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/sim/world"
)

const oldEntries = 20

// withOldNames returns a closed WAL of several segments, and its watermark.
func withOldNames(t *testing.T) (*world.Disk, Watermark) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	for _, e := range entries(1, oldEntries, 1, strings.Repeat("x", 700)) {
		must(t, l.Write(Batch{Entries: []*raftpb.Entry{e}, HardState: hard(1, 0, e.GetIndex())}))
	}
	watermark := l.Watermark()
	must(t, l.Close())
	for seq := uint64(1); seq <= watermark.Seq; seq++ {
		must(t, d.Rename(segmentName(seq), fileName(seq, false)))
	}
	must(t, d.SyncDir())
	return d, watermark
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
		d, watermark := withOldNames(t)
		_, want := mustOpen(t, d.Clone(), Options{SegmentBytes: 4096})
		crashed = d.CrashAt(step, 0, func() { mustOpen(t, d, Options{SegmentBytes: 4096}) })
		for seed := range uint64(20) {
			left := d.AfterPowerLoss(seed)
			if !crashed {
				expectNewNames(t, left)
			}
			l, got := mustOpen(t, left, Options{SegmentBytes: 4096, Watermark: &watermark})
			got.Incarnation = want.Incarnation // the interrupted start may have begun one
			if show(got) != show(want) {
				t.Fatalf("step %d, seed %d: recovered %.200s", step, seed, show(got))
			}
			must(t, l.Rotate())
			expectNewNames(t, left.AfterPowerLoss(seed))
		}
	}
}

func TestRename_DoesNotDisturbAReader(t *testing.T) {
	d, _ := withOldNames(t)
	read := 0
	var l *Log
	must(t, Replay(d, 0, func(*raftpb.Entry) error {
		if read++; l == nil {
			l, _ = mustOpen(t, d, Options{SegmentBytes: 4096})
		}
		return nil
	}))
	if read != oldEntries {
		t.Errorf("read %d entries", read)
	}
}

func TestOpen_RefusesASegmentWithBothNames(t *testing.T) {
	d, _ := withOldNames(t)
	d.Put(fileName(2, true), d.Content(fileName(2, false)))
	before := d.Digest()
	_, _, err := Open(d, testID, Options{})
	if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "two copies") {
		t.Errorf("error %v", err)
	}
	if d.Digest() != before {
		t.Error("the disk was changed")
	}
}
