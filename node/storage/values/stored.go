package values

import (
	"fmt"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/store"
)

// The stored form of a value is its frame from the kind on. It does not depend on the frame's
// location, so members exchange it.
const storedOffset = frameHeaderBytes - 1

const (
	// readAheadFactor is how many bytes are read ahead for each byte that is requested.
	readAheadFactor = 16
)

// readAheadBytes is the size of one read ahead.
var readAheadBytes = mark.NewThreshold("values.readAheadBytes", 256, 1<<20)

// StoredReader returns a function that reads stored forms, for a copy of all values. Each result is
// valid until the next call. One goroutine at a time may call it.
//
// A copy reads in key order, which is random in the files. So the reader also passes over the files
// once sequentially, to bring them into the page cache early in the copy, if fitInCache is set.
func (f *Files) StoredReader(fitInCache bool) func(store.Extent) ([]byte, error) {
	ahead := &readAhead{files: f}
	if fitInCache {
		ahead.rest = *f.table.Load()
	}
	var frame []byte
	return func(p store.Extent) (_ []byte, err error) {
		ahead.advance(readAheadFactor * int64(p.Bytes))
		frame, err = f.readFrame(p, frame)
		if err != nil {
			return nil, err
		}
		return frame[storedOffset:], nil
	}
}

// readAhead is a sequential pass over files that discards their data.
type readAhead struct {
	files  *Files
	rest   []*file
	offset int64 // in rest[0]
	credit int64
	buffer []byte
}

// advance reads about so many bytes. It leaves errors to the reads that need the data.
func (r *readAhead) advance(bytes int64) {
	r.credit += bytes
	step := int64(readAheadBytes.Get())
	for ; r.credit >= step && len(r.rest) > 0; r.credit -= step {
		if r.buffer == nil {
			r.buffer = make([]byte, step)
		}
		if h, err := r.files.open(r.rest[0]); err == nil {
			_, _ = h.file.ReadAt(r.buffer, r.offset)
			h.release()
		}
		r.offset += step
		if r.offset >= r.rest[0].bytes.Load() {
			r.rest = r.rest[1:]
			r.offset = 0
		}
	}
}

// DecodeStored appends the value of a stored form that is not a delta. It accepts what ReadExtent
// would. Its error wraps wal.ErrCorrupt.
func (f *Files) DecodeStored(dst, stored []byte, size int) ([]byte, error) {
	switch kind, payload := stored[0], stored[1:]; {
	case kind == kindPlain && len(payload) == size:
		return append(dst, payload...), nil
	case kind == kindCompressed && len(payload) < size:
		return f.Unpack(dst, payload, size)
	}
	return nil, fmt.Errorf("%w: %s", wal.ErrCorrupt, reasonWrongSize)
}

// WriteStored appends a stored form. It is readable after Flush, and lost if any write fails
// before.
func (f *Files) WriteStored(stored []byte) (store.Extent, error) {
	frame, err := f.beginFrame()
	if err != nil {
		return store.Extent{}, err
	}
	return f.endFrame(append(frame, stored[1:]...), stored[0])
}

// Flush writes the values that WriteStored has buffered.
func (f *Files) Flush() error { return f.flush() }
