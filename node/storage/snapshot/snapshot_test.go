package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
)

var (
	testID   = wal.Identity{Cluster: 0xc1, Member: 0xa1}
	testMark = wal.SnapshotMark{Index: 70, Term: 3, ConfState: []byte("voters")}
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// stream makes content of n bytes that repeats nowhere soon.
func stream(n int) []byte {
	b := make([]byte, n)
	x := uint32(n)
	for i := range b {
		x = x*1664525 + 1013904223
		b[i] = byte(x >> 24)
	}
	return b
}

func TestWrite_ReadsBack(t *testing.T) {
	for _, n := range []int{0, 1, maxContentBytes - 1, maxContentBytes, maxContentBytes + 1, 3*maxContentBytes + 77} {
		d := world.NewDisk()
		want := stream(n)
		size, err := Write(d, testID, testMark, iotest.HalfReader(bytes.NewReader(want)), Options{})
		must(t, err)
		infos, err := List(d)
		must(t, err)
		if len(infos) != 1 || infos[0] != (Info{70, 3, Name(70, 3), size}) {
			t.Fatalf("%d bytes: listed %v, size %d", n, infos, size)
		}
		r, err := Open(d, 70, 3)
		must(t, err)
		got, err := io.ReadAll(r)
		must(t, err)
		if !bytes.Equal(got, want) {
			t.Fatalf("%d bytes: read back %d others", n, len(got))
		}
		if m := r.Mark(); m.Index != 70 || m.Term != 3 || string(m.ConfState) != "voters" || r.Identity() != testID || r.Size() != size {
			t.Fatalf("%d bytes: mark %v identity %v size %d", n, m, r.Identity(), r.Size())
		}
		must(t, r.Close())
		if _, err := r.Read(make([]byte, 1)); err == nil || err == io.EOF {
			t.Fatalf("read after close: %v", err)
		}
	}
}

// The size of the blocks is the writer's affair: a snapshot of any is read alike.
func TestWrite_BlocksOfAnySize(t *testing.T) {
	want := stream(3000)
	for _, o := range []Options{{BlockBytes: 1, SyncBytes: 1}, {BlockBytes: 64}, {BlockBytes: 1000, SyncBytes: 999}, {BlockBytes: maxContentBytes}} {
		d := world.NewDisk()
		if _, err := Write(d, testID, testMark, bytes.NewReader(want), o); err != nil {
			t.Fatal(err)
		}
		if got, err := read(d, testMark.Index, testMark.Term); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%+v: read %d bytes back (%v), want %d", o, len(got), err, len(want))
		}
	}
	if _, err := Write(world.NewDisk(), testID, testMark, bytes.NewReader(want), Options{BlockBytes: maxContentBytes + 1}); err == nil {
		t.Error("a block was written that no reader takes")
	}
}

func write(t testing.TB, d *world.Disk, mark wal.SnapshotMark, content []byte) int64 {
	t.Helper()
	size, err := Write(d, testID, mark, bytes.NewReader(content), Options{})
	must(t, err)
	return size
}

func read(d *world.Disk, index, term uint64) ([]byte, error) {
	r, err := Open(d, index, term)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(r)
	return b, errors.Join(err, r.Close())
}

func names(t testing.TB, d port.Disk) string {
	t.Helper()
	ns, err := d.List()
	must(t, err)
	return strings.Join(ns, " ")
}

func TestWrite_TakesThePlaceOfALeftover(t *testing.T) {
	markTempExists.Expect(t)
	d := world.NewDisk()
	d.Put(Name(70, 3)+tempSuffix, stream(3*maxContentBytes))
	write(t, d, testMark, []byte("short"))
	if got, err := read(d, 70, 3); err != nil || string(got) != "short" || names(t, d) != Name(70, 3) {
		t.Fatalf("read back %d bytes: %v; files: %s", len(got), err, names(t, d))
	}
}

// A snapshot that is written anew between two reads is not taken for damaged.
func TestScrubber_BeginsAgainWithANewFile(t *testing.T) {
	d := world.NewDisk()
	write(t, d, testMark, stream(3*maxContentBytes))
	s := NewScrubber(d, 70, 3)
	if done, err := s.Next(1); done || err != nil {
		t.Fatalf("done: %v, error %v", done, err)
	}
	write(t, d, testMark, stream(2*maxContentBytes+1))
	if done, err := s.Next(4 * maxContentBytes); !done || err != nil {
		t.Errorf("done: %v, error %v", done, err)
	}
}

func TestWrite_FailingContentLeavesNothing(t *testing.T) {
	broken := errors.New("broken")
	for _, n := range []int{0, 10, maxContentBytes, maxContentBytes + 10} {
		d := world.NewDisk()
		old := stream(44)
		write(t, d, testMark, old)
		_, err := Write(d, testID, testMark, io.MultiReader(bytes.NewReader(stream(n)), iotest.ErrReader(broken)), Options{})
		if !errors.Is(err, broken) {
			t.Fatalf("%d bytes: %v", n, err)
		}
		if got, err := read(d, 70, 3); err != nil || !bytes.Equal(got, old) || names(t, d) != Name(70, 3) {
			t.Fatalf("%d bytes: the old one reads %d bytes, %v; files %s", n, len(got), err, names(t, d))
		}
	}
	if _, err := Write(world.NewDisk(), testID, testMark, idle{}, Options{}); !errors.Is(err, io.ErrNoProgress) {
		t.Fatalf("content that yields nothing: %v", err)
	}
}

type idle struct{}

func (idle) Read([]byte) (int, error) { return 0, nil }

func TestList_SortsAndRemoveOthersKeeps(t *testing.T) {
	d := world.NewDisk()
	for _, m := range []wal.SnapshotMark{{Index: 0x100, Term: 2}, {Index: 9, Term: 1}, {Index: 0x20, Term: 3}, {Index: 0x20, Term: 2}} {
		write(t, d, m, []byte("x"))
	}
	leftovers := []string{Name(5, 1) + tempSuffix, Name(6, 1) + partSuffix}
	strangers := []string{"snap-1-1.snap", "lock", "wal-0000000000000001.log"}
	for _, n := range append(leftovers, strangers...) {
		d.Put(n, []byte("x"))
	}
	infos, err := List(d)
	must(t, err)
	var got string
	for _, i := range infos {
		got += fmt.Sprintf(" %d/%d", i.Index, i.Term)
	}
	if got != " 9/1 32/2 32/3 256/2" {
		t.Fatalf("listed%s", got)
	}
	must(t, RemoveOthers(d, infos[1], infos[3]))
	want := strings.Join([]string{"lock", Name(0x20, 2), Name(0x100, 2), "snap-1-1.snap", "wal-0000000000000001.log"}, " ")
	if n := names(t, d); n != want {
		t.Fatalf("files: %s\nwant:  %s", n, want)
	}
}

func TestRemoveOlder_IsDurable(t *testing.T) {
	d := world.NewDisk()
	for _, index := range []uint64{5, 9, 12} {
		write(t, d, wal.SnapshotMark{Index: index, Term: 1}, []byte("x"))
	}
	must(t, RemoveOlder(d, 9))
	after := d.Durable()
	if n := names(t, after); n != Name(9, 1)+" "+Name(12, 1) {
		t.Fatalf("files after a crash: %s", n)
	}
}
