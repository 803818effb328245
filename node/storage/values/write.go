package values

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/store"
)

// Value is a key-value to be written.
type Value struct {
	// KeyValue is an encoded mvccpb.KeyValue.
	KeyValue []byte
	// DeltaBase is an optional delta base, such as the next newer version of the key. Only the
	// delta is stored if that saves much space.
	DeltaBase []byte
	// DeltaOnly means that the value is already stored, and is rewritten only as a delta. If
	// no delta is small enough, Write skips the value, and returns a zero piece.
	DeltaOnly bool
}

// syncBytes is the amount written between fsyncs. A WAL fsync on the same disk waits for that
// much.
var syncBytes = mark.NewThreshold("values.syncBytes", 512, 1<<20)

// writeBufferBytes is the size of the write buffer.
var writeBufferBytes = mark.NewThreshold("values.writeBufferBytes", 64, 256<<10)

// writer is the state of the file being written.
type writer struct {
	lastNumber uint32 // highest file number ever used
	file       *file  // nil if no file is open
	out        port.File
	published  bool   // the file is in the table, visible to readers
	buffer     []byte // unwritten bytes
	offset     int64  // file offset of buffer
	synced     int64  // the file is synced up to this offset
	dirDirty   bool   // the directory has changed since its last fsync
	syncErr    error  // a failed fsync, after which earlier writes may be lost
}

// syncError wraps a failed fsync. It never matches port.ErrNoSpace: that error is transient,
// whereas values may be lost after this one.
type syncError struct{ error }

func (e syncError) Is(target error) bool {
	return target != port.ErrNoSpace && errors.Is(e.error, target)
}

// Write appends values. It returns their locations, and which of them are deltas that need
// DeltaBase to be read. They are readable at once, and durable after Sync. plain disables
// compression and delta encoding.
//
// After an error, no value of this call is stored, and earlier values remain.
func (f *Files) Write(values []Value, plain bool) (
	pieces []store.Extent, isDelta []bool, err error,
) {
	pieces, isDelta = make([]store.Extent, len(values)), make([]bool, len(values))
	plain = plain || f.StoresPlain()
	var packed []packedValue
	if f.bulk != nil && !plain && len(values) > 1 {
		packed = f.bulk.pack(values)
	}
	for i, v := range values {
		frame, err := f.beginFrame()
		if err != nil {
			return nil, nil, err
		}
		kind := byte(kindPlain)
		switch {
		case plain:
			frame = append(frame, v.KeyValue...)
		case packed != nil:
			frame = append(frame, packed[i].payload...)
			kind, err = packed[i].kind, packed[i].err
		default:
			frame, kind, err = f.packer.append(frame, v)
		}
		if err != nil {
			return nil, nil, err
		}
		if v.DeltaOnly && kind != kindDelta {
			continue
		}
		pieces[i], err = f.endFrame(frame, kind)
		if err != nil {
			return nil, nil, err
		}
		isDelta[i] = kind == kindDelta
	}
	if err := f.flush(); err != nil {
		return nil, nil, err
	}
	return pieces, isDelta, nil
}

// ampleSpaceFactor is how many times the size of the files must be free for plain values.
const ampleSpaceFactor = 8

var markStoredPlain = mark.New("values are not compressed, as their files are small")

// StoresPlain reports whether Write now stores values as they are; see Options.PlainBytes.
func (f *Files) StoresPlain() bool {
	var total int64
	for _, vf := range *f.table.Load() {
		total += vf.bytes.Load()
		if total >= f.options.PlainBytes {
			break
		}
	}
	if total >= f.options.PlainBytes {
		return false
	}
	free, err := f.disk.FreeSpace()
	plain := err != nil || free >= ampleSpaceFactor*total
	markStoredPlain.HitIf(plain)
	return plain
}

// Copy copies pieces verbatim, each to a file other than its own, so that their files can be
// removed. The old pieces remain. An error has the same effect as in Write. A wal.CorruptError
// refers to a source piece.
func (f *Files) Copy(pieces []store.Extent) ([]store.Extent, error) {
	w := &f.writer
	for _, p := range pieces {
		if w.file != nil && w.file.number == p.File {
			if err := f.finishFile(); err != nil {
				return nil, err
			}
		}
	}
	copies := make([]store.Extent, len(pieces))
	var srcFrame []byte
	for i, p := range pieces {
		var err error
		if srcFrame, err = f.readFrame(p, srcFrame); err != nil {
			if !errors.Is(err, wal.ErrCorrupt) && !errors.Is(err, ErrClosed) {
				// A file that does not open is like one that cannot be read. No write has failed.
				err = corrupt(p.File, p.Offset, err.Error())
			}
			return nil, cmp.Or(f.flush(), err)
		}
		copies[i], err = f.WriteStored(srcFrame[storedOffset:])
		if err != nil {
			return nil, err
		}
	}
	if err := f.flush(); err != nil {
		return nil, err
	}
	return copies, nil
}

