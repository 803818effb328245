package space

import (
	"math"
	"slices"
	"testing"
)

const mb = 1 << 20

// sizes has a next snapshot of 100 to 120 MiB, a WAL reserve of 16 MiB, and a target of 253 MiB.
var sizes = Sizes{
	Snapshot:    100 * mb,
	Replay:      20 * mb,
	Stored:      500 * mb,
	Segment:     64 * mb,
	FullSegment: 64 * mb,
}

func oneDisk(free int64) Free { return Free{Data: free, WAL: free} }

func TestMargins(t *testing.T) {
	compacted := sizes
	compacted.Stored = 30 * mb
	grown := sizes
	grown.Replay = 90 * mb
	for _, c := range []struct {
		name      string
		got, want int64
	}{
		{"space for a segment", FreeForSegment(64 * mb), 96 * mb},
		{"smallest segment", MinSegment(64 * mb), mb},
		{"shrunk segment", ShrunkSegment(32*mb, mb), 8 * mb},
		{"shrunk segment at the minimum", ShrunkSegment(2*mb, mb), mb},
		{"interval with full segments", SnapshotInterval(200*mb, 64*mb, 64*mb), 200 * mb},
		{"interval with shrunk segments", SnapshotInterval(200*mb, 8*mb, 64*mb), 16 * mb},
		{"a short interval stays", SnapshotInterval(mb, 8*mb, 64*mb), mb},
		{"smallest snapshot", sizes.MinSnapshot(), 100 * mb},
		{"largest snapshot", sizes.MaxSnapshot(), 120 * mb},
		{"smallest snapshot after a compaction", compacted.MinSnapshot(), 30 * mb},
		{"largest snapshot after a compaction", compacted.MaxSnapshot(), 30 * mb},
		{"target", sizes.Target(), 253 * mb},
		{"target for a grown state", grown.Target(), 318 * mb},
		{"no target between snapshots", sizes.TargetBetweenSnapshots(0, false), 0},
		{"target when low", sizes.TargetBetweenSnapshots(0, true), 253 * mb},
		{"target after an ingest", sizes.TargetBetweenSnapshots(7*mb, false), 260 * mb},
		{"ingest retry", IngestRetry(5 * mb), 10 * mb},
		{"ingest retry on a full disk", IngestRetry(0), 2},
		{"ingest retry on an unknown disk", IngestRetry(Unknown), 2},
		{"ingest retry on an unbounded disk", IngestRetry(math.MaxInt64), math.MaxInt64/2 - 1},
		{"alarm reserve", Disks{DataFree: 100 * mb, Snapshot: 20 * mb, Log: 200 * mb}.Reserve(),
			10 * mb},
		{"largest alarm reserve", Disks{DataFree: Bounded(Unknown), Log: mb}.Reserve(), 64 * mb},
		{"bounded", Bounded(mb), mb},
		{"bounded maximum", Bounded(math.MaxInt64), Bounded(Unknown)},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, c.got, c.want)
		}
	}
}

func TestCanBeginSnapshot(t *testing.T) {
	for _, c := range []struct {
		free int64
		want bool
	}{{0, false}, {50*mb - 1, false}, {50 * mb, true}, {Unknown, true}} {
		if got := sizes.CanBeginSnapshot(c.free); got != c.want {
			t.Errorf("%d bytes free: got %v", c.free, got)
		}
	}
}

func TestGuard(t *testing.T) {
	for _, c := range []struct {
		name       string
		begin, now Free
		allows     bool
		interval   int64
	}{
		{"the reserve is left", oneDisk(200 * mb), oneDisk(16 * mb), true, 4 * mb},
		{"the reserve is touched", oneDisk(200 * mb), oneDisk(16*mb - 1), false, 4 * mb},
		{"half of a small space is left", oneDisk(6 * mb), oneDisk(3 * mb), true, 3 * mb},
		{"less than half is left", oneDisk(6 * mb), oneDisk(3*mb - 1), false, 3 * mb},
		{"a full data disk", Free{200 * mb, 900 * mb}, Free{0, 900 * mb}, true, 4 * mb},
		{"a full WAL disk", Free{900 * mb, 70 * mb}, Free{800 * mb, 0}, true, 4 * mb},
		{"two full disks", Free{900 * mb, 70 * mb}, Free{mb, 6 * mb}, false, 4 * mb},
		{"one disk that is deleting a segment", Free{200 * mb, 264 * mb}, oneDisk(15 * mb),
			false, 4 * mb},
		{"unknown from the start", oneDisk(Unknown), oneDisk(Unknown), true, 4 * mb},
		{"unknown later", oneDisk(200 * mb), oneDisk(Unknown), true, 4 * mb},
	} {
		g := NewGuard(sizes, c.begin)
		if g.Allows(c.now) != c.allows || g.Interval() != c.interval {
			t.Errorf("%s: allows %v, interval %d", c.name, g.Allows(c.now), g.Interval())
		}
	}
}

