package snapshot

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
)

// Options tune the writing of a snapshot file, and do not affect readers. Zero means the default.
type Options struct {
	// BlockBytes is the content size of a full block (default and maximum 256 KiB).
	BlockBytes int
	// SyncBytes is the amount written between fsyncs (default 1 MiB). A WAL fsync on the same disk
	// waits for that much: up to 60 ms with 16 MiB.
	SyncBytes int
	// Expected is the estimated file size. It saves copies as the first block grows.
	Expected int64
}

const defaultSyncBytes = 1 << 20

// Write writes content to a snapshot file, and returns the file size. On success the snapshot is
// durable, and replaces any with the same index and term. After an error there is no such snapshot,
// or still the old one. If the directory's fsync failed, it may also be the new one.
func Write(d port.Disk, id wal.Identity, mark wal.SnapshotMark, content io.Reader, o Options) (size int64, err error) {
	w := NewWriter(d, id, mark, content, o)
	for size == 0 && err == nil {
		size, err = w.Step()
	}
	return size, err
}

// stepBlocks is the number of blocks per step: 4 MiB by default.
var stepBlocks = mark.NewThreshold("snapshot.stepBlocks", 8, 16)

// Writer is Write in bounded steps, so that its goroutine can do other work between them.
type Writer struct {
	disk    port.Disk
	id      wal.Identity
	mark    wal.SnapshotMark
	content io.Reader
	options Options
	temp    *tempFile // nil before the first step and after the last
}

// NewWriter prepares a snapshot. It does not touch the disk.
func NewWriter(
	d port.Disk, id wal.Identity, mark wal.SnapshotMark, content io.Reader, o Options,
) *Writer {
	return &Writer{disk: d, id: id, mark: mark, content: content, options: o}
}

// Step writes the next blocks. It returns 0 and nil while content is left, and then the result of
// Write, after which it must not be called again.
func (w *Writer) Step() (size int64, err error) {
	if w.temp == nil {
		w.temp, err = createTemp(w.disk, w.id, w.mark, w.options)
		if err != nil {
			return 0, err
		}
	}
	t := w.temp
	err = t.readFrom(w.content)
	if err == nil {
		return 0, nil
	}
	if err == io.EOF {
		err = t.finish()
	}
	if err != nil {
		return 0, errors.Join(err, w.Abort())
	}
	w.temp = nil
	return t.publish(w.mark)
}

// Write adds content that the caller produces piece by piece. It precedes the content that Step
// reads. After an error, only Abort may be called.
func (w *Writer) Write(p []byte) (n int, err error) {
	if w.temp == nil {
		w.temp, err = createTemp(w.disk, w.id, w.mark, w.options)
	}
	piece := bytes.NewReader(p)
	for err == nil {
		err = w.temp.readFrom(piece)
	}
	if err != io.EOF {
		return 0, err
	}
	return len(p), nil
}

// Abort closes and removes the file of an unfinished snapshot, if there is one.
func (w *Writer) Abort() error {
	t := w.temp
	if t == nil {
		return nil
	}
	w.temp = nil
	return t.abort()
}

// publish durably renames a finished file, and returns its size.
func (t *tempFile) publish(mark wal.SnapshotMark) (int64, error) {
	if err := t.disk.Rename(t.name, Name(mark.Index, mark.Term)); err != nil {
		return 0, fmt.Errorf("snapshot: rename %s: %w", t.name, err)
	}
	if err := t.disk.SyncDir(); err != nil {
		return 0, fmt.Errorf("snapshot: sync directory: %w", err)
	}
	return t.offset, nil
}

// tempFile is a snapshot being written under its temporary name.
type tempFile struct {
	disk           port.Disk
	file           port.File
	fullBlockBytes int   // including the frame
	syncBytes      int64 // bytes between fsyncs
	name           string
	crc            checksummer
	block          []byte // frame and payload of the content block being filled
	number         uint64 // of the next block
	offset         int64  // of the next block
	synced         int64  // the file is synced up to this offset
	contentBytes   uint64 // content in written blocks
	crcs           uint32 // CRC over their CRCs
}

var markTempExists = mark.Staged("a new snapshot finds a leftover temporary file")

