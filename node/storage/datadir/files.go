package datadir

import (
	"path/filepath"
	"slices"
	"strings"
)

// Files is the part of a file system that a data directory needs. Its errors name the operation and
// the path, and wrap fs.ErrNotExist for a missing file.
type Files interface {
	// List returns a directory's entries, sorted by name.
	List(dir string) ([]Entry, error)
	// Exists reports whether a path exists.
	Exists(path string) bool
	// Size returns the size of a file in bytes.
	Size(path string) (int64, error)
	// Read returns the content of a small file.
	Read(path string) (string, error)
	// Write creates or replaces a small file, atomically and durably.
	Write(path, text string) error
	// MakeDir durably creates a directory and its missing parents.
	MakeDir(dir string) error
	// Move durably renames a file or directory, and creates missing parents.
	Move(from, to string) error
	// Swap exchanges two files or directories, atomically and durably. If the file system cannot,
	// it changes nothing and returns errors.ErrUnsupported.
	Swap(a, b string) error
	// Remove removes a file or an empty directory, durably.
	Remove(path string) error
	// RemoveAll removes a path and its contents.
	RemoveAll(path string) error
}

// Entry is a directory entry.
type Entry struct {
	Name string
	Dir  bool
}

// files adds this package's helpers to Files.
type files struct{ Files }

func (fsys files) isDir(path string) bool {
	entries, _ := fsys.List(filepath.Dir(path)) // an unreadable directory counts as empty
	return slices.Contains(entries, Entry{Name: filepath.Base(path), Dir: true})
}

// hasWAL reports whether a directory has detcd's WAL segments.
func (fsys files) hasWAL(dir string) bool {
	return fsys.containsMatch(dir, func(name string) bool { return isSegment(name) || isOldSegment(name) })
}

func isSegment(name string) bool {
	return strings.HasPrefix(name, "wal-") && strings.HasSuffix(name, ".seg")
}

func isOldSegment(name string) bool {
	return strings.HasPrefix(name, "wal-") && strings.HasSuffix(name, ".log")
}

// containsMatch reports whether a directory has an entry whose name matches.
func (fsys files) containsMatch(dir string, match func(name string) bool) bool {
	entries, _ := fsys.List(dir) // an unreadable directory counts as empty
	return slices.ContainsFunc(entries, func(e Entry) bool { return match(e.Name) })
}

// hasMetadata reports whether a directory has a member's metadata files.
func (fsys files) hasMetadata(dir string) bool {
	return slices.ContainsFunc(legacyMetadataNames, func(name string) bool { return fsys.Exists(filepath.Join(dir, name)) })
}
