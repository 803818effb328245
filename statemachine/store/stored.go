package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
)

// A snapshot for a peer or a bucket may contain a value in its stored form, compressed or as a
// delta, so that neither side encodes it again:
//
//	size | hash 8 | CRC | base | length | stored form | key-value without its value
//
// Fields without a size are varints. base is the revision of a delta's base, or 0. Only a delta has
// the last field. The receiver decodes each value once, to verify it.

// StoredFiles is the side of a member's value files that takes the stored forms of another
// member's values.
type StoredFiles interface {
	// DecodeStored appends the key-value, of size bytes, of a stored form that is not a delta.
	DecodeStored(dst, stored []byte, size int) ([]byte, error)
	// WriteStored appends a stored form. The piece is readable after Flush.
	WriteStored(stored []byte) (Extent, error)
	Flush() error
}

// ErrStoredValue means that a stored form does not decode to the value that its sender describes.
var ErrStoredValue = errors.New("a value does not match its checksum")

// maxStoredBytes is the size above which a key-value must be corrupt.
const maxStoredBytes = 1 << 30

// AppendStored appends a change with the stored form of its value, which read returns. rev is the
// snapshot's revision. If it reports false, the caller uses WholeOf, which also handles a piece
// that has moved or is damaged. Unless verifyFrom is 0, a piece in that file or a later one must
// decode to its value: read checks only the frame, which may have been built around damaged bytes.
func (s *Store) AppendStored(
	b []byte, c Change, rev int64, read func(Extent) ([]byte, error), verifyFrom uint32,
) (_ []byte, ok bool) {
	if c.handle == nil {
		return b, false
	}
	loc := s.external.slot(c.handle.slot).loadInto(new(valueLocation))
	aged := int(loc.size) < s.LargeValueSize() // the receiver would not keep the stored form
	if loc.extent == (Extent{}) || loc.baseMain > rev || aged {
		return b, false
	}
	stored, err := read(loc.extent)
	if err != nil || verifyFrom != 0 && loc.extent.File >= verifyFrom && !s.holds(loc, c.handle) {
		return b, false
	}
	b = binary.AppendUvarint(b, uint64(c.handle.size))
	b = binary.LittleEndian.AppendUint64(b, c.handle.hash)
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(c.handle.crc)), uint64(loc.baseMain))
	b = codec.AppendString(b, stored)
	if loc.baseMain != 0 {
		b = append(b, c.KV...)
	}
	return b, true
}

// holds reports whether a piece decodes to a handle's key-value. WholeOf would read another piece
// if this one has just been repaired.
func (s *Store) holds(loc *valueLocation, handle *valueHandle) bool {
	kv, err := s.external.Files.ReadExtent(loc.extent, int(loc.size), func() ([]byte, error) {
		return s.external.readBase(loc, bypassCache)
	})
	return err == nil && crc32.Checksum(kv, castagnoli) == handle.crc
}

// VerifiedWholeOf is like WholeOf, but also verifies an external value that is still in memory.
func (s *Store) VerifiedWholeOf(c Change) ([]byte, error) {
	kv, err := s.WholeOf(c)
	if err != nil || c.handle == nil || crc32.Checksum(kv, castagnoli) == c.handle.crc {
		return kv, err
	}
	fields := ReadKeyValue(c.KV)
	return nil, s.reportUnreadable(fields.Key, Revision{fields.Mod, int64(c.Sub)}, ErrStoredValue)
}

// StoredIntake adds stored forms to a store that is being restored.
type StoredIntake struct {
	store *Store
	files StoredFiles
	// whole is the key-value of the last change that ReadStored decoded, unless that is a delta.
	whole, stripped []byte
	// unverified counts the deltas whose bases have not arrived.
	unverified int
}

// NewStoredIntake returns an intake that writes to files, which External.Files must read.
func (s *Store) NewStoredIntake(files StoredFiles) *StoredIntake {
	return &StoredIntake{store: s, files: files}
}

var (
	markStoredValue = mark.New("a value arrives from the leader in its stored form")
	markStoredDelta = mark.Rare("a value arrives from the leader as a delta")
)

// ReadStored completes c from the output of AppendStored, and writes its value to the files. c is
// valid until the next call.
func (in *StoredIntake) ReadStored(c *Change, b []byte) (err error) {
	d := codec.NewDecoder(b)
	size, hash, crc, base, length := d.Uvarint(), d.Uint64(), d.Uvarint(), d.Uvarint(), d.Uvarint()
	b = d.Rest()
	if d.Failed() || size > maxStoredBytes || length == 0 || length > uint64(len(b)) {
		return codec.ErrMalformed
	}
	handle := valueHandle{size: uint32(size), hash: hash, crc: uint32(crc)}
	stored := b[:length]
	if base != 0 {
		markStoredDelta.Hit()
		in.unverified++
		c.KV = b[length:]
	} else {
		in.whole, err = in.files.DecodeStored(mark.Recycle(in.whole), stored, int(size))
		if err != nil || handleOf(in.whole) != handle {
			return ErrStoredValue
		}
		fields := ReadKeyValue(in.whole)
		if !in.store.shouldExternalize(len(fields.Value)) { // each member has its own budget
			c.KV = in.whole
			return nil
		}
		fields.Value = nil
		in.stripped = fields.Append(mark.Recycle(in.stripped))
		c.KV = in.stripped
	}
	markStoredValue.Hit()
	piece, err := in.files.WriteStored(stored)
	if err != nil {
		return &WriteError{err}
	}
	c.handle = &handle
	c.location = &valueLocation{size: handle.size, extent: piece, baseMain: int64(base)}
	return nil
}

// VerifyDeltas verifies the deltas that have become readable, as c was added on top of prev.
func (in *StoredIntake) VerifyDeltas(c Change, prev *Version) error {
	if in.unverified == 0 || c.location != nil && c.location.baseMain != 0 {
		return nil
	}
	kv := c.KV
	if c.External() {
		kv = in.whole
	}
	ext := &in.store.external
	for v := prev; v != nil && v.External(); v = in.store.Before(v) {
		loc := ext.slot(v.handle().slot).loadInto(new(valueLocation))
		if loc.baseMain == 0 {
			break
		}
		err := in.files.Flush()
		if err != nil {
			return &WriteError{err}
		}
		kv, err = ext.Files.ReadExtent(loc.extent, int(loc.size), func() ([]byte, error) {
			return kv, nil
		})
		if err != nil {
			return fmt.Errorf("%w: %w", ErrStoredValue, err)
		}
		if crc32.Checksum(kv, castagnoli) != v.handle().crc {
			return ErrStoredValue
		}
		in.unverified--
	}
	return nil
}

// Flush must be called before anything else writes to the files, whose failure would discard the
// buffered values unnoticed.
func (in *StoredIntake) Flush() error { return in.files.Flush() }

// Finish fails if a delta lacks its base.
func (in *StoredIntake) Finish() error {
	if in.unverified != 0 {
		return fmt.Errorf("%w: %d deltas have no base", ErrStoredValue, in.unverified)
	}
	return nil
}
