package values

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/store"
)

var testID = wal.Identity{Cluster: 7, Member: 8}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t testing.TB, d port.Disk, fileBytes int64) *Files {
	t.Helper()
	f, err := Open(d, testID, Options{FileBytes: fileBytes})
	must(t, err)
	return f
}

// text is a value that looks like configuration, and differs from one seed to the next.
func text(n int, seed uint32) []byte {
	var b []byte
	for x := seed; len(b) < n; {
		x = x*1664525 + 1013904223
		b = fmt.Appendf(b, `{"name":"SETTING_%d",`, x>>28)
		b = fmt.Appendf(b, `"value":"http://service-%d.cluster.local/%08x"},`, x>>24&15, x)
	}
	return b[:n]
}

func writeOne(t testing.TB, f *Files, value []byte) store.Extent {
	t.Helper()
	pieces, _, err := f.Write([]Value{{KeyValue: value}}, false)
	must(t, err)
	return pieces[0]
}

func expect(t testing.TB, f *Files, p store.Extent, want []byte) {
	t.Helper()
	if got, err := f.ReadExtent(p, len(want), nil); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("piece %+v: read %d bytes, %v; want %d", p, len(got), err, len(want))
	}
}

func TestWrite_ReadsBackAtOnceAndAfterARestart(t *testing.T) {
	d := world.NewDisk()
	f := open(t, d, 4<<10)
	var pieces []store.Extent
	var all [][]byte
	for i, n := range []int{1, 2, 100, 4 << 10, 16 << 10, 1, 1 << 20, 20 << 20, 77} {
		all = append(all, text(n, uint32(i)))
		pieces = append(pieces, writeOne(t, f, all[i]))
		expect(t, f, pieces[i], all[i])
	}
	must(t, f.Sync())
	must(t, f.Close())
	f = open(t, d, 4<<10)
	for i := range pieces {
		expect(t, f, pieces[i], all[i])
	}
	if p := writeOne(t, f, all[0]); p.File <= pieces[len(pieces)-1].File {
		t.Errorf("another run goes on in file %d", p.File)
	}
}

func TestWrite_MakesSmaller(t *testing.T) {
	f := open(t, world.NewDisk(), 1<<20)
	newer := text(20<<10, 1)
	older := bytes.Clone(newer)
	copy(older[5000:], "another status")
	other, mixed := text(20<<10, 2), noise(20<<10, 3)
	for name, c := range map[string]struct {
		value   Value
		plain   bool
		most    int
		differs bool
	}{
		"compressed":     {Value{KeyValue: older}, false, 5 << 10, false},
		"incompressible": {Value{KeyValue: mixed}, false, 20<<10 + frameHeaderBytes, false},
		"plain":          {Value{KeyValue: older, DeltaBase: newer}, true, 20<<10 + frameHeaderBytes, false},
		"differs":        {Value{KeyValue: older, DeltaBase: newer}, false, 50, true},
		"not alike":      {Value{KeyValue: other, DeltaBase: newer}, false, 5 << 10, false},
		"short":          {Value{KeyValue: older[:50]}, false, 50 + frameHeaderBytes, false},
		"equal":          {Value{KeyValue: newer, DeltaBase: newer}, false, 20, true},
	} {
		pieces, differs, err := f.Write([]Value{c.value}, c.plain)
		must(t, err)
		if int(pieces[0].Bytes) > c.most || differs[0] != c.differs {
			t.Errorf("%s: %d bytes, differs %v", name, pieces[0].Bytes, differs[0])
		}
		asked := false
		got, err := f.ReadExtent(pieces[0], len(c.value.KeyValue), func() ([]byte, error) {
			asked = true
			return c.value.DeltaBase, nil
		})
		if err != nil || !bytes.Equal(got, c.value.KeyValue) || asked != c.differs {
			t.Errorf("%s: %d bytes, %v; asked for the other one: %v", name, len(got), err, asked)
		}
	}
}

// What does not come back as it was is stored plain. Here the fault is the decoder's.
func TestWrite_ChecksWhatItHasCompressed(t *testing.T) {
	markRoundTripFailed.Expect(t)
	f, value := open(t, world.NewDisk(), 1<<20), text(9000, 1)
	f.packer.decoder.Close()
	expect(t, f, writeOne(t, f, value), value)
}

func TestReadPiece_RefusesAnotherBase(t *testing.T) {
	f := open(t, world.NewDisk(), 1<<20)
	newer, older := text(9000, 1), text(9000, 1)
	older[77]++
	pieces, _, err := f.Write([]Value{{KeyValue: older, DeltaBase: newer}}, false)
	must(t, err)
	broken := errors.New("broken")
	for _, c := range []struct{ given, want error }{{nil, wal.ErrCorrupt}, {broken, broken}} {
		base := func() ([]byte, error) { return older, c.given }
		if _, err := f.ReadExtent(pieces[0], len(older), base); !errors.Is(err, c.want) {
			t.Errorf("got %v, want %v", err, c.want)
		}
	}
}

