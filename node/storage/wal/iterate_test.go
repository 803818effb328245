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

// replayed returns the indexes of the entries that Replay tells, each of which must be one that counts.
func replayed(t *testing.T, d port.Disk, after uint64) (told []uint64, err error) {
	t.Helper()
	err = Replay(d, after, func(e *raftpb.Entry) error {
		if !strings.HasPrefix(string(e.GetData()), "good") {
			t.Errorf("after %d: entry %d of term %d is told, which was replaced", after, e.GetIndex(), e.GetTerm())
		}
		told = append(told, e.GetIndex())
		return nil
	})
	return told, err
}

func indexes(first, last uint64) (all []uint64) {
	for i := first; i <= last; i++ {
		all = append(all, i)
	}
	return all
}

// From any entry on, all that was committed is told, once and in order, while the log is open, across segments and snapshots. Entries of which that is not known come last.
func TestReplay(t *testing.T) {
	d := world.NewDisk()
	l, _ := mustOpen(t, d, Options{SegmentBytes: 4096})
	term := longLog(t, l, 60)
	must(t, l.Write(Batch{Snapshot: &SnapshotMark{Index: 40, Term: term(40)}}))
	must(t, l.Write(Batch{Entries: entries(61, 2, term(60)+1, "good")}))
	for after := range uint64(63) {
		if told, err := replayed(t, d, after); err != nil || fmt.Sprint(told) != fmt.Sprint(indexes(after+1, 62)) {
			t.Fatalf("after %d: %v, error %v", after, told, err)
		}
	}
	enough := errors.New("enough")
	if err := Replay(d, 5, func(*raftpb.Entry) error { return enough }); !errors.Is(err, enough) {
		t.Errorf("error %v", err)
	}
	if id, incarnation, at, err := ReadIdentity(d); err != nil || id != testID || incarnation != 1 || at == 0 {
		t.Errorf("the log of %v, incarnation %d, term %d, error %v", id, incarnation, at, err)
	}

	// Another member's snapshot takes the place of entries 63 to 99.
	must(t, l.Write(Batch{Snapshot: &SnapshotMark{Index: 99, Term: 50}}))
	must(t, l.Write(Batch{Entries: entries(100, 3, 50, "good"), HardState: hard(50, 1, 102)}))
	told, err := replayed(t, d, 58)
	if want := append(indexes(59, 60), indexes(100, 102)...); err != nil || fmt.Sprint(told) != fmt.Sprint(want) {
		t.Errorf("across a gap: %v, error %v", told, err)
	}

	must(t, l.Release(30))
	if _, err := replayed(t, d, 3); !errors.Is(err, ErrGone) {
		t.Errorf("from what was released: error %v", err)
	}
	if told, err := replayed(t, d, 99); err != nil || fmt.Sprint(told) != fmt.Sprint(indexes(100, 102)) {
		t.Errorf("from the snapshot on: %v, error %v", told, err)
	}
	must(t, l.Close())
	if _, _, _, err := ReadIdentity(world.NewDisk()); !errors.Is(err, port.ErrNotExist) {
		t.Errorf("without a log: error %v", err)
	}
}

// unopenable is a disk on which one file can't be opened.
type unopenable struct {
	port.Disk
	name string
}

var errDenied = errors.New("permission denied")

func (d unopenable) Open(name string) (port.File, error) {
	if name == d.name {
		return nil, errDenied
	}
	return d.Disk.Open(name)
}

// Only a header that was read can be called corrupt: the advice for corruption replaces the data.
func TestHeader_AnErrorKeepsItsCause(t *testing.T) {
	d, records := written(t)
	newest := records[len(records)-1].File
	seq, _, _ := parseName(newest)
	damaged, newer := d.Clone(), d.Clone()
	damaged.Content(newest)[frameBytes] ^= 1
	var e encoder
	e.reset(seq, 0, 0, 0)
	e.begin(kindHeader, 0)
	e.buf = (&header{id: testID, seq: seq}).append(e.buf)
	e.buf[frameBytes+len(magic)]++
	data, _ := e.finish()
	copy(newer.Content(newest), data)

	ignore := func(*raftpb.Entry) error { return nil }
	for want, disk := range map[error]port.Disk{
		errDenied: unopenable{d, newest}, errSector: badSector{d, newest, 0},
		ErrFormat: newer, ErrCorrupt: damaged,
	} {
		_, _, _, identityErr := ReadIdentity(disk)
		salvaged, err := Salvage(disk, 0, ignore)
		must(t, err)
		for name, got := range map[string]error{"ReadIdentity": identityErr,
			"Replay": Replay(disk, 0, ignore), "Salvage": salvaged.Damage} {
			if !errors.Is(got, want) || errors.Is(got, ErrCorrupt) != (want == ErrCorrupt) {
				t.Errorf("%s returns %q, want %q", name, got, want)
			}
		}
	}
}
