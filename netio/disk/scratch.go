package disk

import (
	"crypto/rand"
	"os"
	"path/filepath"

	"github.com/detcd/detcd/node/port"
)

// Scratch creates a temporary file on the file system of dir, which need not exist yet. The file
// has no name, so it disappears on close or any process exit.
func Scratch(dir string) (port.File, error) {
	for !System.Exists(dir) && filepath.Dir(dir) != dir {
		dir = filepath.Dir(dir)
	}
	if f, err := createUnnamed(dir); err == nil {
		return scratchFile{f}, nil
	}
	// A kill before the removal leaves an empty file, which is harmless.
	path := filepath.Join(dir, "detcd-"+rand.Text()+".tmp")
	f, err := createFile(path)
	if err != nil {
		return nil, &Error{Op: "create", Path: path, Err: err}
	}
	if err := os.Remove(path); err != nil {
		_ = f.Close()       // the first error is the one that matters
		_ = os.Remove(path) // Windows removes no open file
		return nil, &Error{Op: "remove", Path: path, Err: err}
	}
	return scratchFile{f}, nil
}

// scratchFile is a port.File without preallocation or monitoring.
type scratchFile struct{ *os.File }

// Size implements port.File.
func (f scratchFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Uncache implements port.File.
func (f scratchFile) Uncache(off, n int64) { uncache(f.File, off, n) }
