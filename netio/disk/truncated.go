package disk

import "io"

// A WAL segment keeps the size with which it was created. If another process truncates it, later
// writes and syncs still succeed, but no start can read them. So the size is checked after every
// sync, and a truncated segment is treated like a deleted one: see datadir.DirMonitor.

// currentSize returns the file's size. lseek is cheaper than fstat, and all I/O here is positional.
func (f *file) currentSize() (int64, error) { return f.f.Seek(0, io.SeekEnd) }

// recordFixedSize records the size below which the file counts as truncated.
func (f *file) recordFixedSize() {
	size, _ := f.currentSize() // 0 after an error, which the first read or write reports
	f.fixedSize = max(size, f.preallocated)
}

// Truncated reports whether the file has ever been found shorter than its fixed size.
func (f *file) Truncated() bool {
	if f.fixedSize == 0 {
		return false
	}
	size, err := f.currentSize()
	if err == nil && size < f.fixedSize {
		f.truncated.Store(true)
	}
	return f.truncated.Load()
}

// write writes to the file. A write that reaches the end would restore the size of a truncated
// file, so the size is checked before it.
func (f *file) write(p []byte, off int64) (int, error) {
	if off+int64(len(p)) >= f.fixedSize {
		f.Truncated()
	}
	return f.f.WriteAt(p, off)
}
