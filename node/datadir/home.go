package datadir

import (
	"cmp"
	"errors"
	"fmt"
)

// Home is the directories in which a disk's files lie.
//
// Somebody may delete them under a running member, move them, unmount their file system or mount
// another one over it. What is written to files that are open already is then lost with them, and
// no system call fails. So a disk that has lost its home finishes nothing any more, as one that
// hangs: whatever is to be durable, or changes or lists names, waits until the directory is back.
// The member knows what to do about a disk that finishes no write. It acknowledges nothing, hands
// leadership over, and serves what it can still read. Reads never wait.
//
// The zero value is ready for use. Its methods are for one caller at a time.
type Home struct {
	files map[OpenFile]struct{}
	// dir is the disk's directory while files are open.
	dir Place
	// required are directories that must stay where they are, whether files are open or not.
	required []Place
	// lastErr is what the last look has found. Once the disk is closed, it stays so, and nobody waits
	// any more.
	lastErr error
	closed  bool
}

// Place is a directory that is kept open. So nobody else gets its number, and it can be told from
// one that lies at its path by now.
type Place interface {
	// Holds says what there is at the directory's path. What can't be told counts as Itself.
	Holds() Sight
	Close()
}

// Sight is what there is at the path of a directory.
type Sight uint8

// What there may be.
const (
	Itself Sight = iota
	Nothing
	Another
)

// OpenFile is a file of the disk.
type OpenFile interface {
	// Written says whether it was written to since it was opened, and Deleted whether it has no name
	// any more.
	Written() bool
	Deleted() bool
}

// sizedFile is an OpenFile that can tell whether another process has truncated it.
type sizedFile interface{ Truncated() bool }

// ErrAstray says that a member's files are not where they were. The errors of a look wrap it.
var ErrAstray = errors.New("its files may lack the latest writes, so save a snapshot before you " +
	"stop the member")

// Errors of a look.
var (
	ErrMissing = fmt.Errorf("its directory was deleted, moved or unmounted; put it back, and "+
		"the member resumes; %w", ErrAstray)
	ErrAnother = fmt.Errorf("its directory was replaced by another directory; put the right one "+
		"back, and the member resumes; %w", ErrAstray)
	ErrUnlinked = fmt.Errorf("a file that it writes to was deleted; %w", ErrAstray)

	errTruncated = fmt.Errorf("its WAL was truncated by another process, such as a log cleanup "+
		"job; %w", ErrAstray)
)

// Opened takes notice of a file that was opened. place opens the directory, for the first of them;
// nil: there is nothing to compare with later.
func (h *Home) Opened(f OpenFile, openDir func() Place) {
	if len(h.files) == 0 {
		h.files = map[OpenFile]struct{}{}
		h.dir = openDir()
	}
	h.files[f] = struct{}{}
}

// Closing takes notice of a file that is being closed.
func (h *Home) Closing(f OpenFile) {
	if delete(h.files, f); len(h.files) == 0 && h.dir != nil {
		h.dir.Close()
		h.dir = nil
	}
}

// Own is the disk's directory, wherever it is now; nil while no file is open.
func (h *Home) Own() Place { return h.dir }

// Keep has the disk work only while these directories are where they are now.
func (h *Home) Keep(dirs []Place) { h.required = dirs }

// Close ends all waits. Unless lost is nil, whatever waits fails with it, and so does all that
// comes later.
func (h *Home) Close(lost error) {
	h.closed, h.lastErr, h.required = true, lost, nil
}

// Seen is what the last look has found.
func (h *Home) Seen() error { return h.lastErr }

// Look returns what finds out what is wrong with where the disk's files are; Found is to be told that. It
// needs no lock that guards the home: a file system may hang there, and the disk must still be closed then.
func (h *Home) Look() (check func() error) {
	if h.closed {
		return func() error { return nil } // what was seen last counts
	}
	dirs := append([]Place{h.dir}, h.required...)
	var files []OpenFile
	for f := range h.files {
		// The member closes what it has written before it removes it. What it only reads, it may
		// remove meanwhile.
		if f.Written() {
			files = append(files, f)
		}
	}
	return func() error { return cmp.Or(checkPaths(dirs, files), checkSizes(files)) }
}

func checkSizes(files []OpenFile) error {
	for _, f := range files {
		if sized, ok := f.(sizedFile); ok && sized.Truncated() {
			return errTruncated
		}
	}
	return nil
}

// Found notes what a look has found, and returns what counts. closed says that nobody is to wait until
// that is mended.
func (h *Home) Found(err error) (closed bool, _ error) {
	if !h.closed {
		h.lastErr = err
	}
	return h.closed, h.lastErr
}

func checkPaths(dirs []Place, files []OpenFile) error {
	for _, p := range dirs {
		if p == nil {
			continue
		}
		switch p.Holds() {
		case Nothing:
			return ErrMissing
		case Another:
			return ErrAnother
		}
	}
	for _, f := range files {
		if f.Deleted() {
			return ErrUnlinked
		}
	}
	return nil
}

// Kept are the directories that must stay where they are while the member runs: its own, that of the
// log, and that of the snapshots if there is one yet.
func (d *Dir) Kept() []string { return []string{d.memberDir(), d.walPath, d.SnapshotPath()} }
