package snapshot

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
)

// Reader reads a snapshot's content. It verifies each block before returning any of it, and the
// whole file before returning io.EOF. So the content is valid only if reading ends with io.EOF.
type Reader struct {
	file         port.File
	name         string
	size         int64
	id           wal.Identity
	mark         wal.SnapshotMark
	crc          checksummer
	block        []byte // buffer
	unread       []byte // rest of the current block
	number       uint64 // of the next block
	offset       int64  // of the next block
	contentBytes uint64
	crcs         uint32
	err          error
}

// Open opens the snapshot at an index and term, and reads its header. It fails with
// port.ErrNotExist, a wal.CorruptError, ErrFormat or an I/O error.
func Open(d port.Disk, index, term uint64) (*Reader, error) {
	name := Name(index, term)
	f, err := d.Open(name)
	if err != nil {
		return nil, fmt.Errorf("snapshot: open %s: %w", name, err)
	}
	r := &Reader{file: f, name: name, crc: newChecksummer(index, term)}
	if err := r.readHeader(index, term); err != nil {
		_ = f.Close() // keep the first error
		return nil, err
	}
	return r, nil
}

func (r *Reader) readHeader(index, term uint64) (err error) {
	r.size, err = r.file.Size()
	if err != nil {
		return fmt.Errorf("snapshot: size of %s: %w", r.name, err)
	}
	p, kind, err := r.readBlock(maxHeaderBytes)
	if err != nil {
		return err
	}
	if kind != kindHeader || len(p) < len(magic)+4 || string(p[:len(magic)]) != magic {
		return corrupt(r.name, 0, "not a snapshot header")
	}
	if v := order.Uint32(p[8:]); v != version {
		return fmt.Errorf("%w %d: %s", ErrFormat, v, r.name)
	}
	if len(p) < headerBytes || order.Uint64(p[32:]) != index || order.Uint64(p[40:]) != term {
		return corrupt(r.name, 0, "header of another snapshot")
	}
	r.id = wal.Identity{Cluster: order.Uint64(p[16:]), Member: order.Uint64(p[24:])}
	r.mark = wal.SnapshotMark{Index: index, Term: term, ConfState: append([]byte(nil), p[headerBytes:]...)}
	return nil
}

// Identity returns the member that wrote the file.
func (r *Reader) Identity() wal.Identity { return r.id }

// Mark returns the snapshot's Raft index, term and configuration.
func (r *Reader) Mark() wal.SnapshotMark { return r.mark }

// Size returns the file size, which slightly exceeds the content size.
func (r *Reader) Size() int64 { return r.size }

// Sum distinguishes snapshots of the same name. It is the trailer's payload, which has the
// content's size and checksum.
type Sum [trailerBytes]byte

// Sum reads the trailer without verifying it.
func (r *Reader) Sum() (sum Sum, err error) {
	err = r.readFull(sum[:], r.size-trailerBytes) // the header alone is longer
	return sum, err
}

// Read implements io.Reader. It fails with a wal.CorruptError at the first damaged block.
func (r *Reader) Read(p []byte) (int, error) {
	for len(r.unread) == 0 && r.err == nil {
		r.err = r.advance()
	}
	if len(r.unread) == 0 {
		return 0, r.err
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// advance reads the next block. It returns io.EOF after a valid trailer.
func (r *Reader) advance() error {
	blockStart, blocks := r.offset, r.number-1
	p, kind, err := r.readBlock(maxContentBytes)
	switch {
	case err != nil:
		return err
	case kind == kindContent && len(p) > 0:
		r.unread = p
		r.contentBytes += uint64(len(p))
		r.crcs = crc32.Update(r.crcs, castagnoli, r.block[:4])
		return nil
	case kind != kindTrailer || len(p) != trailerBytes:
		return corrupt(r.name, blockStart, "block is neither content nor a valid trailer")
	case order.Uint64(p) != blocks || order.Uint64(p[8:]) != r.contentBytes || order.Uint32(p[16:]) != r.crcs:
		return corrupt(r.name, blockStart, "trailer does not match the content")
	case r.offset != r.size:
		return corrupt(r.name, r.offset, "bytes after the trailer")
	}
	return io.EOF
}

// readBlock reads and verifies one block with at most limit bytes of payload. The payload is valid
// until the next call.
func (r *Reader) readBlock(limit int) (payload []byte, kind uint32, err error) {
	if r.size-r.offset < frameBytes {
		return nil, 0, corrupt(r.name, r.offset, "the file is truncated")
	}
	var frame [frameBytes]byte
	if err := r.readFull(frame[:], r.offset); err != nil {
		return nil, 0, err
	}
	length := int64(order.Uint32(frame[4:]))
	if length > int64(limit) || frameBytes+length > r.size-r.offset {
		return nil, 0, corrupt(r.name, r.offset, "invalid block length")
	}
	mark.Recycle(r.block)
	if n := frameBytes + int(length); cap(r.block) < n {
		r.block = make([]byte, n)
	} else {
		r.block = r.block[:n]
	}
	copy(r.block, frame[:])
	if err := r.readFull(r.block[frameBytes:], r.offset+frameBytes); err != nil {
		return nil, 0, err
	}
	if r.crc.checksum(r.block) != order.Uint32(frame[:]) || order.Uint64(frame[16:]) != r.number {
		return nil, 0, corrupt(r.name, r.offset, "block checksum or sequence number mismatch")
	}
	r.number++
	r.offset += frameBytes + length
	return r.block[frameBytes:], order.Uint32(frame[8:]), nil
}

func (r *Reader) readFull(b []byte, off int64) error {
	if len(b) == 0 {
		return nil
	}
	n, err := r.file.ReadAt(b, off)
	if n == len(b) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("snapshot: read %s at offset %d: %w", r.name, off, err)
}

// Close closes the file.
func (r *Reader) Close() error {
	r.unread, r.err = nil, fmt.Errorf("snapshot: %s is closed", r.name)
	if err := r.file.Close(); err != nil {
		return fmt.Errorf("snapshot: close %s: %w", r.name, err)
	}
	return nil
}
