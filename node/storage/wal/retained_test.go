package wal

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// longLog writes entries 1 to n, four to a segment, in terms that change now and then, some of them replaced before they are committed.
// It returns the terms of the entries as they are in the end.
func longLog(t testing.TB, l *Log, n uint64) func(uint64) uint64 {
	t.Helper()
	terms := map[uint64]uint64{}
	term := uint64(1)
	write := func(from, count uint64, text string) {
		for i := range count {
			terms[from+i] = term
			must(t, l.Write(Batch{Entries: entries(from+i, 1, term, text+fmt.Sprint(from+i)+strings.Repeat("x", 800))}))
		}
	}
	for at := uint64(1); at <= n; {
		write(at, 5, "good ")
		if at%3 == 0 {
			write(at+5, 4, "replaced ")
			term++
		}
		must(t, l.Write(Batch{HardState: hard(term, 1, at+4)}))
		at += 5
	}
	return func(i uint64) uint64 { return terms[i] }
}

func TestEntryReader_ReadsWhatIsValid(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	term := longLog(t, l, 60)
	r := NewEntryReader(l)
	for _, lo := range []uint64{1, 31, 8, 60, 59} { // from the start, forward, and back
		for next := lo; next <= 60; {
			es, err := r.Read(next, 60, 3000, term)
			must(t, err)
			if len(es) > 4 {
				t.Fatalf("%d entries at once", len(es))
			}
			for _, e := range es {
				if e.GetIndex() != next || e.GetTerm() != term(next) || !strings.HasPrefix(string(e.GetData()), fmt.Sprintf("good %dx", next)) {
					t.Fatalf("entry %d of term %d: %.30q", e.GetIndex(), e.GetTerm(), e.GetData())
				}
				next++
			}
		}
	}
	if es, err := r.Read(7, 9, 1<<20, term); err != nil || len(es) != 3 {
		t.Fatalf("%d entries from 7 to 9, error %v", len(es), err)
	}
}

// On a slow disk, each read takes its time. But a small job must not keep a large buffer.
func TestEntryReader_SizesItsReadsForTheJob(t *testing.T) {
	d := &readSizes{Disk: world.NewDisk()}
	l, _, err := Open(d, testID, Options{SegmentBytes: 4 << 20})
	must(t, err)
	must(t, l.Write(Batch{Entries: entries(1, 2000, 1, strings.Repeat("x", 1000))}))
	r := NewEntryReader(l)
	for _, job := range []struct {
		lo, last uint64
		most     int
	}{{1, 900, 1 << 20}, {901, 1800, 1 << 20}, {1801, 1802, 4 << 10}} {
		d.sizes = nil
		_, err := r.Read(job.lo, job.last, 4<<20, func(uint64) uint64 { return 1 })
		if err != nil || len(d.sizes) != 1 || d.sizes[0] > job.most {
			t.Errorf("entries %d to %d take reads of %v bytes: %v", job.lo, job.last, d.sizes, err)
		}
	}
}

// readSizes is a disk that records the size of each read.
type readSizes struct {
	port.Disk
	sizes []int
}

func (d *readSizes) Open(name string) (port.File, error) {
	f, err := d.Disk.Open(name)
	return sizedFile{f, d}, err
}

type sizedFile struct {
	port.File
	disk *readSizes
}

func (f sizedFile) ReadAt(b []byte, off int64) (int, error) {
	f.disk.sizes = append(f.disk.sizes, len(b))
	return f.File.ReadAt(b, off)
}

// The log grows while it is read, and goes on in new segments.
func TestEntryReader_FollowsTheWriter(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	r := NewEntryReader(l)
	for i := range uint64(40) {
		must(t, l.Write(Batch{Entries: entries(i+1, 1, 1, strings.Repeat("x", 900))}))
		es, err := r.Read(i+1, i+1, 1, func(uint64) uint64 { return 1 })
		if err != nil || len(es) != 1 || es[0].GetIndex() != i+1 {
			t.Fatalf("entry %d: %v, error %v", i+1, es, err)
		}
	}
}

