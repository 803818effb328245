package disk

import (
	"errors"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/node/storage/datadir"
)

// zeroAheadBytes is how far past the written data a file is zeroed (see file.initializedEnd).
const zeroAheadBytes = 1 << 20

// largeWriteBytes is the average write size at which zeroing stops. Writing each byte twice would
// then cost more than syncing metadata.
const largeWriteBytes = 16 << 10

// zeroes is the buffer for one zeroing write. It is small because Linux caches large writes in
// large folios. Each later put would dirty a whole folio, which counts fully in /proc/PID/io.
var zeroes [8 << 10]byte

// file implements port.File.
type file struct {
	f           *os.File
	path        string
	observeSync func(time.Duration)
	disk        *FileDisk
	// preallocated is the size in bytes given to Create, or 0 for an existing file.
	preallocated int64
	written      atomic.Bool // since it was opened
	// initializedEnd is the end of the blocks that have ever been written. ext4 and XFS mark
	// preallocated blocks as "unwritten". The first write to one makes the next sync commit
	// metadata too, and take about twice as long. Zeroing a megabyte ahead of the data lets nearly
	// every sync write data only.
	//
	// Invariant: no byte at or after initializedEnd was ever written.
	initializedEnd int64
	// avgWriteBytes is a moving average of the write sizes.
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

// zeroAfter writes zeroes ahead of the data, within the preallocated size.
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

// Uncache implements port.File.
func (f *file) Uncache(off, n int64) { uncache(f.f, off, n) }

// Size implements port.File.
func (f *file) Size() (int64, error) {
	info, err := f.f.Stat()
	if err != nil {
		return 0, &Error{Op: "stat", Path: f.path, Err: err}
	}
	return info.Size(), nil
}

// Sync implements port.File. RWF_DSYNC or bypassing the page cache saves almost nothing. An
// asynchronous sync (io_submit) only looks cheaper, as kernel threads then do the work.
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
	f.disk.monitor.withLock(func(state *datadir.DirMonitor) { state.Closing(f) })
	if err := f.f.Close(); err != nil {
		return &Error{Op: "close", Path: f.path, Err: err}
	}
	return nil
}
