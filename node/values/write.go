package values

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Value is a key-value to be written.
type Value struct {
	// KeyValue is an encoded mvccpb.KeyValue.
	KeyValue []byte
	// Like is another one that it is likely to resemble, such as the next newer version of the same
	// key; nil: none. Where that saves much, only the difference from it is stored.
	Like []byte
	// OnlyDifference: it is in the files already. So it is written as a difference, or not at all: then
	// its piece is zero.
	OnlyDifference bool
}

const (
	// writeBytes is how much is written at once.
	writeBytes = 256 << 10
	// syncBytes is how much is written between two syncs. A sync of the log on the same disk waits
	// for that much.
	syncBytes = 1 << 20
)

// writer is the file that is being written.
type writer struct {
	lastNumber uint32 // number of the newest file there ever was
	file       *file  // nil: none
	out        port.File
	published  bool   // others can read the file
	buffer     []byte // what is still to be written to it
	offset     int64  // of the buffer in the file
	synced     int64  // up to here the file was synced
	dirDirty   bool   // names have changed since the last sync of the directory
	syncErr    error  // a sync has failed: nothing is known of what was written before
}

// syncError is the error of a sync. It is never port.ErrNoSpace, whatever the disk has said: that
// error passes when there is room again, and values may be lost after this one.
type syncError struct{ error }

func (e syncError) Is(target error) bool {
	return target != port.ErrNoSpace && errors.Is(e.error, target)
}

// Write appends values, and returns where they lie and which of them can't be read without Like.
// They can be read at once, and are durable after Sync. plain: no time is spent on making them
// smaller.
//
// After an error nothing of this call is there, and what was written before still is.
func (f *Files) Write(values []Value, plain bool) (
	pieces []statemachine.Piece, isDelta []bool, err error,
) {
	pieces, isDelta = make([]statemachine.Piece, len(values)), make([]bool, len(values))
	for i, v := range values {
		frame, err := f.beginFrame()
		if err != nil {
			return nil, nil, err
		}
		kind := byte(kindPlain)
		if plain {
			frame = append(frame, v.KeyValue...)
		} else if frame, kind, err = f.packer.append(frame, v); err != nil {
			return nil, nil, err
		}
		if v.OnlyDifference && kind != kindDelta {
			continue
		}
		if pieces[i], err = f.endFrame(frame, kind); err != nil {
			return nil, nil, err
		}
		isDelta[i] = kind == kindDelta
	}
	if err := f.flush(); err != nil {
		return nil, nil, err
	}
	return pieces, isDelta, nil
}

// Copy copies pieces as they are stored, each to another file than its own, so that these can be
// removed. The old ones stay. After an error it is as after one of Write. A
// wal.CorruptError is about a piece that was to be copied.
func (f *Files) Copy(pieces []statemachine.Piece) ([]statemachine.Piece, error) {
	w := &f.writer
	for _, p := range pieces {
		if w.file != nil && w.file.number == p.File {
			if err := f.finishFile(); err != nil {
				return nil, err
			}
		}
	}
	copies := make([]statemachine.Piece, len(pieces))
	var old []byte
	for i, p := range pieces {
		var err error
		if old, err = f.readFrame(p, old); err != nil {
			return nil, cmp.Or(f.flush(), err)
		}
		frame, err := f.beginFrame()
		if err != nil {
			return nil, err
		}
		if copies[i], err = f.endFrame(append(frame, old[frameBytes:]...), old[8]); err != nil {
			return nil, err
		}
	}
	if err := f.flush(); err != nil {
		return nil, err
	}
	return copies, nil
}

// beginFrame makes sure that there is a file that takes more, and returns the buffer with room for the
// fixed part of a frame at its end. The payload is to be appended, and given to end.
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
		w.file, w.out, w.published, w.dirDirty = &file{number: number}, out, false, true
		w.buffer, w.offset, w.synced = appendHeader(w.buffer[:0], f.id, number), 0, 0
	}
	return append(w.buffer, make([]byte, frameBytes)...), nil
}

// endFrame takes the buffer that begin has returned, with the payload of a frame appended.
func (f *Files) endFrame(buffer []byte, kind byte) (statemachine.Piece, error) {
	w := &f.writer
	frame := buffer[len(w.buffer):]
	if int64(len(frame)) > math.MaxUint32 {
		return statemachine.Piece{}, fmt.Errorf("values: invalid key-value size %d", len(frame))
	}
	p := statemachine.Piece{
		File: w.file.number, Bytes: uint32(len(frame)), Offset: w.offset + int64(len(w.buffer)),
	}
	location{f.id, p.File, p.Offset}.seal(frame, kind)
	w.buffer = buffer
	if len(w.buffer) < writeBytes {
		return p, nil
	}
	return p, f.flush()
}

