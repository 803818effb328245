package offline

import (
	"io"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/node/storage/values"
)

// valuesInMemory returns value files for a process that has no disk to write to. They need not be
// closed.
func valuesInMemory() (*values.Files, error) {
	config, err := core.Config{ID: 1, ClusterID: 1}.WithDefaults() // any IDs
	if err != nil {
		return nil, err
	}
	create := func() (port.File, error) { return new(memoryFile), nil }
	return storage.OpenValues(config, &scratchDisk{create: create, files: map[string]port.File{}})
}

// memoryFile is a port.File in memory, for one goroutine at a time.
type memoryFile struct{ data []byte }

func (f *memoryFile) ReadAt(p []byte, offset int64) (int, error) {
	n := copy(p, f.data[min(offset, int64(len(f.data))):])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memoryFile) WriteAt(p []byte, offset int64) (int, error) {
	if missing := int(offset) + len(p) - len(f.data); missing > 0 {
		f.data = append(f.data, make([]byte, missing)...)
	}
	return copy(f.data[offset:], p), nil
}

func (f *memoryFile) Size() (int64, error) { return int64(len(f.data)), nil }
func (*memoryFile) Sync() error            { return nil }
func (*memoryFile) Uncache(_, _ int64)     {}
func (*memoryFile) Close() error           { return nil }
