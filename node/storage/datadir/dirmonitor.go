package datadir

import (
	"cmp"
	"errors"
	"fmt"
)

// DirMonitor detects that another process has taken away a disk's directories or files.
//
// A directory may be deleted, moved, unmounted or mounted over while the member runs. Writes to
// open files are then lost, although no system call fails. So the disk behaves as if it hung:
// fsyncs, and operations that change or list names, block until the directory is back. Reads never
// block. The member handles this like any stalled disk: it acknowledges nothing, transfers
// leadership, and serves the reads that it can.
//
// The zero value is ready for use. A DirMonitor is not safe for concurrent use.
type DirMonitor struct {
	files map[OpenFile]struct{}
	// dir is the disk's directory while files are open.
	dir DirHandle
	// required are directories that must stay in place, even if no file is open.
	required []DirHandle
	// lastErr is the result of the last check. After Close it is final, and nothing blocks.
	lastErr error
	closed  bool
}

// DirHandle is an open directory handle. Its inode number cannot be reused, so a replacement at its
// path is detectable.
type DirHandle interface {
	// Holds reports the state of the directory's path. If in doubt, it returns PathSame.
	Holds() PathState
	Close()
}

// PathState is the state of a directory's path.
type PathState uint8

// The path leads to the same directory, to nothing, or to a different directory.
const (
	PathSame PathState = iota
	PathMissing
	PathReplaced
)

// OpenFile is a file of the disk.
type OpenFile interface {
	// Written reports whether it was written since it was opened, and Deleted whether it is
	// unlinked.
	Written() bool
	Deleted() bool
	// Truncated reports whether another process has truncated it.
	Truncated() bool
}

// ErrFilesMissing means that a member's files are no longer as it left them: they were deleted,
// moved, unmounted, replaced or mounted over, or its WAL was truncated. The errors of a check wrap
// it.
var ErrFilesMissing = errors.New(
	"its files may lack the latest writes, so save a snapshot before you " +
		"stop the member")

// Errors of a check.
var (
	ErrMissing = fmt.Errorf("its directory was deleted, moved or unmounted; put it back, and "+
		"the member resumes; %w", ErrFilesMissing)
	ErrReplaced = fmt.Errorf("its directory was replaced by another directory; put the right one "+
		"back, and the member resumes; %w", ErrFilesMissing)
	ErrUnlinked = fmt.Errorf("a file that it writes to was deleted; %w", ErrFilesMissing)

	errTruncated = fmt.Errorf("its WAL was truncated by another process, such as a log cleanup "+
		"job; %w", ErrFilesMissing)
)

// Opened registers an opened file. For the first one it calls openDir, which may return nil to skip
// the check of the directory.
func (h *DirMonitor) Opened(f OpenFile, openDir func() DirHandle) {
	if len(h.files) == 0 {
		h.files = map[OpenFile]struct{}{}
		h.dir = openDir()
	}
	h.files[f] = struct{}{}
}

// Closing unregisters a file.
func (h *DirMonitor) Closing(f OpenFile) {
	delete(h.files, f)
	if len(h.files) == 0 && h.dir != nil {
		h.dir.Close()
		h.dir = nil
	}
}

// Dir returns the disk's directory, even if it was moved, or nil while no file is open.
func (h *DirMonitor) Dir() DirHandle { return h.dir }

// Require sets further directories that must stay in place for the disk to work.
func (h *DirMonitor) Require(dirs []DirHandle) { h.required = dirs }

// Close ends all waiting. If err is not nil, blocked and later operations fail with it.
func (h *DirMonitor) Close(err error) {
	h.closed = true
	h.lastErr = err
	h.required = nil
}

// Err returns the result of the last check.
func (h *DirMonitor) Err() error { return h.lastErr }

// Locate returns a function that checks the disk's directories and files. Pass its result to Found.
// Run it without the lock that guards h: the file system may hang, and Close must still work.
func (h *DirMonitor) Locate() (check func() error) {
	if h.closed {
		return func() error { return nil } // the last result is final
	}
	dirs := append([]DirHandle{h.dir}, h.required...)
	var files []OpenFile
	for f := range h.files {
		// The member closes a written file before removing it, but may remove one that it only
		// reads.
		if f.Written() {
			files = append(files, f)
		}
	}
	return func() error { return cmp.Or(checkPaths(dirs, files), checkSizes(files)) }
}

func checkSizes(files []OpenFile) error {
	for _, f := range files {
		if f.Truncated() {
			return errTruncated
		}
	}
	return nil
}

// SetResult records the result of a check, and returns the result in force. If closed is set,
// callers must not wait for the error to clear.
func (h *DirMonitor) SetResult(err error) (closed bool, _ error) {
	if !h.closed {
		h.lastErr = err
	}
	return h.closed, h.lastErr
}

func checkPaths(dirs []DirHandle, files []OpenFile) error {
	for _, dir := range dirs {
		if dir == nil {
			continue
		}
		switch dir.Holds() {
		case PathMissing:
			return ErrMissing
		case PathReplaced:
			return ErrReplaced
		}
	}
	for _, f := range files {
		if f.Deleted() {
			return ErrUnlinked
		}
	}
	return nil
}

// RequiredDirs returns the directories that must stay in place while the member runs: member/, and
// those of the WAL and the snapshots. The last may not exist yet.
func (d *Dir) RequiredDirs() []string {
	return []string{d.memberDir(), d.walPath, d.SnapshotPath()}
}
