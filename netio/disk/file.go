package disk

import (
	"errors"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/node/datadir"
)

// zeroAheadBytes is how many bytes behind the written ones are zeroed at a time (see file.zeroed).
const zeroAheadBytes = 1 << 20

// largeWriteBytes is the mean size of writes from which nothing is zeroed ahead. Each byte would be
// written twice, which then costs more than the metadata of a sync.
const largeWriteBytes = 16 << 10

// zeroes is how many of them one call writes. Linux caches a large write in large pages (folios).
// Each later put would make a whole one dirty, and count in /proc/PID/io with all its bytes.
var zeroes [8 << 10]byte

// file is one open file.
type file struct {
	f           *os.File
	path        string
	observeSync func(time.Duration)
	disk        *FileDisk
	// preallocated is the preallocated size in bytes of a file made here; 0 for one that was there before.
	preallocated int64
	written      atomic.Bool // since it was opened
	// initializedEnd is where the blocks end that have been written at all. ext4 and XFS call reserved blocks "unwritten" until something is
	// written there. The first write to such a block makes the next sync commit a change of metadata, too, and take about twice as
	// long. So zeroes are written ahead of the data, a megabyte at once, and nearly every sync is one of plain data.
	// Invariant: no byte at or after zeroed was ever written.
	initializedEnd int64
	// avgWriteBytes is a moving average of the sizes of the writes.
	avgWriteBytes int64
	// fixedSize is the size of a WAL segment, and 0 for other files. See truncated.go.
	fixedSize int64
	truncated atomic.Bool
}

// ReadAt implements port.File.
func (f *file) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.f.ReadAt(p, off)
	if err != nil && !errors.Is(err, io.EOF) {
		err = &Error{Op: "read", Path: f.path, Err: err}
	}
	return n, err
}

// WriteAt implements port.File.
func (f *file) WriteAt(p []byte, off int64) (int, error) {
	if !f.written.Load() {
		f.written.Store(true)
	}
	n, err := f.write(p, off)
	if err != nil {
		return n, &Error{Op: "write", Path: f.path, Err: err}
	}
	f.avgWriteBytes += (int64(n) - f.avgWriteBytes) / 8
	end := off + int64(n)
	if end > f.initializedEnd && f.avgWriteBytes < largeWriteBytes && !f.disk.noSync {
		return n, f.zeroAfter(end)
	}
	f.initializedEnd = max(f.initializedEnd, end)
	return n, nil
}

// zeroAfter writes zeroes ahead of the data, as far as the file was reserved.
func (f *file) zeroAfter(end int64) error {
	const chunk = int64(len(zeroes))
	f.initializedEnd = end
	for to := min(end+zeroAheadBytes, f.preallocated); f.initializedEnd < to; {
		from := f.initializedEnd
		f.initializedEnd = min(from-from%chunk+chunk, to)
		if _, err := f.write(zeroes[:f.initializedEnd-from], from); err != nil {
			return &Error{Op: "write", Path: f.path, Err: err}
		}
	}
	return nil
}

// Uncache implements port.Uncacher.
func (f *file) Uncache(off, n int64) { uncache(f.f, off, n) }

// Size implements port.File.
func (f *file) Size() (int64, error) {
	info, err := f.f.Stat()
	if err != nil {
		return 0, &Error{Op: "stat", Path: f.path, Err: err}
	}
	return info.Size(), nil
}

// Sync implements port.File. To write and sync in one call (RWF_DSYNC), or past the page cache, saves
// next to nothing. To have the kernel sync in the background (io_submit) looks cheaper, but only as
// its own threads then do the work.
func (f *file) Sync() error {
	if err := f.sync(); err != nil || !f.Truncated() {
		return err
	}
	return f.disk.waitForDir()
}

func (f *file) sync() error {
	if err := f.disk.maybeWaitForDir(); err != nil || f.disk.noSync {
		return err
	}
	start := time.Now()
	err := syncData(f.f)
	if f.observeSync != nil {
		f.observeSync(time.Since(start))
	}
	if err != nil {
		return &Error{Op: "sync", Path: f.path, Err: err}
	}
	return nil
}

// Close implements port.File.
func (f *file) Close() error {
	f.disk.monitor.withLock(func(state *datadir.Home) { state.Closing(f) })
	if err := f.f.Close(); err != nil {
		return &Error{Op: "close", Path: f.path, Err: err}
	}
	return nil
}
