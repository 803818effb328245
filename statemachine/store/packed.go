package store

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/detcd/detcd/internal/mark"
)

var markLeftPacked = mark.Rare("a value of a large response stays compressed until it is sent")

// LoadPacked sets bodies[i] to the key-value of each external versions[i]. It may wait for the
// disk. packed reports whether some are still compressed; those are shorter than their version's
// Size. firstErr is a ValueError.
func (s *Store) LoadPacked(versions []*Version, bodies [][]byte) (packed bool, firstErr error) {
	return s.LoadPackedWhile(versions, bodies, func(*Version) bool { return true })
}

// LoadPackedWhile is like LoadPacked, but stops at the first version for which proceed is false.
func (s *Store) LoadPackedWhile(
	versions []*Version, bodies [][]byte, proceed func(*Version) bool,
) (packed bool, firstErr error) {
	files := s.external.Files
	for _, p := range s.inFileOrder(versions) {
		v := versions[p.index]
		if !proceed(v) {
			break
		}
		handle := v.handle()
		if kv := s.external.slot(handle.slot).resident(); kv != nil {
			bodies[p.index] = kv
			continue
		}
		body, err := s.external.readWith(files.ReadPacked, handle.slot)
		if err == nil && len(body) < int(handle.size) {
			markLeftPacked.Hit()
			packed = true
		} else {
			firstErr = cmp.Or(firstErr, s.verify(v, body, err))
		}
		bodies[p.index] = body
	}
	return packed, firstErr
}

// indexedExtent is a version's index in a result, and its last known piece.
type indexedExtent struct {
	Extent
	index int
}

// inFileOrder lists the external versions by file and offset. In that order the OS reads ahead on a
// cold cache; key order would cause random reads.
func (s *Store) inFileOrder(versions []*Version) (pieces []indexedExtent) {
	for i, v := range versions {
		if handle := v.handle(); handle != nil {
			pieces = append(pieces, indexedExtent{s.external.slot(handle.slot).Load().extent, i})
		}
	}
	slices.SortStableFunc(pieces, func(a, b indexedExtent) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Offset, b.Offset))
	})
	return pieces
}

// Unpack appends v's key-value, which LoadPacked left compressed. It needs no view, and reads no
// file. Its error is a ValueError.
func (s *Store) Unpack(dst []byte, v *Version, packed []byte) ([]byte, error) {
	start := len(dst)
	dst, err := s.external.Files.Unpack(dst, packed, v.Size())
	if err != nil {
		return nil, s.verify(v, nil, err)
	}
	return dst, s.verify(v, dst[start:], nil)
}

// verify returns a ValueError if the read failed with err, or kv does not match v's checksum.
func (s *Store) verify(v *Version, kv []byte, err error) error {
	if err == nil && crc32.Checksum(kv, castagnoli) != v.handle().crc {
		err = errValueMismatch
	}
	if err != nil {
		return s.reportUnreadable(v.Key(), v.Revision(), err)
	}
	return nil
}
