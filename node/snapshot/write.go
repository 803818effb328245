package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// Options say how a snapshot file is written. They change nothing for who reads it. Zero means the default.
type Options struct {
	// BlockBytes is how much content a full block holds (default and most 256 KiB).
	BlockBytes int
	// SyncBytes is how much is written between two syncs (default 1 MiB). A sync of the log on the same disk waits for that much: with 16 MiB it took up to 60 ms.
	SyncBytes int
	// Expected is about how large the file will be. It saves copies as the first block grows.
	Expected int64
}

const defaultSyncBytes = 1 << 20

// Write makes a snapshot file from all that content yields, and returns the file's size in bytes.
// When it returns without an error the snapshot is durable; it replaces one of the same index and
// term. After an error there is no such snapshot, or still the old one. If the sync of the
// directory has failed, it may also be the new one.
func Write(d port.Disk, id wal.Identity, mark wal.SnapshotMark, content io.Reader, o Options) (size int64, err error) {
	w := NewWriter(d, id, mark, content, o)
	for size == 0 && err == nil {
		size, err = w.Step()
	}
	return size, err
}

// stepBlocks is how many blocks one step writes: 4 MiB by default.
const stepBlocks = 16

// Writer is Write in bounded steps, so that its goroutine can do other work between them.
type Writer struct {
	disk    port.Disk
	id      wal.Identity
	mark    wal.SnapshotMark
	content io.Reader
	options Options
	draft   *draft // nil before the first step and after the last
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
	if w.draft == nil {
		w.draft, err = begin(w.disk, w.id, w.mark, w.options)
		if err != nil {
			return 0, err
		}
	}
	in := w.draft
	err = in.from(w.content)
	if err == nil {
		return 0, nil
	}
	if err == io.EOF {
		err = in.finish()
	}
	if err != nil {
		return 0, errors.Join(err, w.Abort())
	}
	w.draft = nil
	return in.publish(w.mark)
}

// Abort closes and removes the file of an unfinished snapshot, if there is one.
func (w *Writer) Abort() error {
	in := w.draft
	if in == nil {
		return nil
	}
	w.draft = nil
	return in.abort()
}

// publish durably gives a finished draft its name, and returns its size.
func (in *draft) publish(mark wal.SnapshotMark) (int64, error) {
	if err := in.disk.Rename(in.temp, Name(mark.Index, mark.Term)); err != nil {
		return 0, fmt.Errorf("snapshot: rename %s: %w", in.temp, err)
	}
	if err := in.disk.SyncDir(); err != nil {
		return 0, fmt.Errorf("snapshot: sync directory: %w", err)
	}
	return in.offset, nil
}

// draft is a snapshot that is being written, under its temporary name.
type draft struct {
	disk   port.Disk
	file   port.File
	full   int   // size of a full block, its frame included
	often  int64 // bytes between two syncs
	temp   string
	check  checker
	block  []byte // frame and payload of the content block being filled
	number uint64 // of the next block
	offset int64  // of the next block
	synced int64  // up to here the file was synced
	bytes  uint64 // content in written blocks
	crcs   uint32 // CRC over their CRCs
}

var markPartLeft = mark.Staged("a snapshot begins whose file was left by one that was given up")

