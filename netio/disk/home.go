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

// home is where the disk's files lie: see datadir.Home. Who has to wait for it waits here.
type home struct {
	mu     sync.Mutex
	of     datadir.Home
	looked atomic.Int64 // when a sync has looked last, in nanoseconds
}

// guarded calls a method of datadir.Home.
func (h *home) guarded(call func(*datadir.Home)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	call(&h.of)
}

// look says what is wrong with where the files are, and whether nobody is to wait until that is mended.
func (h *home) look() (closed bool, err error) {
	var looks func() error
	h.guarded(func(of *datadir.Home) { looks = of.Look() })
	saw := looks()
	h.guarded(func(of *datadir.Home) { closed, err = of.Found(saw) })
	return closed, err
}

// openAstray opens a file of the disk's own directory, wherever that is now.
func (h *home) openAstray(name string, astray error) (*os.File, error) {
	var own datadir.Place
	h.guarded(func(of *datadir.Home) { own = of.Own() })
	if own == nil {
		return nil, astray
	}
	return openIn(own.(*place).dir, name)
}

// place is a directory that is kept open. So nobody else gets its inode, and file systems that make
// inode numbers up as they go (FUSE) keep this one.
type place struct {
	path string
	dir  *os.File
}

// ErrAstray says that a member's files are not where they were. Dir.Astray returns it, wrapped, and
// Options.ObserveShortage is told it when something waits for the files.
var ErrAstray = datadir.ErrAstray

const (
	// lookEvery is how often syncs look whether the files are still where they were.
	lookEvery = time.Second
	// homePause is the time between two looks. The first one that finds something wrong does not
	// count.
	homePause = 200 * time.Millisecond
)

// openPlace returns nil where there is nothing to compare with later. Windows removes and moves no
// directory whose files are open, and keeps one that is open itself from being removed later.
func openPlace(path string) datadir.Place {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil
	}
	return &place{path, dir}
}

// Close implements datadir.Place.
func (p *place) Close() {
	_ = p.dir.Close() // it was opened for reading, so an error of Close loses nothing
}

// Holds implements datadir.Place.
func (p *place) Holds() datadir.Sight {
	own, err := p.dir.Stat()
	if err != nil {
		return datadir.Itself
	}
	there, err := os.Stat(p.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return datadir.Nothing
	case err == nil && !os.SameFile(own, there):
		return datadir.Another
	}
	return datadir.Itself
}

// Written implements datadir.OpenFile.
func (f *file) Written() bool { return f.written.Load() }

// Deleted implements datadir.OpenFile.
func (f *file) Deleted() bool { return unlinked(f.f) }

// opened takes notice of a file that was opened.
func (d *FileDisk) opened(f *file) *file {
	f.disk = d
	if d.fixedSizes {
		f.fixSize()
	}
	place := func() datadir.Place {
		if d.readOnly {
			return nil
		}
		return openPlace(d.dir)
	}
	d.home.guarded(func(of *datadir.Home) { of.Opened(f, place) })
	return f
}

// lookForHome is awaitHome for a sync. It looks now and then.
func (d *FileDisk) lookForHome() error {
	now := time.Now().UnixNano()
	if last := d.home.looked.Load(); now-last >= int64(lookEvery) && d.home.looked.CompareAndSwap(last, now) {
		return d.awaitHome()
	}
	return nil
}

// awaitHome waits until the files are where they were. It fails once the data directory is closed.
func (d *FileDisk) awaitHome() error {
	if _, err := d.home.look(); err == nil {
		return nil
	}
	d.home.looked.Store(0) // other syncs have to wait for the same
	for told := false; ; told = true {
		time.Sleep(homePause)
		closed, err := d.home.look()
		if err == nil {
			return nil
		}
		if closed {
			return &Error{Op: "write to", Path: d.dir, Err: err}
		}
		if !told && d.observeShortage != nil {
			d.observeShortage(d.dir, err)
		}
	}
}

// Keep has the directory's disks finish nothing from now on while one of its directories is not
// where it is now: that of the member, that of the log, and that of the snapshots if there is one
// yet. Astray says whether it is so. Call it once, when the member's files are there.
func (d *Dir) Keep() {
	for _, path := range d.Kept() {
		if p := openPlace(path); p != nil {
			d.kept = append(d.kept, p)
		}
	}
	keep := func(of *datadir.Home) { of.Keep(d.kept) }
	d.wal.home.guarded(keep)
	d.snapshots.home.guarded(keep)
}

// Astray says, with ErrAstray, that the files are not where they were, and why. It looks twice
// before it says so, and takes a moment then.
func (d *Dir) Astray() error {
	look := func() error {
		_, err := d.wal.home.look()
		if err == nil {
			_, err = d.snapshots.home.look()
		}
		return err
	}
	if look() == nil {
		return nil
	}
	time.Sleep(homePause)
	return look()
}

// release ends all waits for the directories, and lets go of these. It looks at none of them, as
// one may hang.
func (d *Dir) release() {
	if d.wal == nil || d.snapshots == nil {
		return
	}
	var lost error
	see := func(of *datadir.Home) { lost = cmp.Or(lost, of.Seen()) }
	end := func(of *datadir.Home) { of.Close(lost) }
	d.wal.home.guarded(see)
	d.snapshots.home.guarded(see)
	d.wal.home.guarded(end)
	d.snapshots.home.guarded(end)
	for _, p := range d.kept {
		p.Close()
	}
	d.kept = nil
}