func TestCopyAndRemove_MoveValues(t *testing.T) {
	d := world.NewDisk()
	f := open(t, d, 1<<10)
	a, b, c := noise(1<<10, 1), text(9<<10, 2), text(9<<10, 2)
	c[99]++
	pa, pb := writeOne(t, f, a), writeOne(t, f, b)
	pc, _, err := f.Write([]Value{{KeyValue: c, DeltaBase: b}}, false)
	must(t, err)
	if pa.File == pb.File || pb.File == pc[0].File {
		t.Fatalf("pieces %v %v %v", pa, pb, pc)
	}
	must(t, f.Sync())
	copies, err := f.Copy([]store.Extent{pb, pc[0], pa})
	must(t, err)
	must(t, f.Remove(pa.File, pb.File, pc[0].File))
	must(t, f.Sync())
	if _, err := f.ReadExtent(pa, len(a), nil); !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("a piece of a file that was removed: %v", err)
	}
	for range 2 {
		expect(t, f, copies[0], b)
		expect(t, f, copies[2], a)
		got, err := f.ReadExtent(copies[1], len(c), func() ([]byte, error) { return b, nil })
		if err != nil || !bytes.Equal(got, c) {
			t.Fatalf("the copy of a difference: %d bytes, %v", len(got), err)
		}
		must(t, f.Close())
		f = open(t, d.Durable(), 1<<10)
	}
}

func TestOpen_LeavesOtherFilesAlone(t *testing.T) {
	d := world.NewDisk()
	for _, name := range []string{
		"lock", "values-1.val", Name(7) + ".tmp", "values-0000000000000000.val",
		"values-0000000100000000.val", "values-000000000000000G.val", Name(0xabc),
	} {
		d.Put(name, []byte("x"))
	}
	f := open(t, d, 0)
	if l := f.List(); len(l) != 1 || l[0] != (File{0xabc, 1}) {
		t.Fatalf("listed %v", l)
	}
	if p := writeOne(t, f, []byte("value")); p.File != 0xabd {
		t.Errorf("written to %d", p.File)
	}
	if l := f.List(); len(l) != 2 || l[1] != (File{0xabd, int64(len(d.Content(Name(0xabd))))}) {
		t.Errorf("listed %v", l)
	}
	must(t, f.Close())
	if _, _, err := f.Write([]Value{{KeyValue: []byte("x")}}, false); !errors.Is(err, ErrClosed) {
		t.Errorf("written after Close: %v", err)
	}
	p := store.Extent{File: 0xabd, Bytes: 20}
	if _, err := f.ReadExtent(p, 3, nil); !errors.Is(err, ErrClosed) {
		t.Errorf("read after Close: %v", err)
	}
	d.Put(Name(0xffffffff), nil)
	f = open(t, d, 0)
	if _, _, err := f.Write([]Value{{KeyValue: []byte("x")}}, false); err == nil {
		t.Error("there is a file after the last one")
	}
}

// The simulator compares runs on several platforms, byte by byte. These bytes change with the
// library: then the new sum goes here, if it is the same with the build tag noasm, and in
// WebAssembly.
func TestWrite_SameBytesEverywhere(t *testing.T) {
	d := world.NewDisk()
	f := open(t, d, 64<<20)
	var values []Value
	for i := range uint32(60) {
		n := 64 + int(i*i*i)
		values = append(values, Value{KeyValue: text(n, i)}, Value{KeyValue: mixed(n, i)})
		changed := bytes.Clone(text(n, i))
		changed[n/2]++
		values = append(values,
			Value{KeyValue: append([]byte("x"), changed...), DeltaBase: text(n, i)})
	}
	_, _, err := f.Write(values, false)
	must(t, err)
	const want = "183b2cf229dce95a"
	if got := fmt.Sprintf("%x", sha256.Sum256(d.Content(Name(1))))[:16]; got != want {
		t.Errorf("the file's sum is %s, not %s", got, want)
	}
}

// mixed is a value of words and of noise, as objects with checksums are.
func mixed(n int, seed uint32) []byte {
	b := text(n, seed)
	for i, x := range noise(n, uint64(seed)+1) {
		if i/64%3 == 1 {
			b[i] = "0123456789abcdef"[x&15]
		}
	}
	return b
}

func TestBeginBulk_WritesTheSameBytes(t *testing.T) {
	var batch []Value
	for i := range 200 {
		batch = append(batch, Value{KeyValue: mixed(i*37, uint32(i))},
			Value{KeyValue: text(900, 1), DeltaBase: text(1000, uint32(i%2)), DeltaOnly: i%3 == 0})
	}
	write := func(f *Files) (frames []byte) {
		for range 2 {
			pieces, _, err := f.Write(batch, false)
			must(t, err)
			for _, p := range pieces {
				frames = fmt.Append(frames, p)
				if p.Bytes > 0 {
					frame, err := f.readFrame(p, nil)
					must(t, err)
					frames = append(frames, frame...)
				}
			}
		}
		return frames
	}
	bulk := open(t, world.NewDisk(), 100_000)
	bulk.BeginBulk(4, func(workers int, work func(int)) {
		var all sync.WaitGroup
		for worker := range workers {
			all.Go(func() { work(worker) })
		}
		all.Wait()
	})
	if !bytes.Equal(write(bulk), write(open(t, world.NewDisk(), 100_000))) {
		t.Error("the pieces or their frames differ")
	}
}
