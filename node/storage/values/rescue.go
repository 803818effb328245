package values

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

var markRescued = mark.Rare("an externally deleted value file is rewritten")

// Rescue rewrites open files that were deleted externally, and returns their names. Readers do not
// notice such a deletion, but the next startup would.
//
// It skips the file being written, whose deletion the disk itself detects.
func (f *Files) Rescue() (rescued []string, err error) {
	table := *f.table.Load() // load before listing: a file is on disk before it is in the table
	names, err := f.disk.List()
	if err != nil {
		return nil, fmt.Errorf("values: list: %w", err)
	}
	for i, vf := range table {
		name := Name(vf.number)
		if _, exists := slices.BinarySearch(names, name); exists || i == len(table)-1 && vf.number > f.lastPreexisting {
			continue
		}
		h := vf.acquireHandle()
		if h == nil {
			continue // removed meanwhile; otherwise readers report it missing
		}
		markRescued.Hit()
		err := f.rewrite(vf, h.file)
		h.release()
		if err != nil {
			return rescued, fmt.Errorf("values: rewrite %s: %w", name, err)
		}
		rescued = append(rescued, name)
	}
	return rescued, nil
}

// rewrite recreates a file from its open handle. After an error that handle stays open.
func (f *Files) rewrite(vf *file, src port.File) error {
	name := Name(vf.number)
	dst, err := f.disk.Create(name, 0)
	if err != nil {
		return err
	}
	step := int64(syncBytes.Get())
	for offset := int64(0); offset < vf.bytes.Load() && err == nil; offset += step {
		_, err = io.Copy(io.NewOffsetWriter(dst, offset), io.NewSectionReader(src, offset, step))
		if err == nil {
			err = dst.Sync()
		}
	}
	if err = errors.Join(err, dst.Close()); err == nil {
		err = f.disk.SyncDir()
	}
	if err != nil || f.find(vf.number) == nil { // or it was removed meanwhile
		if e := f.disk.Remove(name); !errors.Is(e, port.ErrNotExist) {
			err = errors.Join(err, e)
		}
		return err
	}
	vf.evictHandle()
	f.preopen(vf)
	return nil
}
