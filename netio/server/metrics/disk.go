package metrics

import (
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/values"
)

// snapshotPrefix begins the name of a snapshot file, also while it is written. Their directory also
// holds the watermark, the timeline and value files.
const snapshotPrefix = "snap-"

// observedDisk reports file writes for the metrics, and reads for the startup progress. Each
// callback may be nil.
type observedDisk struct {
	port.Disk
	// onWrite receives the size and duration of each write.
	onWrite func(n int, took time.Duration)
	// onClose receives the total write and sync times of a written snapshot file, when it is closed.
	onClose func(writes, syncs time.Duration)
	// onRead receives the file, its name and the size of each read.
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
	if values.IsFile(name) { // not a snapshot, and constantly read by clients
		return yieldingFile{f}, nil
	}
	return &observedFile{File: f, name: name, disk: &o}, nil
}

// yieldingFile yields the CPU after each read. A large range request decompresses thousands of
// values in sequence, and small requests would otherwise wait for its time slice to end.
type yieldingFile struct{ port.File }

// ReadAt implements port.File.
func (f yieldingFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	runtime.Gosched()
	return n, err
}

type observedFile struct {
	port.File
	name                  string
	disk                  *observedDisk
	written               atomic.Bool
	writeNanos, syncNanos atomic.Int64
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
	f.writeNanos.Add(int64(took))
	if f.disk.onWrite != nil {
		f.disk.onWrite(n, took)
	}
	return n, err
}

// Sync implements port.File.
func (f *observedFile) Sync() error {
	start := time.Now()
	err := f.File.Sync()
	f.syncNanos.Add(int64(time.Since(start)))
	return err
}

// Close implements port.File.
func (f *observedFile) Close() error {
	if f.disk.onClose != nil && f.written.Load() && strings.HasPrefix(f.name, snapshotPrefix) {
		f.disk.onClose(time.Duration(f.writeNanos.Load()), time.Duration(f.syncNanos.Load()))
	}
	return f.File.Close()
}