// beginFrame ensures that a file with free capacity is open, and returns the buffer with a blank
// frame header appended. The caller appends the payload, and calls endFrame.
func (f *Files) beginFrame() ([]byte, error) {
	w := &f.writer
	if f.closed.Load() {
		return nil, ErrClosed
	}
	if w.syncErr != nil {
		return nil, w.syncErr
	}
	if w.file != nil && w.offset+int64(len(w.buffer)) >= f.options.FileBytes {
		if err := f.flush(); err != nil {
			return nil, err
		}
		if err := f.finishFile(); err != nil {
			return nil, err
		}
	}
	if w.file == nil {
		if w.lastNumber == math.MaxUint32 {
			return nil, errors.New("values: file numbers exhausted")
		}
		w.lastNumber++
		number := w.lastNumber
		out, err := f.disk.Create(Name(number), 0)
		if err != nil {
			return nil, fmt.Errorf("values: create %s: %w", Name(number), err)
		}
		w.file = &file{number: number}
		w.out = out
		w.published = false
		w.dirDirty = true
		w.buffer = appendHeader(mark.Recycle(w.buffer), f.id, number)
		w.offset = 0
		w.synced = 0
	}
	return append(w.buffer, make([]byte, frameHeaderBytes)...), nil
}

// endFrame completes the frame. buffer is beginFrame's result with the payload appended.
func (f *Files) endFrame(buffer []byte, kind byte) (store.Extent, error) {
	w := &f.writer
	frame := buffer[len(w.buffer):]
	if int64(len(frame)) > math.MaxUint32 {
		return store.Extent{}, fmt.Errorf("values: invalid key-value size %d", len(frame))
	}
	p := store.Extent{
		File: w.file.number, Bytes: uint32(len(frame)), Offset: w.offset + int64(len(w.buffer)),
	}
	location{f.id, p.File, p.Offset}.seal(frame, kind)
	w.buffer = buffer
	if len(w.buffer) < writeBufferBytes.Get() {
		return p, nil
	}
	return p, f.flush()
}

// flush writes the buffer. After an error the next value starts a new file.
func (f *Files) flush() error {
	w := &f.writer
	if w.file == nil || len(w.buffer) == 0 {
		return nil
	}
	if _, err := w.out.WriteAt(w.buffer, w.offset); err != nil {
		err = fmt.Errorf("values: write %s: %w", Name(w.file.number), err)
		if abandonErr := f.abandonFile(); w.syncErr == nil {
			return errors.Join(err, abandonErr)
		}
		return w.syncErr
	}
	w.offset += int64(len(w.buffer))
	w.buffer = mark.Recycle(w.buffer)
	if cap(w.buffer) > 2*writeBufferBytes.Get() {
		w.buffer = nil // do not retain the buffer of a huge value
	}
	w.file.bytes.Store(w.offset)
	if !w.published {
		f.publish(w.file)
		f.preopen(w.file)
		w.published = true
	}
	if w.offset-w.synced >= int64(syncBytes.Get()) && f.bulk == nil {
		return f.syncFile()
	}
	return nil
}

// publish adds the newest file to the table.
func (f *Files) publish(vf *file) {
	vf.slot = f.handles.leastUsedSlot(*f.table.Load())
	table := append(slices.Clone(*f.table.Load()), vf)
	f.table.Store(&table)
}

var markFileAbandoned = mark.Rare("a value file is abandoned after a failed write")

// abandonFile closes the current file after a failed write. Its valid pieces remain.
func (f *Files) abandonFile() error {
	w := &f.writer
	markFileAbandoned.Hit()
	vf, name := w.file, Name(w.file.number)
	size, _ := w.out.Size()             // an estimate is enough
	vf.bytes.Store(max(size, w.offset)) // what the write has left is garbage, as after a restart
	if w.published {
		return f.finishFile()
	}
	if err := errors.Join(w.close(), f.disk.Remove(name)); err != nil {
		f.publish(vf) // as garbage, so that its removal is retried
		return fmt.Errorf("values: remove %s: %w", name, err)
	}
	return nil
}