// A start does not look at history, so a segment there may be another log's, with entries of the same indexes and terms. It is not believed.
func TestEntryReader_RefusesAnotherLogsSegment(t *testing.T) {
	write := func(id Identity, text string) *world.Disk {
		d := world.NewDisk()
		l, _, err := Open(d, id, Options{SegmentBytes: 4096})
		must(t, err)
		for i := range uint64(40) {
			must(t, l.Write(Batch{Entries: entries(i+1, 1, 1, text+strings.Repeat("x", 900))}))
		}
		must(t, l.Write(Batch{HardState: hard(1, 1, 40), Snapshot: &SnapshotMark{Index: 40, Term: 1}}))
		must(t, l.Write(Batch{Entries: entries(41, 1, 1, strings.Repeat("x", 4000))})) // a segment that knows of the snapshot
		must(t, l.Close())
		return d
	}
	d := write(testID, "ours")
	foreign := write(Identity{Cluster: testID.Cluster + 1, Member: testID.Member}, "not ours")
	for _, name := range []string{segmentName(1), segmentName(2)} {
		d.Put(name, foreign.Content(name))
	}
	l, r := mustOpen(t, d, Options{SegmentBytes: 4096})
	if first := l.SegmentInfos()[2].Before; r.History < first {
		t.Errorf("history begins after entry %d, with segments of another log, which end with entry %d", r.History, first)
	}
	reader := NewEntryReader(l)
	if es, err := reader.Read(2, 10, 1<<20, func(uint64) uint64 { return 1 }); !errors.Is(err, ErrCorrupt) {
		t.Errorf("%d entries of another log, error %v", len(es), err)
	}
	if es, err := reader.Read(20, 20, 1<<20, func(uint64) uint64 { return 1 }); err != nil || !strings.HasPrefix(string(es[0].GetData()), "ours") {
		t.Errorf("an entry behind it: %v, error %v", es, err)
	}
}

func TestEntryReader_SaysWhatIsGone(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	term := longLog(t, l, 60)
	must(t, l.Write(Batch{Snapshot: &SnapshotMark{Index: 40, Term: term(40)}}))
	r := NewEntryReader(l)
	must(t, l.Release(20))
	if _, err := r.Read(3, 60, 1000, term); !errors.Is(err, ErrGone) {
		t.Errorf("entry 3 after the release up to 20: %v", err)
	}
	first := l.SegmentInfos()[0].Before + 1
	if first > 21 || first < 15 {
		t.Errorf("the log begins at %d after the release up to 20", first)
	}
	if es, err := r.Read(first, 60, 1000, term); err != nil || es[0].GetIndex() != first {
		t.Errorf("entry %d: error %v", first, err)
	}
}

// Damage is never handed out for an entry.
func TestEntryReader_FindsDamage(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	term := longLog(t, l, 30)
	name := segmentName(2)
	for off := range d.Content(name) {
		d.Content(name)[off] ^= 0x20
		r := NewEntryReader(l)
		for next := uint64(1); next <= 30; {
			es, err := r.Read(next, 30, 1<<20, term)
			if err != nil {
				if !errors.Is(err, ErrGone) {
					t.Fatal(err)
				}
				break
			}
			for _, e := range es {
				if !strings.HasPrefix(string(e.GetData()), fmt.Sprintf("good %dx", e.GetIndex())) || e.GetIndex() != next {
					t.Fatalf("byte %d: entry %d: %.30q", off, e.GetIndex(), e.GetData())
				}
				next++
			}
		}
		d.Content(name)[off] ^= 0x20
	}
}

// A start reads nothing of what only others may want, so that keeping more of the log makes no start slower.
func TestOpen_DoesNotReadHistory(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	term := longLog(t, l, 60)
	must(t, l.Write(Batch{Snapshot: &SnapshotMark{Index: 50, Term: term(50)}}))
	// The mark is known to the header of the segment after it.
	must(t, l.Write(Batch{Entries: entries(61, 1, term(60), strings.Repeat("x", 4000))}))
	all := l.Segments()
	must(t, l.Close())
	_, want := mustOpen(t, d.Clone(), Options{})
	old := unneeded(t, d)
	if len(old) < 8 {
		t.Fatalf("a start needs all but %v", old)
	}
	for _, name := range old {
		clear(d.Content(name))
	}
	l, got := mustOpen(t, d, Options{SegmentBytes: 4096})
	if show(got) != show(want) || l.Segments() < all {
		t.Fatalf("recovered %s with %d segments of %d", show(got), l.Segments(), all)
	}
	must(t, l.Release(1000))
	if l.Segments() > all-len(old) {
		t.Errorf("%d segments are left after the release of what was not needed", l.Segments())
	}
}

// Some records between the entries hold numbers that could be an entry's index and term.
func TestEntryReader_PassesOverWhatIsNoEntry(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	must(t, l.Write(Batch{Entries: entries(1, 1, 1, "a"), HardState: hard(2, 1, 1)})) // term 2, vote for 1: or entry 2 of term 1
	must(t, l.Settle())
	must(t, l.Write(Batch{Entries: entries(2, 2, 1, "b")}))
	es, err := NewEntryReader(l).Read(1, 3, 1000, func(uint64) uint64 { return 1 })
	must(t, err)
	if len(es) != 3 || string(es[1].Data) != "b" || string(es[2].Data) != "b" {
		t.Errorf("read %v", es)
	}
}

