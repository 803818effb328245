package datadir

import (
	"path/filepath"
	"slices"
	"strings"
)

// Files is the file system, as far as a data directory needs it. Its errors name what was tried,
// and where. errors.Is sees fs.ErrNotExist in them, where that is the reason.
type Files interface {
	// List returns what is in a directory, sorted by name.
	List(dir string) ([]Entry, error)
	// Exists says whether there is anything at a path.
	Exists(path string) bool
	// Size returns the size of a file in bytes.
	Size(path string) (int64, error)
	// Read returns the content of a short text.
	Read(path string) (string, error)
	// Write makes a short text durable, as a whole or not at all. One that is there is replaced.
	Write(path, text string) error
	// MakeDir makes a directory durable, with those above it that are missing.
	MakeDir(dir string) error
	// Move moves a file or a directory, durably, into a directory that may have to be made.
	Move(from, to string) error
	// Swap puts each of two files or directories in the place of the other, durably and in one step.
	// errors.ErrUnsupported: that can't be done here, and nothing was changed.
	Swap(a, b string) error
	// Remove removes a file or an empty directory, durably.
	Remove(path string) error
	// RemoveAll removes whatever there is at a path.
	RemoveAll(path string) error
}

// Entry is something in a directory.
type Entry struct {
	Name string
	Dir  bool
}

// files has what is asked of the file system again and again.
type files struct{ Files }

func (fsys files) isDir(path string) bool {
	entries, _ := fsys.List(filepath.Dir(path)) // as in holds
	return slices.Contains(entries, Entry{Name: filepath.Base(path), Dir: true})
}

// hasWAL says whether there are segments of a WAL in a directory.
func (fsys files) hasWAL(dir string) bool {
	return fsys.containsMatch(dir, func(name string) bool { return isSegment(name) || isOldSegment(name) })
}

func isSegment(name string) bool {
	return strings.HasPrefix(name, "wal-") && strings.HasSuffix(name, ".seg")
}

func isOldSegment(name string) bool {
	return strings.HasPrefix(name, "wal-") && strings.HasSuffix(name, ".log")
}

// containsMatch says whether there is something with such a name in a directory.
func (fsys files) containsMatch(dir string, match func(name string) bool) bool {
	entries, _ := fsys.List(dir) // one that can't be read has none, as far as one can tell
	return slices.ContainsFunc(entries, func(e Entry) bool { return match(e.Name) })
}

// hasMetadata says whether there are notes about a member in a directory.
func (fsys files) hasMetadata(dir string) bool {
	return slices.ContainsFunc(legacyMetadataNames, func(name string) bool { return fsys.Exists(filepath.Join(dir, name)) })
}
