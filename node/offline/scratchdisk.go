package offline

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/statemachine/store"
)

// ScratchValues returns value files that vanish with the process, and a function that frees them.
// Where no temporary file can be created, as in a read-only container, values stay in memory.
func (m *Resources) ScratchValues() (store.External, func(), error) {
	config, err := core.Config{ID: 1, ClusterID: 1, Limits: m.Limits}.WithDefaults() // any IDs
	if err != nil {
		return store.External{}, nil, err
	}
	disk := &scratchDisk{create: m.Scratch, files: map[string]port.File{}}
	if !disk.writable() {
		return store.External{}, func() {}, nil
	}
	files, err := storage.OpenValues(config, disk)
	if err != nil {
		return store.External{}, nil, err
	}
	if m.BeginBulk != nil {
		m.BeginBulk(files)
	}
	outside := storage.ExternalOf(&config.Limits, files)
	outside.FilesAllowed = true
	return outside, func() { _ = files.Undo() }, nil // the content is no longer needed
}

// scratchDisk is a port.Disk of anonymous temporary files. Each stays open until it is removed.
type scratchDisk struct {
	create func() (port.File, error)
	files  map[string]port.File
}

func (d *scratchDisk) writable() bool {
	if d.create == nil {
		return false
	}
	probe, err := d.create()
	return err == nil && probe.Close() == nil
}

func (d *scratchDisk) Create(name string, _ int64) (port.File, error) {
	file, err := d.create()
	if err != nil {
		return nil, err
	}
	d.files[name] = file
	return scratchHandle{file}, nil
}

func (d *scratchDisk) Open(name string) (port.File, error) {
	if d.files[name] == nil {
		return nil, port.ErrNotExist
	}
	return scratchHandle{d.files[name]}, nil
}

func (d *scratchDisk) Remove(name string) error {
	file := d.files[name]
	if file == nil {
		return port.ErrNotExist
	}
	delete(d.files, name)
	return file.Close()
}

func (d *scratchDisk) List() ([]string, error) { return slices.Sorted(maps.Keys(d.files)), nil }
func (*scratchDisk) Rename(_, _ string) error  { return errors.ErrUnsupported }
func (*scratchDisk) FreeSpace() (int64, error) { return 0, errors.ErrUnsupported }
func (*scratchDisk) SyncDir() error            { return nil }

// scratchHandle neither syncs nor closes its file.
type scratchHandle struct{ port.File }

func (scratchHandle) Sync() error  { return nil }
func (scratchHandle) Close() error { return nil }

func (h scratchHandle) WriteAt(p []byte, offset int64) (int, error) {
	n, err := h.File.WriteAt(p, offset)
	if err != nil {
		err = fmt.Errorf("%w; set TMPDIR to a directory with more free space", err)
	}
	return n, err
}
