package disk

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/prometheus/procfs"

	"github.com/detcd/detcd/node/port"
)

func TestDisk_FullDiskLeavesNoHalfMadeFile(t *testing.T) {
	d, err := Open(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	// More than any disk has, and more than a file can hold where that is refused first (EFBIG): the request must not take what
	// space there is from everybody else meanwhile.
	_, err = d.Create("f", 1<<62)
	if !errors.Is(err, port.ErrNoSpace) && !errors.Is(err, unix.EFBIG) {
		t.Fatalf("error %v, want port.ErrNoSpace", err)
	}
	names, err := d.List()
	if err != nil || len(names) != 0 {
		t.Fatalf("files %q, error %v; want none", names, err)
	}
}

func TestError_KnowsAFullDisk(t *testing.T) {
	for _, errno := range []unix.Errno{unix.ENOSPC, unix.EDQUOT} {
		if err := (&Error{Op: "write", Path: "f", Err: errno}); !errors.Is(err, port.ErrNoSpace) || !errors.Is(err, errno) {
			t.Errorf("%v is not port.ErrNoSpace", err)
		}
	}
	if err := (&Error{Op: "write", Path: "f", Err: unix.EIO}); errors.Is(err, port.ErrNoSpace) {
		t.Errorf("%v is port.ErrNoSpace", err)
	}
}

// iotop and pidstat show write_bytes. It counts each page of the cache that is made dirty.
func TestFile_ASmallWriteCountsAsSmall(t *testing.T) {
	counted := func() uint64 {
		self, err := procfs.Self()
		if err != nil {
			t.Skip(err)
		}
		io, err := self.IO()
		if err != nil {
			t.Skip(err)
		}
		return io.WriteBytes
	}
	d, err := Open(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	f, err := d.Create("log", 8<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const writes, size = 600, 1500
	before := counted()
	for i := range int64(writes) {
		if _, err := f.WriteAt(make([]byte, size), i*size); err != nil || f.Sync() != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	each := (counted() - before) / writes
	if t.Logf("a write of %d bytes counts as %d", size, each); each > uint64(5*os.Getpagesize()) {
		t.Error("that is more than five pages")
	}
}