// flush writes what is in the buffer. After an error the next value begins a new file.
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
	if w.buffer = w.buffer[:0]; cap(w.buffer) > 2*writeBytes {
		w.buffer = nil // one huge value must not keep its memory for ever
	}
	w.file.bytes.Store(w.offset)
	if !w.published {
		w.file.slot = f.handles.leastUsedSlot(*f.table.Load())
		table := append(slices.Clone(*f.table.Load()), w.file)
		f.table.Store(&table)
		f.preopen(w.file)
		w.published = true
	}
	if w.offset-w.synced >= syncBytes {
		return f.syncFile()
	}
	return nil
}

var markFileAbandoned = mark.Rare("values can't be written, and the next ones begin another file")

// abandonFile ends the file that is being written after a failed write. What is good in it stays.
func (f *Files) abandonFile() error {
	w := &f.writer
	markFileAbandoned.Hit()
	if w.published {
		return f.finishFile()
	}
	name := Name(w.file.number)
	if err := errors.Join(w.close(), f.disk.Remove(name)); err != nil {
		return fmt.Errorf("values: remove %s: %w", name, err)
	}
	return nil
}

// Rotate has the next value begin a new file.
func (f *Files) Rotate() error {
	if f.writer.file == nil {
		return nil
	}
	return f.finishFile()
}

// finishFile syncs and closes the file that is being written.
func (f *Files) finishFile() error {
	w := &f.writer
	number := w.file.number
	_ = f.syncFile() // its error is w.broken
	if err := w.close(); err != nil && w.syncErr == nil {
		w.syncErr = syncError{fmt.Errorf("values: close %s: %w", Name(number), err)}
	}
	return w.syncErr
}

// close closes the file that is being written, if there is one. It makes nothing durable.
func (w *writer) close() error {
	if w.file == nil {
		return nil
	}
	err := w.out.Close()
	w.file, w.out, w.buffer = nil, nil, w.buffer[:0]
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

// Sync makes all durable that was written so far, and all removals. After an error nothing is known
// of what was written since the last Sync, and the member has to stop: Sync will fail for ever,
// and so will Write and Copy.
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

// Broken returns the error of a Sync that has failed. Then the member has to stop: values that it has
// let go of may be lost.
func (f *Files) Broken() error { return f.writer.syncErr }

// Undo removes the files that this run has written, and closes the others. It is for a start that comes
// to nothing.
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

var markNumberTaken = mark.Staged("a start has given a new file of values the number of a missing one")

// Reserve makes sure that no new file gets a number up to last, the highest that a snapshot names.
// The disk alone does not tell these numbers, as the newest files may be missing. A start knows
// last only when it has read the snapshot, and may have written files by then. If their numbers
// were not free, Reserve removes them, and says that the snapshot has to be read again.
func (f *Files) Reserve(last uint32) (reload bool, err error) {
	if last <= f.lastPreexisting {
		return false, nil
	}
	reload = f.writer.lastNumber > f.lastPreexisting
	markNumberTaken.HitIf(reload)
	if err := f.removeCreated(); err != nil {
		return false, err
	}
	f.lastPreexisting, f.writer.lastNumber = last, max(f.writer.lastNumber, last)
	return reload, nil
}

// Remove removes files. Who reads one at this moment ends well, and later ones fail. It is
// durable after the next Sync: until then a crash may bring the files back.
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
		_ = w.close() // nobody wants its content any more
	}
	table := slices.Delete(slices.Clone(*oldTable), i, i+1)
	f.table.Store(&table)
	(*oldTable)[i].evictHandle()
	w.dirDirty = true
	if err := f.disk.Remove(Name(number)); err != nil && !errors.Is(err, port.ErrNotExist) {
		f.table.Store(oldTable) // it is still there, to be removed later
		return fmt.Errorf("values: remove %s: %w", Name(number), err)
	}
	return nil
}

// Close closes all files. It makes nothing durable. Who reads at this moment ends well.
func (f *Files) Close() error {
	if f.closed.Swap(true) {
		return nil
	}
	f.table.Store(new([]*file))
	f.handles.evictAll()
	return f.writer.close()
}
