package values

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/store"
)

// stored is a value, and where it lies.
type stored struct {
	Value
	piece store.Extent
}

func (s stored) read(f *Files) ([]byte, error) {
	return f.ReadExtent(s.piece, len(s.KeyValue), func() ([]byte, error) { return s.DeltaBase, nil })
}

// sample writes a value of each kind.
func sample(t testing.TB, f *Files) (all []stored) {
	t.Helper()
	newer := text(300, 1)
	older := append([]byte("x"), newer...)
	values := []Value{
		{KeyValue: newer}, {KeyValue: older, DeltaBase: newer}, {KeyValue: noise(90, 1)},
		{KeyValue: text(400, 2)},
	}
	pieces, _, err := f.Write(values, false)
	must(t, err)
	var kinds []byte
	for i, p := range pieces {
		frame, err := f.readFrame(p, nil)
		must(t, err)
		kinds = append(kinds, frame[8])
		all = append(all, stored{values[i], p})
	}
	if !bytes.Equal(kinds, []byte{kindCompressed, kindDelta, kindPlain, kindCompressed}) {
		t.Fatalf("kinds %v", kinds)
	}
	must(t, f.Sync())
	return all
}

// Whatever byte is wrong, and wherever the file ends: a value is read as it was, or a CorruptError
// names its place.
func TestRead_FindsAnyDamage(t *testing.T) {
	d := world.NewDisk()
	all := sample(t, open(t, d, 0))
	whole := d.Content(Name(1))
	starts := []int64{0}
	for _, s := range all {
		starts = append(starts, s.piece.Offset)
	}
	check := func(what string, off int, content []byte) {
		t.Helper()
		bad := world.NewDisk()
		bad.Put(Name(1), content)
		f := open(t, bad, 0)
		place := int64(0)
		for _, s := range starts {
			if s <= int64(off) {
				place = s
			}
		}
		short := false
		for _, s := range all {
			got, err := s.read(f)
			var c *wal.CorruptError
			cut := len(content) < len(whole)
			switch harmed := s.piece.Offset == place || cut && s.piece.Offset > place; {
			case !harmed && (err != nil || !bytes.Equal(got, s.KeyValue)):
				t.Fatalf("%s at %d: the value at %d is intact, and reads %d bytes, %v",
					what, off, s.piece.Offset, len(got), err)
			case harmed && (!errors.As(err, &c) || c.File != Name(1) || c.Offset != s.piece.Offset):
				t.Fatalf("%s at %d: the value at %d: %v", what, off, s.piece.Offset, err)
			}
			short = !f.HasSize(1, s.piece.Offset+int64(s.piece.Bytes)) || short
		}
		if short != (len(content) < len(whole)) {
			t.Fatalf("%s at %d: too short for what is expected: %v", what, off, short)
		}
	}
	for off := range whole {
		bad := bytes.Clone(whole)
		bad[off] ^= 1 << (off % 8)
		check("flip", off, bad)
		check("end", off, whole[:off])
	}
}

func TestRead_NamesAMissingFile(t *testing.T) {
	d := world.NewDisk()
	f := open(t, d, 0)
	p := writeOne(t, f, []byte("value"))
	must(t, f.Close())
	f = open(t, d, 0)
	must(t, d.Remove(Name(p.File)))
	for when, f := range map[string]*Files{"since the start": f, "at the start": open(t, d, 0)} {
		var c *wal.CorruptError
		if _, err := f.ReadExtent(p, 5, nil); !errors.As(err, &c) || c.File != Name(p.File) {
			t.Errorf("a file that is missing %s: %v", when, err)
		}
	}
}

func TestRead_RefusesOthersFiles(t *testing.T) {
	d := world.NewDisk()
	all := sample(t, open(t, d, 0))
	other, err := Open(d, wal.Identity{Cluster: 7, Member: 9}, Options{})
	must(t, err)
	if _, err := all[0].read(other); !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("another member's: %v", err)
	}
	content := d.Content(Name(1))
	d.Put(Name(2), content)
	moved := all[0]
	moved.piece.File = 2
	if _, err := moved.read(open(t, d, 0)); !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("under another number: %v", err)
	}
	order.PutUint32(content[frameHeaderBytes+8:], version+1)
	location{testID, 1, 0}.seal(content[:frameHeaderBytes+headerBytes], kindHeader)
	content[all[0].piece.Offset]++ // as the newer version may have another sum
	if _, err := all[0].read(open(t, d, 0)); !errors.Is(err, ErrFormat) {
		t.Errorf("of a newer version: %v", err)
	}
}

