package values

import (
	"fmt"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/node/port"
)

// handleCache are the files that are open for reading. Each file has one place where it may stay open,
// so there are never more than places. Files share a place only where there are more than that.
//
// A file is opened as soon as it is there. So its values can still be read, and saved in a backup,
// when somebody deletes the data directory.
type handleCache struct {
	slots [64]atomic.Pointer[handle]
}

// handle is an open file. The last one who uses it closes it.
type handle struct {
	file   port.File
	number uint32
	refs   atomic.Int64 // the place that holds it is one of them; 0: it is closed
}

// leastUsedSlot returns the place that the fewest files of a table have.
func (h *handleCache) leastUsedSlot(table []*file) *atomic.Pointer[handle] {
	uses := map[*atomic.Pointer[handle]]int{} // looked up, never ranged
	for _, vf := range table {
		uses[vf.slot]++
	}
	best := &h.slots[0]
	for i := range h.slots {
		if slot := &h.slots[i]; uses[slot] < uses[best] {
			best = slot
		}
	}
	return best
}

// acquireHandle returns the file's handle, or nil if it is not open. The caller releases it.
func (f *file) acquireHandle() *handle {
	h := f.slot.Load()
	if h == nil || h.number != f.number {
		return nil
	}
	for {
		refs := h.refs.Load()
		if refs == 0 {
			return nil
		}
		if h.refs.CompareAndSwap(refs, refs+1) {
			return h
		}
	}
}

func (h *handle) release() {
	if h.refs.Add(-1) == 0 {
		_ = h.file.Close() // it was opened for reading, so an error loses nothing
	}
}

// cacheHandle keeps a file open for others. Another one that had its place is closed once nobody reads it.
func (f *file) cacheHandle(h *handle) {
	h.refs.Add(1)
	if evicted := f.slot.Swap(h); evicted != nil {
		evicted.release()
	}
}

// evictHandle closes a file, once nobody reads it.
func (f *file) evictHandle() {
	h := f.slot.Load()
	if h != nil && h.number == f.number && f.slot.CompareAndSwap(h, nil) {
		h.release()
	}
}

// evictAll closes all files, once nobody reads them.
func (h *handleCache) evictAll() {
	for i := range h.slots {
		if cached := h.slots[i].Swap(nil); cached != nil {
			cached.release()
		}
	}
}

// open returns a file's handle, which the caller releases.
func (f *Files) open(vf *file) (*handle, error) {
	if h := vf.acquireHandle(); h != nil {
		return h, nil
	}
	file, err := f.disk.Open(Name(vf.number))
	if err != nil {
		return nil, fmt.Errorf("values: open %s: %w", Name(vf.number), err)
	}
	h := &handle{file: file, number: vf.number}
	h.refs.Store(1)
	vf.cacheHandle(h)
	if f.find(vf.number) == nil { // removed in the meantime, by one who did not see this file open
		vf.evictHandle()
	}
	return h, nil
}

// preopen opens a file before anybody reads it. Where that fails, the first reader tries again.
func (f *Files) preopen(vf *file) {
	if h, err := f.open(vf); err == nil {
		h.release()
	}
}

// KeepOpen opens the files that Open has found. It is for a running member, which closes them.
func (f *Files) KeepOpen() {
	for _, vf := range *f.table.Load() {
		f.preopen(vf)
	}
}