// Rotate makes the next value start a new file.
func (f *Files) Rotate() error {
	if f.writer.file == nil {
		return nil
	}
	return f.finishFile()
}

// finishFile syncs and closes the current file.
func (f *Files) finishFile() error {
	w := &f.writer
	number := w.file.number
	_ = f.syncFile() // the error is kept in w.syncErr
	if err := w.close(); err != nil && w.syncErr == nil {
		w.syncErr = syncError{fmt.Errorf("values: close %s: %w", Name(number), err)}
	}
	return w.syncErr
}

// close closes the current file, if any, without an fsync.
func (w *writer) close() error {
	if w.file == nil {
		return nil
	}
	err := w.out.Close()
	w.file = nil
	w.out = nil
	w.buffer = mark.Recycle(w.buffer)
	return err
}

func (f *Files) syncFile() error {
	w := &f.writer
	if w.syncErr == nil && w.synced < w.offset {
		if err := w.out.Sync(); err != nil {
			w.syncErr = syncError{fmt.Errorf("values: sync %s: %w", Name(w.file.number), err)}
		}
		w.synced = w.offset
	}
	return w.syncErr
}

// Sync makes all earlier writes and removals durable. After an error, anything written since the
// last Sync may be lost, and the member must stop. Sync, Write and Copy then fail permanently.
func (f *Files) Sync() error {
	w := &f.writer
	if f.closed.Load() {
		return ErrClosed
	}
	if w.file != nil {
		if err := f.syncFile(); err != nil {
			return err
		}
	}
	if w.syncErr == nil && w.dirDirty {
		if err := f.disk.SyncDir(); err != nil {
			w.syncErr = syncError{fmt.Errorf("values: sync directory: %w", err)}
		}
		w.dirDirty = false
	}
	return w.syncErr
}

// SyncErr returns the error of a failed fsync, or nil. After such an error the member must stop, as
// values that it has dropped from memory may be lost.
func (f *Files) SyncErr() error { return f.writer.syncErr }

// Undo removes the files that this process created, and closes the others. It is for an aborted
// startup.
func (f *Files) Undo() error { return errors.Join(f.removeCreated(), f.Close()) }

func (f *Files) removeCreated() error {
	var errs []error
	for _, info := range f.List() {
		if info.Number > f.lastPreexisting {
			errs = append(errs, f.Remove(info.Number))
		}
	}
	return errors.Join(errs...)
}

var markNumberTaken = mark.Staged("startup gave a new value file the number of a missing one")

// Reserve ensures that no new file gets a number up to last, the highest that a snapshot
// references. The directory listing does not suffice, as the newest files may be missing. Startup
// knows last only after reading the snapshot, and may have written files by then. If their numbers
// collide, Reserve removes them, and reports that the snapshot must be reloaded.
func (f *Files) Reserve(last uint32) (reload bool, err error) {
	if last <= f.lastPreexisting {
		return false, nil
	}
	reload = f.writer.lastNumber > f.lastPreexisting
	markNumberTaken.HitIf(reload)
	if err := f.removeCreated(); err != nil {
		return false, err
	}
	f.lastPreexisting = last
	f.writer.lastNumber = max(f.writer.lastNumber, last)
	return reload, nil
}

// Remove removes files. Reads in progress succeed, and later ones fail. The removal is durable
// after the next Sync; until then a crash may bring the files back.
func (f *Files) Remove(numbers ...uint32) error {
	if f.closed.Load() {
		return ErrClosed
	}
	for _, number := range numbers {
		if err := f.remove(number); err != nil {
			return err
		}
	}
	return nil
}

func (f *Files) remove(number uint32) error {
	oldTable := f.table.Load()
	i, ok := search(*oldTable, number)
	if !ok {
		return nil
	}
	w := &f.writer
	if w.file != nil && w.file.number == number {
		_ = w.close() // its content is no longer needed
	}
	table := slices.Delete(slices.Clone(*oldTable), i, i+1)
	f.table.Store(&table)
	(*oldTable)[i].evictHandle()
	w.dirDirty = true
	if err := f.disk.Remove(Name(number)); err != nil && !errors.Is(err, port.ErrNotExist) {
		f.table.Store(oldTable) // the file still exists, and is removed later
		return fmt.Errorf("values: remove %s: %w", Name(number), err)
	}
	return nil
}

// Close closes all files without an fsync. Reads in progress succeed.
func (f *Files) Close() error {
	if f.closed.Swap(true) {
		return nil
	}
	f.table.Store(new([]*file))
	f.handles.evictAll()
	return f.writer.close()
}
