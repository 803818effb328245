package metrics

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/values"
)

// observedDisk is a disk that reports what is written to its files, for the metrics, and what is read, for who waits for a start.
type observedDisk struct {
	port.Disk
	// onWrite is told of each write: how many bytes, and how long it took. Nil: nobody is.
	onWrite func(n int, took time.Duration)
	// onClose is called when a file that was written to is closed. It is told how long the file's writes and syncs took. Nil: nobody is.
	onClose func(busy time.Duration)
	// onRead is told of each read: the file, its name, and how many bytes. Nil: nobody is.
	onRead func(f port.File, name string, n int)
}

var _ port.Disk = observedDisk{}

// Create implements port.Disk.
func (o observedDisk) Create(name string, size int64) (port.File, error) {
	f, err := o.Disk.Create(name, size)
	return o.wrap(name, f, err)
}

// Open implements port.Disk.
func (o observedDisk) Open(name string) (port.File, error) {
	f, err := o.Disk.Open(name)
	return o.wrap(name, f, err)
}

func (o observedDisk) wrap(name string, f port.File, err error) (port.File, error) {
	if err != nil {
		return nil, err
	}
	if values.IsFile(name) { // it is no snapshot, and clients read it all the time
		return yieldingFile{f}, nil
	}
	return &observedFile{File: f, name: name, disk: &o}, nil
}

// yieldingFile has others go first after each read. Who lists all objects reads and unpacks thousands of
// values, one after the other; small requests would wait until its time is over.
type yieldingFile struct{ port.File }

// ReadAt implements port.File.
func (f yieldingFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	runtime.Gosched()
	return n, err
}

type observedFile struct {
	port.File
	name    string
	disk    *observedDisk
	written atomic.Bool
	ioNanos atomic.Int64 // nanoseconds
}

// ReadAt implements port.File.
func (f *observedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if f.disk.onRead != nil {
		f.disk.onRead(f.File, f.name, n)
	}
	return n, err
}

// WriteAt implements port.File.
func (f *observedFile) WriteAt(p []byte, off int64) (int, error) {
	start := time.Now()
	n, err := f.File.WriteAt(p, off)
	took := time.Since(start)
	f.written.Store(true)
	f.ioNanos.Add(int64(took))
	if f.disk.onWrite != nil {
		f.disk.onWrite(n, took)
	}
	return n, err
}

// Sync implements port.File.
func (f *observedFile) Sync() error {
	start := time.Now()
	err := f.File.Sync()
	f.ioNanos.Add(int64(time.Since(start)))
	return err
}

// Uncache implements port.Uncacher.
func (f *observedFile) Uncache(off, n int64) { port.Uncache(f.File, off, n) }

// Close implements port.File.
func (f *observedFile) Close() error {
	if f.disk.onClose != nil && f.written.Load() {
		f.disk.onClose(time.Duration(f.ioNanos.Load()))
	}
	return f.File.Close()
}

// Uncache implements port.Uncacher.
func (f yieldingFile) Uncache(off, n int64) { port.Uncache(f.File, off, n) }
