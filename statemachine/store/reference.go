package store

import "encoding/binary"

// A local snapshot may reference a value in a value file instead of containing it:
//
//	size | hash 8 | CRC 4 | file | bytes | offset | base | key-value without its value
//
// The first three fields are the handle, and the next three the piece. base is the revision of the
// delta's base, or 0. Fields without a size are varints.

// AppendNamed appends a change with a reference to its value, and returns the file's number. rev is
// the snapshot's revision. If the value cannot be referenced, it appends nothing and returns 0.
func (s *Store) AppendNamed(b []byte, c Change, rev int64) (_ []byte, file uint32) {
	if c.handle == nil {
		return b, 0
	}
	loc := s.external.slot(c.handle.slot).loadInto(new(valueLocation))
	// A delta's base may be newer than the view.
	if loc.extent != (Extent{}) && loc.baseMain <= rev {
		return append(c.handle.append(b, loc), c.KV...), loc.extent.File
	}
	return b, 0
}

// ValueCopier copies a key-value to another set of value files. base is the base of its current
// delta, or nil. isDelta reports whether the copy is a delta too.
type ValueCopier = func(kv, base []byte) (to Extent, isDelta bool, err error)

// AppendCarried is like AppendNamed, but first copies the value, which must be external, to other
// files. It may wait for the disk.
func (s *Store) AppendCarried(b []byte, c Change, rev int64, write ValueCopier) ([]byte, error) {
	copied, err := s.copyValue(c, rev, write)
	return append(c.handle.append(b, &copied), c.KV...), err
}

// copyValue passes a change's key-value to write, and returns the copy's location. rev is the
// view's revision.
func (s *Store) copyValue(c Change, rev int64, write ValueCopier) (valueLocation, error) {
	kv, err := s.WholeOf(c)
	if err != nil {
		return valueLocation{}, err
	}
	var base []byte
	loc := s.external.slot(c.handle.slot).loadInto(new(valueLocation))
	if loc.baseSlot != 0 && loc.baseMain <= rev {
		if base, err = s.external.readBase(loc, peekCache); err != nil {
			return valueLocation{}, err
		}
	}
	piece, isDelta, err := write(kv, base)
	if isDelta {
		return valueLocation{extent: piece, baseMain: loc.baseMain}, err
	}
	return valueLocation{extent: piece}, err
}

// append appends the handle and the location for a snapshot.
func (handle *valueHandle) append(b []byte, loc *valueLocation) []byte {
	b = binary.AppendUvarint(b, uint64(handle.size))
	b = binary.LittleEndian.AppendUint64(b, handle.hash)
	b = binary.LittleEndian.AppendUint32(b, handle.crc)
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(loc.extent.File)), uint64(loc.extent.Bytes))
	return binary.AppendVarint(binary.AppendUvarint(b, uint64(loc.extent.Offset)), loc.baseMain)
}

// ReadNamed decodes the output of AppendNamed, and reports whether it is valid. c shares b's
// memory.
func (c *Change) ReadNamed(b []byte) (ok bool) {
	const checksumBytes = 8 + 4
	size, n := binary.Uvarint(b)
	if n <= 0 || len(b) < n+checksumBytes {
		return false
	}
	hash, crc := binary.LittleEndian.Uint64(b[n:]), binary.LittleEndian.Uint32(b[n+8:])
	b = b[n+checksumBytes:]
	var numbers [3]uint64
	for i := range numbers {
		numbers[i], n = binary.Uvarint(b)
		if n <= 0 {
			return false
		}
		b = b[n:]
	}
	piece := Extent{File: uint32(numbers[0]), Bytes: uint32(numbers[1]), Offset: int64(numbers[2])}
	baseMain, n := binary.Varint(b)
	if n <= 0 || piece.File == 0 || piece.Offset < 0 {
		return false
	}
	c.handle = &valueHandle{size: uint32(size), hash: hash, crc: crc}
	c.location = &valueLocation{size: uint32(size), extent: piece, baseMain: baseMain}
	c.KV = b[n:]
	return true
}

// NamedFile returns the number of the value file that ReadNamed decoded.
func (c *Change) NamedFile() uint32 { return c.location.extent.File }

// LastNamedFile returns the highest NamedFile of the changes that the store was restored from.
func (s *Store) LastNamedFile() uint32 { return s.external.lastReferencedFile }
