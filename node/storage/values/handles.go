package values

import (
	"fmt"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// handleCache holds the files that are open for reading. Each file is assigned one slot, which
// bounds the number of open files. Files share a slot only if there are more files than slots.
//
// A file is opened as soon as it exists. So its values can still be read, and backed up, if the
// data directory is deleted.
type handleCache struct {
	slots []atomic.Pointer[handle]
}

// minOpenFiles is the number of slots without Options.ExtraOpenFiles.
var minOpenFiles = mark.NewThreshold("values.minOpenFiles", 1, 64)

// handle is a reference-counted open file.
type handle struct {
	file   port.File
	number uint32
	refs   atomic.Int64 // includes the cache slot's reference; 0 once closed
}

// leastUsedSlot returns the slot that is assigned to the fewest files.
func (h *handleCache) leastUsedSlot(table []*file) *atomic.Pointer[handle] {
	uses := map[*atomic.Pointer[handle]]int{} // never iterated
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
		_ = h.file.Close() // read-only, so an error is harmless
	}
}

// cacheHandle stores h in the file's slot. The evicted handle is closed after its last read.
func (f *file) cacheHandle(h *handle) {
	h.refs.Add(1)
	if evicted := f.slot.Swap(h); evicted != nil {
		evicted.release()
	}
}

// evictHandle closes the file after its last read.
func (f *file) evictHandle() {
	h := f.slot.Load()
	if h != nil && h.number == f.number && f.slot.CompareAndSwap(h, nil) {
		h.release()
	}
}

// evictAll closes all files after their last reads.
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
	if f.find(vf.number) == nil { // a concurrent remove missed this handle
		vf.evictHandle()
	}
	return h, nil
}

// preopen opens a file before its first read. If that fails, the first reader retries.
func (f *Files) preopen(vf *file) {
	if h, err := f.open(vf); err == nil {
		h.release()
	}
}

// KeepOpen opens the files that Open found. It is for a running member, which closes them.
func (f *Files) KeepOpen() {
	for _, vf := range *f.table.Load() {
		f.preopen(vf)
	}
}
