package cluster

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// Damaged reports whether bits were flipped in the member's files since it was last wiped. Such a
// member may exit with code 1 whenever it detects the corruption.
func (m *Member) Damaged() bool { return m.damaged.Load() }

// FlipBit flips one bit in one of the member's files, and returns the location. It returns "" if it
// found none, as a running member creates and removes files.
func (m *Member) FlipBit(r *rand.Rand) string {
	files := listFiles(filepath.Join(m.Dir, "member"))
	for attempt := 0; attempt < 100 && len(files) > 0; attempt++ {
		f := files[r.IntN(len(files))]
		if f.bytes == 0 {
			continue
		}
		if offset := r.Int64N(f.bytes); m.flipAt(f.path, offset, 1<<r.IntN(8)) {
			return fmt.Sprintf("%s at %d", filepath.Base(f.path), offset)
		}
	}
	return ""
}

// flipAt skips zero bytes, as most of them are preallocated WAL space.
func (m *Member) flipAt(path string, offset int64, bit byte) bool {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], offset); err != nil || b[0] == 0 {
		return false
	}
	m.damaged.Store(true)
	_, err = f.WriteAt([]byte{b[0] ^ bit}, offset)
	return err == nil
}

type file struct {
	path  string
	bytes int64
}

// listFiles returns the regular files under dir, except those removed during the walk.
func listFiles(dir string) (files []file) {
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if info, err := d.Info(); err == nil {
				files = append(files, file{path, info.Size()})
			}
		}
		return nil
	})
	return files
}
