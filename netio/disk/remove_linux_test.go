package disk

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// Whoever reads a file that is removed meanwhile reads all of it: another reader of this process, another process, or one with a name of its own for it.
func TestRemove_LeavesTheFileToWhoeverHasIt(t *testing.T) {
	content := bytes.Repeat([]byte("detcd"), (removeStepBytes+removeStepBytes/2)/5)
	for name, hold := range map[string]func(t *testing.T, path string) (read func() ([]byte, error)){
		"open": func(t *testing.T, path string) func() ([]byte, error) {
			f, err := os.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = f.Close() })
			return func() ([]byte, error) { return io.ReadAll(f) }
		},
		"linked": func(t *testing.T, path string) func() ([]byte, error) {
			if err := os.Link(path, path+".copy"); err != nil {
				t.Fatal(err)
			}
			return func() ([]byte, error) { return os.ReadFile(path + ".copy") }
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "snapshot")
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			read := hold(t, path)
			var r remover
			if err := r.remove(path); err != nil {
				t.Fatal(err)
			}
			if r.wait() {
				t.Error("its blocks are being given back")
			}
			if exists(path) {
				t.Error("the file still has its name")
			}
			if got, err := read(); err != nil || !bytes.Equal(got, content) {
				t.Errorf("%d bytes are left of %d, error %v", len(got), len(content), err)
			}
		})
	}
}

func TestRemove_GivesALargeFileBackInSteps(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path, make([]byte, 10_000), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if isLastReference(f) {
		t.Error("a file that has a name counts as one that nobody else can reach")
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if !isLastReference(f) {
		t.Skip("this file system gives no leases: files are removed at once")
	}
	if steps := shrink(f, 10_000, 3_000); steps != 3 {
		t.Errorf("%d steps, want 3", steps)
	}
	if info, err := f.Stat(); err != nil || info.Size() != 1_000 {
		t.Errorf("%d bytes are left, error %v; want 1000", info.Size(), err)
	}
}

// The room that a removed file had counts as free at once, and is there for whoever needs it.
func TestRemove_ItsRoomCountsAtOnce(t *testing.T) {
	d, err := Open(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	const size = 4 * removeStepBytes
	f, err := d.Create("f", size)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	d.remover.shrinkMu.Lock() // nothing is given back yet
	if err := d.Remove("f"); err != nil {
		t.Fatal(err)
	}
	owed := d.remover.pendingBytes.Load()
	d.remover.shrinkMu.Unlock()
	if owed == 0 {
		t.Skip("this file system gives no leases: files are removed at once")
	}
	if owed != size {
		t.Errorf("%d bytes are to be given back, want %d", owed, size)
	}
	d.remover.wait()
	if left := d.remover.pendingBytes.Load(); left != 0 {
		t.Errorf("%d bytes are still to be given back", left)
	}
}
