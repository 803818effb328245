package metrics

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/values"
)

// fileObserver is a disk that reports what is written to its files, for the metrics, and what is read, for who waits for a start.
type fileObserver struct {
	port.Disk
	// wrote is told of each write: how many bytes, and how long it took. Nil: nobody is.
	wrote func(n int, took time.Duration)
	// closed is called when a file that was written to is closed. It is told how long the file's writes and syncs took. Nil: nobody is.
	closed func(busy time.Duration)
	// read is told of each read: the file, its name, and how many bytes. Nil: nobody is.
	read func(f port.File, name string, n int)
}

var _ port.Disk = fileObserver{}

// Create implements port.Disk.
func (o fileObserver) Create(name string, size int64) (port.File, error) {
	f, err := o.Disk.Create(name, size)
	return o.observed(name, f, err)
}

// Open implements port.Disk.
func (o fileObserver) Open(name string) (port.File, error) {
	f, err := o.Disk.Open(name)
	return o.observed(name, f, err)
}

func (o fileObserver) observed(name string, f port.File, err error) (port.File, error) {
	if err != nil {
		return nil, err
	}
	if values.IsFile(name) { // it is no snapshot, and clients read it all the time
		return politeFile{f}, nil
	}
	return &observedFile{File: f, name: name, observer: &o}, nil
}

// politeFile has others go first after each read. Who lists all objects reads and unpacks thousands of
// values, one after the other; small requests would wait until its time is over.
type politeFile struct{ port.File }

// ReadAt implements port.File.
func (f politeFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	runtime.Gosched()
	return n, err
}

type observedFile struct {
	port.File
	name     string
	observer *fileObserver
	written  atomic.Bool
	busy     atomic.Int64 // nanoseconds
}

// ReadAt implements port.File.
func (f *observedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if f.observer.read != nil {
		f.observer.read(f.File, f.name, n)
	}
	return n, err
}

// WriteAt implements port.File.
func (f *observedFile) WriteAt(p []byte, off int64) (int, error) {
	start := time.Now()
	n, err := f.File.WriteAt(p, off)
	took := time.Since(start)
	f.written.Store(true)
	f.busy.Add(int64(took))
	if f.observer.wrote != nil {
		f.observer.wrote(n, took)
	}
	return n, err
}

// Sync implements port.File.
func (f *observedFile) Sync() error {
	start := time.Now()
	err := f.File.Sync()
	f.busy.Add(int64(time.Since(start)))
	return err
}

// Uncache implements port.Uncacher.
func (f *observedFile) Uncache(off, n int64) { port.Uncache(f.File, off, n) }

// Close implements port.File.
func (f *observedFile) Close() error {
	if f.observer.closed != nil && f.written.Load() {
		f.observer.closed(time.Duration(f.busy.Load()))
	}
	return f.File.Close()
}

// Uncache implements port.Uncacher.
func (f politeFile) Uncache(off, n int64) { port.Uncache(f.File, off, n) }