func TestPlanCopies(t *testing.T) {
	pinned := Candidate{Number: 1, CopyBytes: 10 * mb, InSnapshot: true}
	loose := Candidate{Number: 2, CopyBytes: 5 * mb}
	of := func(files ...Candidate) Cleaning {
		return Cleaning{Candidates: files, BatchBytes: 100 * mb}
	}
	frees := of(pinned)
	frees.SnapshotFrees = true
	smallBatch := of(pinned, loose)
	smallBatch.BatchBytes = mb
	for _, c := range []struct {
		name     string
		cleaning Cleaning
		free     Free
		files    []uint32
		snapshot bool
	}{
		{"all fits", of(pinned, loose), oneDisk(151 * mb), []uint32{1, 2}, false},
		{"unknown space", frees, oneDisk(Unknown), []uint32{1}, false},
		{"the batch is full", smallBatch, oneDisk(900 * mb), []uint32{1}, false},
		{"the whole batch leaves the margin", of(pinned, loose), oneDisk(150 * mb),
			[]uint32{1}, false},
		{"an unreferenced file needs no margin", of(pinned, loose), oneDisk(5 * mb),
			[]uint32{2}, false},
		{"no space for any copy", of(pinned, loose), oneDisk(4 * mb), nil, false},
		{"only a small snapshot would fit", of(pinned), oneDisk(145 * mb), nil, true},
		{"no snapshot would fit", of(pinned), oneDisk(125 * mb), nil, false},
		{"a WAL on another disk", of(pinned), Free{130 * mb, 900 * mb}, []uint32{1}, false},
		{"a WAL on another, full disk", of(pinned), Free{130 * mb, 0}, []uint32{1}, false},
		{"a snapshot frees files first", frees, oneDisk(262 * mb), nil, true},
		{"ample space for both", frees, oneDisk(263 * mb), []uint32{1}, false},
	} {
		files, snapshot := PlanCopies(c.cleaning, sizes, c.free)
		if !slices.Equal(files, c.files) || snapshot != c.snapshot {
			t.Errorf("%s: files %v, snapshot %v", c.name, files, snapshot)
		}
	}
}

func TestShortage(t *testing.T) {
	const reserve = 4 * mb
	for _, c := range []struct {
		name   string
		disks  Disks
		wasLow bool
		want   Shortage
	}{
		{"enough", Disks{DataFree: 160 * mb}, false, Shortage{}},
		{"too little", Disks{DataFree: 159 * mb}, false,
			Shortage{ForSnapshotAndWAL, 160 * mb, 159 * mb}},
		{"too little to clear the alarm", Disks{DataFree: 169 * mb}, true,
			Shortage{ForSnapshotAndWAL, 160 * mb, 169 * mb}},
		{"enough to clear the alarm", Disks{DataFree: 170 * mb}, true, Shortage{}},
		{"old snapshots count", Disks{DataFree: 60 * mb, Older: 100 * mb}, false, Shortage{}},
		{"old segments count", Disks{DataFree: 60 * mb, Log: 248 * mb}, false, Shortage{}},
		{"needed segments do not", Disks{DataFree: 60 * mb, Log: 148 * mb}, false,
			Shortage{ForSnapshotAndWAL, 160 * mb, 60 * mb}},
		{"two disks", Disks{SeparateWAL: true, DataFree: 124 * mb, LogFree: 36 * mb}, false,
			Shortage{}},
		{"old segments on another disk",
			Disks{SeparateWAL: true, DataFree: 123 * mb, Log: 900 * mb},
			false, Shortage{ForSnapshot, 124 * mb, 123 * mb}},
		{"a full WAL disk", Disks{SeparateWAL: true, DataFree: 900 * mb, LogFree: 35 * mb}, false,
			Shortage{ForWAL, 36 * mb, 35 * mb}},
	} {
		c.disks.Segment = sizes.Segment
		got, low := c.disks.Shortage(sizes, reserve, c.wasLow)
		if got != c.want || low != (c.want != Shortage{}) {
			t.Errorf("%s: %+v, low %v", c.name, got, low)
		}
	}
}
