package values

import (
	"fmt"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/node/port"
)

// handles are the files that are open for reading. Each file has one place where it may stay open,
// so there are never more than places. Files share a place only where there are more than that.
//
// A file is opened as soon as it is there. So its values can still be read, and saved in a backup,
// when somebody deletes the data directory.
type handles struct {
	places [64]atomic.Pointer[handle]
}

// handle is an open file. The last one who uses it closes it.
type handle struct {
	file   port.File
	number uint32
	users  atomic.Int64 // the place that holds it is one of them; 0: it is closed
}

// leastUsed returns the place that the fewest files of a table have.
func (h *handles) leastUsed(table []*file) *atomic.Pointer[handle] {
	uses := map[*atomic.Pointer[handle]]int{} // looked up, never ranged
	for _, known := range table {
		uses[known.place]++
	}
	least := &h.places[0]
	for i := range h.places {
		if place := &h.places[i]; uses[place] < uses[least] {
			least = place
		}
	}
	return least
}

// take returns the file's handle, or nil if it is not open. The caller releases it.
func (f *file) take() *handle {
	open := f.place.Load()
	if open == nil || open.number != f.number {
		return nil
	}
	for {
		users := open.users.Load()
		if users == 0 {
			return nil
		}
		if open.users.CompareAndSwap(users, users+1) {
			return open
		}
	}
}

func (h *handle) release() {
	if h.users.Add(-1) == 0 {
		_ = h.file.Close() // it was opened for reading, so an error loses nothing
	}
}

// keep keeps a file open for others. Another one that had its place is closed once nobody reads it.
func (f *file) keep(open *handle) {
	open.users.Add(1)
	if before := f.place.Swap(open); before != nil {
		before.release()
	}
}

// drop closes a file, once nobody reads it.
func (f *file) drop() {
	open := f.place.Load()
	if open != nil && open.number == f.number && f.place.CompareAndSwap(open, nil) {
		open.release()
	}
}

// dropAll closes all files, once nobody reads them.
func (h *handles) dropAll() {
	for i := range h.places {
		if open := h.places[i].Swap(nil); open != nil {
			open.release()
		}
	}
}

// open returns a file's handle, which the caller releases.
func (f *Files) open(known *file) (*handle, error) {
	if open := known.take(); open != nil {
		return open, nil
	}
	file, err := f.disk.Open(Name(known.number))
	if err != nil {
		return nil, fmt.Errorf("values: open %s: %w", Name(known.number), err)
	}
	open := &handle{file: file, number: known.number}
	open.users.Store(1)
	known.keep(open)
	if f.find(known.number) == nil { // removed in the meantime, by one who did not see this file open
		known.drop()
	}
	return open, nil
}

// keepOpen opens a file before anybody reads it. Where that fails, the first reader tries again.
func (f *Files) keepOpen(known *file) {
	if open, err := f.open(known); err == nil {
		open.release()
	}
}

// KeepOpen opens the files that Open has found. It is for a running member, which closes them.
func (f *Files) KeepOpen() {
	for _, known := range *f.table.Load() {
		f.keepOpen(known)
	}
}
