package wal

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

var errSector = errors.New("this sector can't be read")

// badSector is a disk on which one byte of one file can't be read.
type badSector struct {
	port.Disk
	name string
	at   int64
}

type badFile struct {
	port.File
	at int64
}

func (d badSector) Open(name string) (port.File, error) {
	f, err := d.Disk.Open(name)
	if err != nil || name != d.name {
		return f, err
	}
	return badFile{f, d.at}, nil
}

func (f badFile) ReadAt(p []byte, off int64) (int, error) {
	if off <= f.at && f.at < off+int64(len(p)) {
		return 0, errSector
	}
	return f.File.ReadAt(p, off)
}

// The next segment's header tells whether a place that can't be read held anything.
func TestSalvage_GoesOnBehindAnUnreadableEndOfASegment(t *testing.T) {
	const entries = 20
	d := world.NewDisk()
	l, _, err := Open(d, Identity{Cluster: 1, Member: 2}, Options{SegmentBytes: 8 << 10})
	for i := uint64(1); i <= entries && err == nil; i++ {
		e := &raftpb.Entry{Index: new(i), Term: new(uint64(1)), Data: make([]byte, 900)}
		state := &raftpb.HardState{Term: e.Term, Commit: e.Index}
		err = l.Write(Batch{Entries: []*raftpb.Entry{e}, HardState: state})
	}
	var first []Record // of the first segment
	if err = errors.Join(err, Dump(d, func(r Record) error {
		if len(first) == 0 || r.File == first[0].File {
			first = append(first, r)
		}
		return nil
	})); err != nil {
		t.Fatal(err)
	}
	last := first[len(first)-1]
	for at, loses := range map[int64]bool{last.Offset + last.Bytes: false, last.Offset: true} {
		told := 0
		s, err := Salvage(badSector{d, last.File, at}, 0, func(*raftpb.Entry) error {
			told++
			return nil
		})
		if err != nil || (told < entries) != loses || errors.Is(s.Damage, errSector) != loses {
			t.Errorf("unreadable at %d: %d entries, damage %v, error %v", at, told, s.Damage, err)
		}
	}
}

// The write that replaced the tail is lost, and a snapshot of the new leader's entry is left.
func TestSalvageAfter_OmitsATailThatWasReplaced(t *testing.T) {
	d := world.NewDisk()
	l, _, err := Open(d, Identity{Cluster: 1, Member: 2}, Options{SegmentBytes: 8 << 10})
	term := new(uint64(2))
	for i := uint64(1); i <= 4 && err == nil; i++ {
		state := &raftpb.HardState{Term: term, Commit: new(uint64(1))}
		err = l.Write(Batch{Entries: []*raftpb.Entry{{Index: new(i), Term: term}}, HardState: state})
	}
	if err != nil {
		t.Fatal(err)
	}
	for base, want := range map[LogEnd]int{{Index: 2, Term: 2}: 2, {Index: 2, Term: 3}: 0} {
		told := 0
		count := func(*raftpb.Entry) error {
			told++
			return nil
		}
		if _, err := SalvageAfter(d, base.Index, base, count); err != nil || told != want {
			t.Errorf("salvage after %+v: %d entries, want %d; error %v", base, told, want, err)
		}
		told = 0
		if err := ReplayAfter(d, base.Index, base, count); err != nil || told != want {
			t.Errorf("replay after %+v: %d entries, want %d; error %v", base, told, want, err)
		}
	}
}
