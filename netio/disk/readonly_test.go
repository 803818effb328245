package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/detcd/detcd/netio/disk/disktest"
	"github.com/detcd/detcd/node/port"
)

func TestOpenReadOnly_ChangesNothing(t *testing.T) {
	dir := t.TempDir()
	d := mustOpenDir(t, dir, DirOptions{})
	f, err := d.Snapshots().Create("snap", 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("content"), 0); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenReadOnly(dir, ""); !errors.Is(err, ErrLocked) {
		t.Errorf("while a member works there: error %v", err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}

	before := disktest.Tree(t, dir)
	l, err := OpenReadOnly(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	other, err := OpenReadOnly(dir, "") // two may look
	if err != nil {
		t.Fatal(err)
	}
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenDir(dir, DirOptions{}); !errors.Is(err, ErrLocked) {
		t.Errorf("a member may start while somebody looks: error %v", err)
	}
	if f, err = l.Snapshots.Open("snap"); err != nil {
		t.Fatal(err)
	}
	var b [7]byte
	if _, err := f.ReadAt(b[:], 0); err != nil || string(b[:]) != "content" {
		t.Errorf("read %q, error %v", b, err)
	}
	if _, err := f.WriteAt(b[:], 0); err == nil {
		t.Error("the file can be written to")
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Snapshots.Create("new", 1); err == nil {
		t.Error("a file can be made")
	}
	if l.Snapshots.Remove("snap") == nil || l.Snapshots.Rename("snap", "snip") == nil {
		t.Error("files can be removed or renamed")
	}
	if _, err := l.WAL.Open("none"); !errors.Is(err, port.ErrNotExist) {
		t.Errorf("error %v", err)
	}
	disktest.SameTree(t, before, disktest.Tree(t, dir))
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	mustOpenDir(t, dir, DirOptions{}).Close()
}

func TestOpenReadOnly_RefusesWhatIsNoDataDirectory(t *testing.T) {
	dir := t.TempDir()
	if _, err := OpenReadOnly(filepath.Join(dir, "none"), ""); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("error %v", err)
	}
	if err := os.MkdirAll(filepath.Join(dir, "member", "snap"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "member", "snap", "db"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenReadOnly(dir, ""); !errors.Is(err, ErrStockEtcd) {
		t.Errorf("error %v", err)
	}

	cut := t.TempDir()
	d := mustOpenDir(t, cut, DirOptions{})
	if _, err := d.Staging(true); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(WriteFile(filepath.Join(cut, memberName, exchangeName, readyName), "old data \"x\"\nwal-dir \"\"\n"), d.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenReadOnly(cut, ""); !errors.Is(err, ErrUnfinished) {
		t.Errorf("error %v", err)
	}
}
