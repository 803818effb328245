package disk

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/node/storage/datadir"
)

// dirMonitor detects that a disk's files are out of place: see ErrFilesMissing. It adds locking to
// datadir.DirMonitor.
type dirMonitor struct {
	mu        sync.Mutex
	state     datadir.DirMonitor
	lastCheck atomic.Int64 // by a sync, in Unix nanoseconds
}

// withLock calls fn with the state locked.
func (m *dirMonitor) withLock(fn func(*datadir.DirMonitor)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fn(&m.state)
}

// check returns an error if the files are not in place. closed means that callers must not wait for
// their return.
func (m *dirMonitor) check() (closed bool, err error) {
	var probe func() error
	m.withLock(func(state *datadir.DirMonitor) { probe = state.Locate() })
	probeErr := probe()
	m.withLock(func(state *datadir.DirMonitor) { closed, err = state.SetResult(probeErr) })
	return closed, err
}

// openMoved opens a file in the disk's original directory, wherever that is now.
func (m *dirMonitor) openMoved(name string, dirErr error) (*os.File, error) {
	var handle datadir.DirHandle
	m.withLock(func(state *datadir.DirMonitor) { handle = state.Dir() })
	if handle == nil {
		return nil, dirErr
	}
	return openAt(handle.(*dirHandle).dir, name)
}

// dirHandle keeps a directory open, so its inode number is not reused, and stays stable on file
// systems that invent such numbers (FUSE).
type dirHandle struct {
	path string
	dir  *os.File
}

// ErrFilesMissing means that a member's files are out of place: deleted, moved, replaced, truncated
// or unmounted. Dir.FilesMissing returns it wrapped, and Options.ObserveShortage receives it when
// an operation waits for them.
var ErrFilesMissing = datadir.ErrFilesMissing

const (
	// syncCheckInterval is how often syncs check that the files are still in place.
	syncCheckInterval = time.Second
	// recheckInterval is the time between checks after a failed one. A single failure is ignored.
	recheckInterval = 200 * time.Millisecond
)

// openDirHandle returns nil if path cannot be monitored. Windows does not remove or move a
// directory with open files, and an open handle would block its later removal.
func openDirHandle(path string) datadir.DirHandle {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil
	}
	return &dirHandle{path, dir}
}

// Close implements datadir.DirHandle.
func (h *dirHandle) Close() {
	_ = h.dir.Close() // read-only, so an error loses nothing
}

// Holds reports whether the path still leads to the open directory. It implements
// datadir.DirHandle.
func (h *dirHandle) Holds() datadir.PathState {
	held, err := h.dir.Stat()
	if err != nil {
		return datadir.PathSame
	}
	atPath, err := os.Stat(h.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return datadir.PathMissing
	case err == nil && !os.SameFile(held, atPath):
		return datadir.PathReplaced
	}
	return datadir.PathSame
}

// Written implements datadir.OpenFile.
func (f *file) Written() bool { return f.written.Load() }

// Deleted implements datadir.OpenFile.
func (f *file) Deleted() bool { return unlinked(f.f) }

// track registers a newly opened file with the monitor.
func (d *FileDisk) track(f *file) *file {
	f.disk = d
	if d.fixedSizes {
		f.recordFixedSize()
	}
	openHandle := func() datadir.DirHandle {
		if d.readOnly {
			return nil
		}
		return openDirHandle(d.dir)
	}
	d.monitor.withLock(func(state *datadir.DirMonitor) { state.Opened(f, openHandle) })
	return f
}

// maybeWaitForDir is waitForDir for syncs. It checks at most once per syncCheckInterval.
func (d *FileDisk) maybeWaitForDir() error {
	now := time.Now().UnixNano()
	if last := d.monitor.lastCheck.Load(); now-last >= int64(syncCheckInterval) && d.monitor.lastCheck.CompareAndSwap(last, now) {
		return d.waitForDir()
	}
	return nil
}

// waitForDir waits until the files are in place. It fails if the data directory is closed first.
func (d *FileDisk) waitForDir() error {
	if _, err := d.monitor.check(); err == nil {
		return nil
	}
	d.monitor.lastCheck.Store(0) // so that other syncs wait too
	for notified := false; ; notified = true {
		time.Sleep(recheckInterval)
		closed, err := d.monitor.check()
		if err == nil {
			return nil
		}
		if closed {
			return &Error{Op: "write to", Path: d.dir, Err: err}
		}
		if !notified && d.onWait != nil {
			d.onWait(d.dir, err)
		}
	}
}

// StartMonitoring starts monitoring the member, WAL and (if it exists) snapshot directories. While
// one is missing or replaced, the disks complete no writes, and FilesMissing returns an error. Call
// it once, after the member's files exist.
func (d *Dir) StartMonitoring() {
	for _, path := range d.RequiredDirs() {
		if handle := openDirHandle(path); handle != nil {
			d.monitored = append(d.monitored, handle)
		}
	}
	keep := func(state *datadir.DirMonitor) { state.Require(d.monitored) }
	d.wal.monitor.withLock(keep)
	d.snapshots.monitor.withLock(keep)
}

// FilesMissing returns an error that wraps ErrFilesMissing if the files are out of place. It
// confirms a failure by a second check, after a short delay.
func (d *Dir) FilesMissing() error {
	check := func() error {
		_, err := d.wal.monitor.check()
		if err == nil {
			_, err = d.snapshots.monitor.check()
		}
		return err
	}
	if check() == nil {
		return nil
	}
	time.Sleep(recheckInterval)
	return check()
}

// stopMonitoring ends all waits for the directories, and closes their handles. It checks none of
// them, as that may hang.
func (d *Dir) stopMonitoring() {
	if d.wal == nil || d.snapshots == nil {
		return
	}
	var dirErr error
	collectErr := func(state *datadir.DirMonitor) { dirErr = cmp.Or(dirErr, state.Err()) }
	closeState := func(state *datadir.DirMonitor) { state.Close(dirErr) }
	d.wal.monitor.withLock(collectErr)
	d.snapshots.monitor.withLock(collectErr)
	d.wal.monitor.withLock(closeState)
	d.snapshots.monitor.withLock(closeState)
	for _, handle := range d.monitored {
		handle.Close()
	}
	d.monitored = nil
}