// work writes, moves, removes and syncs, until something fails. It keeps in durable the values that
// must be there whatever happens.
func work(f *Files, durable *[]stored) error {
	var now []stored
	for i := range uint32(4) {
		values := []Value{{KeyValue: text(2000, i)}, {KeyValue: noise(700, uint64(i)+1)}}
		pieces, _, err := f.Write(values, i%2 == 1)
		if err != nil {
			return err
		}
		for k := range pieces {
			now = append(now, stored{values[k], pieces[k]})
		}
		if err := f.Sync(); err != nil {
			return err
		}
		*durable = slices.Clone(now)
	}
	old := now[0].piece.File
	for i := range now {
		if now[i].piece.File == old {
			copies, err := f.Copy([]store.Extent{now[i].piece})
			if err != nil {
				return err
			}
			now[i].piece = copies[0]
		}
	}
	if err := f.Sync(); err != nil {
		return err
	}
	*durable = now
	if err := f.Remove(old); err != nil {
		return err
	}
	return f.Sync()
}

func TestCrash_AtEveryOperation(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for crashAt := 1; ; crashAt++ {
		var done bool
		for seed := range uint64(50) {
			d := world.NewDisk()
			var durable []stored
			done = !d.CrashAt(crashAt, seed, func() { must(t, work(open(t, d, 3000), &durable)) })
			after := d.AfterPowerLoss(seed<<10 + uint64(crashAt))
			f := open(t, after, 3000)
			for _, s := range durable {
				expect(t, f, s.piece, s.KeyValue)
			}
			if err := work(f, new([]stored)); err != nil {
				t.Fatalf("crash at %d: another run: %v", crashAt, err)
			}
			for _, s := range durable {
				expect(t, f, s.piece, s.KeyValue)
			}
		}
		if done {
			if crashAt < 15 {
				t.Fatalf("only %d operations", crashAt)
			}
			return
		}
	}
}

// What was written before an operation failed can still be read. And there can be more, unless it
// was a sync that has failed.
func TestFailure_AtEveryOperation(t *testing.T) {
	for failAt := 1; ; failAt++ {
		d := world.NewDisk()
		d.FailAt = failAt
		var failed string
		d.OnOp = func(op string) {
			if d.Ops == failAt {
				failed = op
			}
		}
		f := open(t, d, 3000)
		var durable, more []stored
		err := work(f, &durable)
		if err == nil {
			if failAt < 15 {
				t.Fatalf("only %d operations", failAt)
			}
			return
		}
		broken := failed[:4] == "sync" // that does not pass when there is room again
		if errors.Is(err, port.ErrNoSpace) == broken {
			t.Fatalf("failure of %q: %v", failed, err)
		}
		err = work(f, &more)
		if broken != (err != nil) {
			t.Fatalf("after the failure of %q: %v", failed, err)
		}
		for _, s := range append(durable, more...) {
			expect(t, f, s.piece, s.KeyValue)
		}
		for _, file := range f.List() {
			size := int64(len(d.Content(Name(file.Number))))
			if file.Bytes != size {
				t.Fatalf("failure of %q: %v has %d bytes", failed, file, size)
			}
		}
		must(t, f.Close())
		if names, _ := d.List(); len(names) > 6 {
			t.Errorf("failure of %q leaves %v", failed, names)
		}
	}
}

// Whatever a frame holds whose checksum is right: it is a value of the size that was asked for, or
// refused.
func FuzzRead_AnyPayload(f *testing.F) {
	d := world.NewDisk()
	files := open(f, d, 0)
	for _, s := range sample(f, files) {
		frame, err := files.readFrame(s.piece, nil)
		must(f, err)
		f.Add(frame[8], frame[frameHeaderBytes:], s.DeltaBase, len(s.KeyValue))
	}
	f.Fuzz(func(t *testing.T, kind byte, payload, base []byte, size int) {
		size = min(max(size, 0), 1<<20)
		frame := append(make([]byte, frameHeaderBytes), payload...)
		location{testID, 1, 0}.seal(frame, kind)
		d := world.NewDisk()
		d.Put(Name(1), frame)
		p := store.Extent{File: 1, Bytes: uint32(len(frame))}
		got, err := open(t, d, 0).ReadExtent(p, size, func() ([]byte, error) { return base, nil })
		if err != nil && !errors.Is(err, wal.ErrCorrupt) {
			t.Fatalf("refused without a reason: %v", err)
		}
		if err == nil && len(got) != size {
			t.Fatalf("%d bytes, not %d", len(got), size)
		}
	})
}

// unremovable is a disk whose removals fail without effect, while failing is set.
type unremovable struct {
	*world.Disk
	failing bool
}

func (d *unremovable) Remove(name string) error {
	if d.failing {
		return errors.New("input/output error")
	}
	return d.Disk.Remove(name)
}

func TestWrite_AnAbandonedFileStaysListedUntilItIsRemoved(t *testing.T) {
	d := &unremovable{Disk: world.NewDisk(), failing: true}
	f := open(t, d, 3000)
	d.FailWrites(1)
	if _, _, err := f.Write([]Value{{KeyValue: text(100, 1)}}, false); err == nil {
		t.Fatal("the write has succeeded")
	}
	files := f.List()
	if len(files) != 1 {
		t.Fatalf("the files are %v", files)
	}
	d.failing = false
	must(t, f.Remove(files[0].Number))
	if names, _ := d.List(); len(names) > 0 {
		t.Errorf("%v remain", names)
	}
}
