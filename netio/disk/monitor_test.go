//go:build linux || darwin

package disk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
)

// A disk whose directory was moved, or has another one in its place, finishes no sync, and makes no
// file there. It goes on once the directory is back.
func TestHome_IsAwaited(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for _, replaced := range []bool{false, true} {
		dir, told := filepath.Join(t.TempDir(), "wal"), make(chan error, 1)
		d, err := Open(dir, Options{ObserveShortage: func(_ string, err error) { told <- err }})
		if err != nil {
			t.Fatal(err)
		}
		f, err := d.Create("a", 0)
		if err != nil {
			t.Fatal(err)
		}
		write := func() {
			if _, err := f.WriteAt([]byte("x"), 0); err != nil {
				t.Error(err)
			}
			d.monitor.lastCheck.Store(0)
			if err := f.Sync(); err != nil {
				t.Error(err)
			}
		}
		write()
		if err := os.Rename(dir, dir+".moved"); err != nil {
			t.Fatal(err)
		}
		want := datadir.ErrMissing
		if replaced {
			want = datadir.ErrReplaced
			if err := os.Mkdir(dir, 0o700); err != nil {
				t.Fatal(err)
			}
		}
		synced, created := make(chan struct{}), make(chan struct{})
		go func() { write(); close(synced) }()
		if err := <-told; err != want {
			t.Errorf("told %v, want %v", err, want)
		}
		go func() {
			defer close(created)
			if g, err := d.Create("b", 0); err != nil {
				t.Error(err)
			} else if err := g.Close(); err != nil {
				t.Error(err)
			}
		}()
		<-told
		select {
		case <-synced:
			t.Error("a sync is done, and its file is not where it was")
		case <-created:
			t.Error("a file is made in another place")
		default:
		}
		if replaced {
			if err := os.Remove(dir); err != nil { // it is empty
				t.Fatal(err)
			}
		}
		if err := os.Rename(dir+".moved", dir); err != nil {
			t.Fatal(err)
		}
		<-synced
		<-created
		if err := f.Close(); err != nil {
			t.Error(err)
		}
		if names, err := d.List(); err != nil || len(names) != 2 {
			t.Errorf("there are %v, error %v", names, err)
		}
	}
}

// A file that somebody has deleted takes no more.
func TestHome_ADeletedFileTakesNoMore(t *testing.T) {
	told := make(chan error, 1)
	d, err := Open(t.TempDir(), Options{ObserveShortage: func(_ string, err error) { told <- err }})
	if err != nil {
		t.Fatal(err)
	}
	f, err := d.Create("a", 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(d.Dir(), "a")); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("x"), 0); err != nil {
		t.Fatal(err)
	}
	synced := make(chan error, 1)
	go func() { synced <- f.Sync() }()
	if err := <-told; err != datadir.ErrUnlinked {
		t.Errorf("told %v", err)
	}
	select {
	case <-synced:
		t.Error("the sync is done")
	default:
	}
	d.monitor.withLock(func(of *datadir.DirMonitor) { of.Close(datadir.ErrUnlinked) })
	if err := <-synced; !errors.Is(err, ErrFilesMissing) {
		t.Errorf("the disk is closed, and the sync ends with error %v", err)
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

// A data directory that goes away takes both of its disks along, also where no file of one is open.
// Once it is closed, nothing waits, and nothing is made where it was.
func TestHome_OfADataDirectory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	told := make(chan error, 1)
	d, err := OpenDir(path, DirOptions{WALDir: t.TempDir(), ObserveShortage: func(_ string, err error) { told <- err }})
	if err != nil {
		t.Fatal(err)
	}
	d.StartMonitoring()
	if err := d.FilesMissing(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path, path+".moved"); err != nil {
		t.Fatal(err)
	}
	if err := d.FilesMissing(); err != datadir.ErrMissing {
		t.Errorf("files missing: %v", err)
	}
	if err := os.Rename(path+".moved", path); err != nil {
		t.Fatal(err)
	}
	if err := d.FilesMissing(); err != nil {
		t.Errorf("files missing, though the directory is back: %v", err)
	}
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
	made := make(chan error, 1)
	go func() {
		_, err := d.WAL().Create("a", 0)
		made <- err
	}()
	if err := <-told; err != datadir.ErrMissing {
		t.Errorf("told %v", err)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
	if err := <-made; !errors.Is(err, ErrFilesMissing) {
		t.Errorf("a file is made, error %v", err)
	}
	if _, err := d.Snapshots().Create("a", 0); !errors.Is(err, ErrFilesMissing) {
		t.Errorf("a file is made after the end, error %v", err)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("something was made at the old path, error %v", err)
	}
}

// Who only reads does not wait for the directory: it finds the file where that has gone, and never
// one of the directory that has taken its place.
func TestHome_OpenDoesNotWait(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := filepath.Join(t.TempDir(), "snapshot")
	d, err := Open(dir, Options{ObserveShortage: func(string, error) { panic("it waits") }})
	must(err)
	kept, err := d.Create("kept", 0)
	must(err)
	defer kept.Close()
	must(os.WriteFile(filepath.Join(dir, "a"), []byte("ours"), 0o600))
	must(os.Rename(dir, dir+".moved"))
	must(os.Mkdir(dir, 0o700))
	must(os.WriteFile(filepath.Join(dir, "a"), []byte("another one"), 0o600))
	f, err := d.Open("a")
	must(err)
	if size, err := f.Size(); size != 4 || f.Close() != nil {
		t.Errorf("the file has %d bytes, error %v", size, err)
	}
	must(os.RemoveAll(dir + ".moved"))
	if _, err := d.Open("a"); !errors.Is(err, port.ErrNotExist) {
		t.Errorf("a file that was deleted: %v", err)
	}
}
