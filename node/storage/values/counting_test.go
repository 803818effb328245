package values

import (
	"sync/atomic"

	"github.com/detcd/detcd/node/port"
)

// counting is a disk that counts its open files, and notices a file that is used after its end.
type counting struct {
	port.Disk
	open, most, late atomic.Int64
}

type countedFile struct {
	port.File
	disk   *counting
	closed atomic.Bool
}

func (d *counting) Open(name string) (port.File, error) { return d.counted(d.Disk.Open(name)) }

func (d *counting) Create(name string, size int64) (port.File, error) {
	return d.counted(d.Disk.Create(name, size))
}

func (d *counting) counted(f port.File, err error) (port.File, error) {
	if err != nil {
		return nil, err
	}
	n := d.open.Add(1)
	for most := d.most.Load(); n > most && !d.most.CompareAndSwap(most, n); most = d.most.Load() {
	}
	return &countedFile{File: f, disk: d}, nil
}

func (f *countedFile) ReadAt(p []byte, off int64) (int, error) {
	if f.closed.Load() {
		f.disk.late.Add(1)
	}
	n, err := f.File.ReadAt(p, off)
	if f.closed.Load() {
		f.disk.late.Add(1)
	}
	return n, err
}

func (f *countedFile) Close() error {
	if f.closed.Swap(true) {
		f.disk.late.Add(1)
	}
	f.disk.open.Add(-1)
	return f.File.Close()
}