func TestRecovered_HistoryBeginsWithTheOldestSegment(t *testing.T) {
	segments := []segment{{prevIndex: 10, prevTerm: 2}, {prevIndex: 20, prevTerm: 2}, {prevIndex: 40, prevTerm: 2}}
	if got := historyStart(segments, &SnapshotMark{Index: 30, Term: 2}); got != 10 {
		t.Errorf("from entry %d on, want 10", got)
	}
	segments[0].prevTerm = 1
	if got := historyStart(segments, &SnapshotMark{Index: 30, Term: 2}); got != 20 {
		t.Errorf("from entry %d on, want 20: what comes before is partly of another term", got)
	}
}

func TestOpen_TwoSegmentsOfWhichOneIsHistory(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	must(t, l.Write(Batch{Entries: entries(1, 3, 2, "a"), HardState: hard(2, 1, 3)}, Batch{Snapshot: &SnapshotMark{Index: 3, Term: 2}}))
	must(t, l.Write(Batch{Entries: entries(4, 1, 2, strings.Repeat("x", 3900))}))
	must(t, l.Close())
	d.Content(segmentName(1))[100] ^= 1
	l, r := mustOpen(t, d, Options{SegmentBytes: 4096})
	if len(r.Entries) != 1 || r.Entries[0].GetIndex() != 4 {
		t.Fatal(show(r))
	}
	// The rules hold for what comes next, though nobody has read the entries before it.
	defer func() {
		if recover() == nil {
			t.Error("an entry of an earlier term than the one before it was written")
		}
	}()
	_ = l.Write(Batch{Entries: []*raftpb.Entry{entry(4, 1, "")}})
}

// What only others may want gives way when the disk has no room for what this member needs.
func TestMakeRoom_TakesHistoryOnly(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	term := longLog(t, l, 60)
	all := l.Segments()
	d.Spare = 1
	must(t, l.ReclaimSpace(1<<20))
	if l.Segments() != all {
		t.Fatal("segments went that a restart needs")
	}
	must(t, l.Write(Batch{Snapshot: &SnapshotMark{Index: 50, Term: term(50)}}))
	d.Spare = 1 << 20
	must(t, l.ReclaimSpace(1<<20))
	if l.Segments() != all {
		t.Fatal("history went though there is room")
	}
	d.Spare = 1
	must(t, l.ReclaimSpace(1<<20))
	if l.Segments() >= all/2 {
		t.Fatalf("%d of %d segments are left", l.Segments(), all)
	}
	must(t, l.Close())
	if _, r := mustOpen(t, d, Options{SegmentBytes: 4096}); r.Snapshot.Index != 50 || r.Entries[0].GetIndex() != 51 {
		t.Fatal(show(r))
	}
}

// What the headers tell of the entries before a snapshot is what the entries say themselves.
func TestRecovered_HistoryIsOfOneTerm(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	term := longLog(t, l, 60)
	must(t, l.Write(Batch{Entries: entries(61, 30, term(60), strings.Repeat("x", 900))}))
	must(t, l.Write(Batch{Snapshot: &SnapshotMark{Index: 85, Term: term(60)}}))
	must(t, l.Write(Batch{Entries: entries(91, 3, term(60), strings.Repeat("x", 900))}))
	must(t, l.Close())
	l, r := mustOpen(t, d, Options{SegmentBytes: 4096})
	if r.History >= 70 || term(r.History) != term(60) {
		t.Fatalf("history from %d (term %d) on, before a snapshot of term %d", r.History, term(r.History), term(60))
	}
	reader := NewEntryReader(l)
	for next := r.History + 1; next <= 85; {
		es, err := reader.Read(next, 85, 5000, func(uint64) uint64 { return term(60) })
		must(t, err)
		next += uint64(len(es))
	}
}

// Release removes a file before it tells readers, which run in other lanes. They must not take that
// for damage. But only the oldest segment can be gone so.
func TestRelease_OvertakesItsReaders(t *testing.T) {
	markReadRemovedSegment.Expect(t)
	markScrubRemovedSegment.Expect(t)
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	term := longLog(t, l, 30)
	must(t, errors.Join(d.Remove(segmentName(1)), d.Remove(segmentName(3))))
	if _, err := NewEntryReader(l).Read(1, 30, 1000, term); !errors.Is(err, ErrGone) {
		t.Errorf("entry 1: %v", err)
	}
	if found := scrub(t, l, 700); len(found) != 1 || found[0].File != segmentName(3) {
		t.Errorf("the scrub finds %v", found)
	}
}