func createTemp(d port.Disk, id wal.Identity, mark wal.SnapshotMark, o Options) (*tempFile, error) {
	if o.BlockBytes < 0 || o.BlockBytes > maxContentBytes || o.SyncBytes < 0 {
		return nil, fmt.Errorf("snapshot: invalid block size %d (at most %d) or sync interval %d", o.BlockBytes, maxContentBytes, o.SyncBytes)
	}
	if len(mark.ConfState) > maxHeaderBytes-headerBytes {
		return nil, fmt.Errorf("snapshot: conf state of %d bytes is too large", len(mark.ConfState))
	}
	t := &tempFile{disk: d, name: Name(mark.Index, mark.Term) + tempSuffix, crc: newChecksummer(mark.Index, mark.Term)}
	t.fullBlockBytes, t.syncBytes = frameBytes+cmp.Or(o.BlockBytes, maxContentBytes), int64(cmp.Or(o.SyncBytes, defaultSyncBytes))
	var err error
	t.file, err = d.Create(t.name, 0)
	if errors.Is(err, port.ErrExist) { // left by a crash or an abandoned write
		markTempExists.Hit()
		if err = d.Remove(t.name); err == nil {
			t.file, err = d.Create(t.name, 0)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("snapshot: create %s: %w", t.name, err)
	}
	t.block = make([]byte, frameBytes, frameBytes+headerBytes+len(mark.ConfState))
	t.block = append(t.block, magic...)
	t.block = order.AppendUint32(t.block, version)
	t.block = order.AppendUint32(t.block, 0)
	for _, v := range [...]uint64{id.Cluster, id.Member, mark.Index, mark.Term} {
		t.block = order.AppendUint64(t.block, v)
	}
	t.block = append(t.block, mark.ConfState...)
	if err := t.flush(kindHeader); err != nil {
		return nil, errors.Join(err, t.abort())
	}
	t.block = make([]byte, frameBytes, min(blockSlackBytes+o.Expected+o.Expected/8, int64(t.fullBlockBytes)))
	return t, nil
}

// blockSlackBytes is the first block's initial capacity beyond the expected size.
const blockSlackBytes = 4 << 10

// growBlock grows a full block buffer, up to fullBlockBytes.
func (t *tempFile) growBlock() {
	if len(t.block) == cap(t.block) {
		t.block = append(make([]byte, 0, min(4*cap(t.block), t.fullBlockBytes)), t.block...)
	}
}

// readFrom reads one step's content directly into the blocks. It returns io.EOF at the end.
func (t *tempFile) readFrom(content io.Reader) error {
	end := t.number + uint64(stepBlocks.Get())
	for emptyReads := 0; t.number < end; {
		t.growBlock()
		n, err := content.Read(t.block[len(t.block):cap(t.block)])
		t.block = t.block[:len(t.block)+n]
		if len(t.block) == t.fullBlockBytes {
			if err := t.flush(kindContent); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return err
		}
		emptyReads++
		if n > 0 {
			emptyReads = 0
		}
		if err == nil && emptyReads == 100 {
			err = io.ErrNoProgress
		}
		if err != nil {
			return fmt.Errorf("snapshot: content of %s: %w", t.name, err)
		}
	}
	return nil
}

// flush writes the block being filled and begins the next.
func (t *tempFile) flush(kind uint32) error {
	b := t.block
	payload := len(b) - frameBytes
	order.PutUint32(b[4:], uint32(payload))
	order.PutUint32(b[8:], kind)
	order.PutUint32(b[12:], 0)
	order.PutUint64(b[16:], t.number)
	order.PutUint32(b, t.crc.checksum(b))
	if _, err := t.file.WriteAt(b, t.offset); err != nil {
		return fmt.Errorf("snapshot: write %s: %w", t.name, err)
	}
	if kind == kindContent {
		t.contentBytes += uint64(payload)
		t.crcs = crc32.Update(t.crcs, castagnoli, b[:4])
	}
	t.number++
	t.offset += int64(len(b))
	t.block = b[:frameBytes]
	if t.offset-t.synced >= t.syncBytes {
		return t.sync()
	}
	return nil
}

func (t *tempFile) sync() error {
	if err := t.file.Sync(); err != nil {
		return fmt.Errorf("snapshot: sync %s: %w", t.name, err)
	}
	t.synced = t.offset
	return nil
}

// finish writes the remaining content and the trailer, syncs and closes.
func (t *tempFile) finish() error {
	if len(t.block) > frameBytes {
		if err := t.flush(kindContent); err != nil {
			return err
		}
	}
	t.block = order.AppendUint64(t.block, t.number-1)
	t.block = order.AppendUint64(t.block, t.contentBytes)
	t.block = order.AppendUint32(t.block, t.crcs)
	if err := t.flush(kindTrailer); err != nil {
		return err
	}
	if err := t.sync(); err != nil {
		return err
	}
	f := t.file
	t.file = nil
	if err := f.Close(); err != nil {
		return fmt.Errorf("snapshot: close %s: %w", t.name, err)
	}
	return nil
}

// abort closes and removes the temporary file.
func (t *tempFile) abort() error {
	var err error
	if t.file != nil {
		err = t.file.Close()
	}
	if e := t.disk.Remove(t.name); err == nil {
		err = e
	}
	if err != nil {
		return fmt.Errorf("snapshot: abort %s: %w", t.name, err)
	}
	return nil
}