func begin(d port.Disk, id wal.Identity, mark wal.SnapshotMark, o Options) (*draft, error) {
	if o.BlockBytes < 0 || o.BlockBytes > contentBytes || o.SyncBytes < 0 {
		return nil, fmt.Errorf("snapshot: invalid block size %d (at most %d) or sync interval %d", o.BlockBytes, contentBytes, o.SyncBytes)
	}
	if len(mark.ConfState) > maxHeaderBytes-headerBytes {
		return nil, fmt.Errorf("snapshot: conf state of %d bytes is too large", len(mark.ConfState))
	}
	in := &draft{disk: d, temp: Name(mark.Index, mark.Term) + tempSuffix, check: newChecker(mark.Index, mark.Term)}
	in.full, in.often = frameBytes+cmp.Or(o.BlockBytes, contentBytes), int64(cmp.Or(o.SyncBytes, defaultSyncBytes))
	var err error
	if in.file, err = d.Create(in.temp, 0); errors.Is(err, port.ErrExist) { // left by a crash, or given up
		markPartLeft.Hit()
		if err = d.Remove(in.temp); err == nil {
			in.file, err = d.Create(in.temp, 0)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("snapshot: create %s: %w", in.temp, err)
	}
	in.block = make([]byte, frameBytes, frameBytes+headerBytes+len(mark.ConfState))
	in.block = append(in.block, magic...)
	in.block = order.AppendUint32(in.block, version)
	in.block = order.AppendUint32(in.block, 0)
	for _, v := range [...]uint64{id.Cluster, id.Member, mark.Index, mark.Term} {
		in.block = order.AppendUint64(in.block, v)
	}
	in.block = append(in.block, mark.ConfState...)
	if err := in.flush(kindHeader); err != nil {
		return nil, errors.Join(err, in.abort())
	}
	in.block = make([]byte, frameBytes, min(blockBytesLeast+o.Expected+o.Expected/8, int64(in.full)))
	return in, nil
}

// blockBytesLeast is how much more than is expected the first block has room for at first.
const blockBytesLeast = 4 << 10

// makeRoom gives the block being filled room for more, up to a whole block.
func (in *draft) makeRoom() {
	if len(in.block) == cap(in.block) {
		in.block = append(make([]byte, 0, min(4*cap(in.block), in.full)), in.block...)
	}
}

// from reads the content of one step straight into the blocks. It returns io.EOF at its end.
func (in *draft) from(content io.Reader) error {
	end := in.number + stepBlocks
	for empty := 0; in.number < end; {
		in.makeRoom()
		n, err := content.Read(in.block[len(in.block):cap(in.block)])
		if in.block = in.block[:len(in.block)+n]; len(in.block) == in.full {
			if err := in.flush(kindContent); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return err
		}
		if empty++; n > 0 {
			empty = 0
		}
		if err == nil && empty == 100 {
			err = io.ErrNoProgress
		}
		if err != nil {
			return fmt.Errorf("snapshot: content of %s: %w", in.temp, err)
		}
	}
	return nil
}

// flush writes the block being filled and begins the next.
func (in *draft) flush(kind uint32) error {
	b := in.block
	payload := len(b) - frameBytes
	order.PutUint32(b[4:], uint32(payload))
	order.PutUint32(b[8:], kind)
	order.PutUint32(b[12:], 0)
	order.PutUint64(b[16:], in.number)
	order.PutUint32(b, in.check.checksum(b))
	if _, err := in.file.WriteAt(b, in.offset); err != nil {
		return fmt.Errorf("snapshot: write %s: %w", in.temp, err)
	}
	if kind == kindContent {
		in.bytes += uint64(payload)
		in.crcs = crc32.Update(in.crcs, castagnoli, b[:4])
	}
	in.number++
	in.offset += int64(len(b))
	in.block = b[:frameBytes]
	if in.offset-in.synced >= in.often {
		return in.sync()
	}
	return nil
}

func (in *draft) sync() error {
	if err := in.file.Sync(); err != nil {
		return fmt.Errorf("snapshot: sync %s: %w", in.temp, err)
	}
	in.synced = in.offset
	return nil
}

// finish writes what is left and the trailer, syncs and closes.
func (in *draft) finish() error {
	if len(in.block) > frameBytes {
		if err := in.flush(kindContent); err != nil {
			return err
		}
	}
	in.block = order.AppendUint64(in.block, in.number-1)
	in.block = order.AppendUint64(in.block, in.bytes)
	in.block = order.AppendUint32(in.block, in.crcs)
	if err := in.flush(kindTrailer); err != nil {
		return err
	}
	if err := in.sync(); err != nil {
		return err
	}
	f := in.file
	in.file = nil
	if err := f.Close(); err != nil {
		return fmt.Errorf("snapshot: close %s: %w", in.temp, err)
	}
	return nil
}

// abort gives the snapshot up and removes its temporary file.
func (in *draft) abort() error {
	var err error
	if in.file != nil {
		err = in.file.Close()
	}
	if e := in.disk.Remove(in.temp); err == nil {
		err = e
	}
	if err != nil {
		return fmt.Errorf("snapshot: abort %s: %w", in.temp, err)
	}
	return nil
}
