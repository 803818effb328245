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

	"github.com/detcd/detcd/node/datadir"
)

// dirMonitor is where the disk's files lie: see datadir.Home. Who has to wait for it waits here.
type dirMonitor struct {
	mu        sync.Mutex
	state     datadir.Home
	lastCheck atomic.Int64 // when a sync has looked last, in nanoseconds
}

// withLock calls a method of datadir.Home.
func (h *dirMonitor) withLock(fn func(*datadir.Home)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	fn(&h.state)
}

// check says what is wrong with where the files are, and whether nobody is to wait until that is mended.
func (h *dirMonitor) check() (closed bool, err error) {
	var probe func() error
	h.withLock(func(state *datadir.Home) { probe = state.Look() })
	probeErr := probe()
	h.withLock(func(state *datadir.Home) { closed, err = state.Found(probeErr) })
	return closed, err
}

// openMoved opens a file of the disk's own directory, wherever that is now.
func (h *dirMonitor) openMoved(name string, dirErr error) (*os.File, error) {
	var handle datadir.Place
	h.withLock(func(state *datadir.Home) { handle = state.Own() })
	if handle == nil {
		return nil, dirErr
	}
	return openAt(handle.(*dirHandle).dir, name)
}

// dirHandle is a directory that is kept open. So nobody else gets its inode, and file systems that make
// inode numbers up as they go (FUSE) keep this one.
type dirHandle struct {
	path string
	dir  *os.File
}

// ErrAstray says that a member's files are not where they were. Dir.Astray returns it, wrapped, and
// Options.ObserveShortage is told it when something waits for the files.
var ErrAstray = datadir.ErrAstray

const (
	// syncCheckInterval is how often syncs look whether the files are still where they were.
	syncCheckInterval = time.Second
	// recheckInterval is the time between two looks. The first one that finds something wrong does not
	// count.
	recheckInterval = 200 * time.Millisecond
)

// openDirHandle returns nil where there is nothing to compare with later. Windows removes and moves no
// directory whose files are open, and keeps one that is open itself from being removed later.
func openDirHandle(path string) datadir.Place {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil
	}
	return &dirHandle{path, dir}
}

// Close implements datadir.Place.
func (p *dirHandle) Close() {
	_ = p.dir.Close() // it was opened for reading, so an error of Close loses nothing
}

// Holds implements datadir.Place.
func (p *dirHandle) Holds() datadir.Sight {
	held, err := p.dir.Stat()
	if err != nil {
		return datadir.Itself
	}
	atPath, err := os.Stat(p.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return datadir.Nothing
	case err == nil && !os.SameFile(held, atPath):
		return datadir.Another
	}
	return datadir.Itself
}

// Written implements datadir.OpenFile.
func (f *file) Written() bool { return f.written.Load() }

// Deleted implements datadir.OpenFile.
func (f *file) Deleted() bool { return unlinked(f.f) }

// track takes notice of a file that was opened.
func (d *FileDisk) track(f *file) *file {
	f.disk = d
	if d.fixedSizes {
		f.recordFixedSize()
	}
	openHandle := func() datadir.Place {
		if d.readOnly {
			return nil
		}
		return openDirHandle(d.dir)
	}
	d.monitor.withLock(func(state *datadir.Home) { state.Opened(f, openHandle) })
	return f
}

// maybeWaitForDir is waitForDir for a sync. It looks now and then.
func (d *FileDisk) maybeWaitForDir() error {
	now := time.Now().UnixNano()
	if last := d.monitor.lastCheck.Load(); now-last >= int64(syncCheckInterval) && d.monitor.lastCheck.CompareAndSwap(last, now) {
		return d.waitForDir()
	}
	return nil
}

// waitForDir waits until the files are where they were. It fails once the data directory is closed.
func (d *FileDisk) waitForDir() error {
	if _, err := d.monitor.check(); err == nil {
		return nil
	}
	d.monitor.lastCheck.Store(0) // other syncs have to wait for the same
	for notified := false; ; notified = true {
		time.Sleep(recheckInterval)
		closed, err := d.monitor.check()
		if err == nil {
			return nil
		}
		if closed {
			return &Error{Op: "write to", Path: d.dir, Err: err}
		}
		if !notified && d.observeShortage != nil {
			d.observeShortage(d.dir, err)
		}
	}
}

// Keep has the directory's disks finish nothing from now on while one of its directories is not
// where it is now: that of the member, that of the log, and that of the snapshots if there is one
// yet. Astray says whether it is so. Call it once, when the member's files are there.
func (d *Dir) Keep() {
	for _, path := range d.Kept() {
		if p := openDirHandle(path); p != nil {
			d.monitored = append(d.monitored, p)
		}
	}
	keep := func(state *datadir.Home) { state.Keep(d.monitored) }
	d.wal.monitor.withLock(keep)
	d.snapshots.monitor.withLock(keep)
}

// Astray says, with ErrAstray, that the files are not where they were, and why. It looks twice
// before it says so, and takes a moment then.
func (d *Dir) Astray() error {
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

// stopMonitoring ends all waits for the directories, and lets go of these. It looks at none of them, as
// one may hang.
func (d *Dir) stopMonitoring() {
	if d.wal == nil || d.snapshots == nil {
		return
	}
	var dirErr error
	collectErr := func(state *datadir.Home) { dirErr = cmp.Or(dirErr, state.Seen()) }
	closeState := func(state *datadir.Home) { state.Close(dirErr) }
	d.wal.monitor.withLock(collectErr)
	d.snapshots.monitor.withLock(collectErr)
	d.wal.monitor.withLock(closeState)
	d.snapshots.monitor.withLock(closeState)
	for _, p := range d.monitored {
		p.Close()
	}
	d.monitored = nil
}
