package store

import (
	"cmp"
	"slices"

	"github.com/detcd/detcd/internal/mark"
)

var markLeftPacked = mark.Rare("a value of a large response stays compressed until it is sent")

// LoadPacked sets bodies[i] to the key-value of each external versions[i], until proceed is false.
// It may wait for the disk. Unless decode is set, compressed values bypass the cache and stay
// compressed, so that the bodies take no more than their LoadedBytes. packed reports whether there
// are any; they are shorter than their version's Size. firstErr is a ValueError.
func (s *Store) LoadPacked(
	versions []*Version, bodies [][]byte, decode bool, proceed func(*Version) bool,
) (packed bool, firstErr error) {
	ext := &s.external
	var pieces []indexedExtent
	for i, v := range versions {
		handle := v.handle()
		if handle == nil {
			continue
		}
		if decode || !s.compressed(v) {
			bodies[i] = ext.inMemory(handle, fillCache)
		}
		if bodies[i] == nil {
			loc := ext.slot(handle.slot).loadInto(new(valueLocation))
			pieces = append(pieces, indexedExtent{loc.extent, i})
		}
	}
	// In file order the OS reads ahead on a cold cache; key order would cause random reads.
	slices.SortFunc(pieces, func(a, b indexedExtent) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Offset, b.Offset))
	})
	for _, p := range pieces {
		v := versions[p.index]
		if !proceed(v) {
			break
		}
		body, err := s.loadPacked(v, decode)
		bodies[p.index] = body
		packed = packed || err == nil && len(body) < v.Size()
		firstErr = cmp.Or(firstErr, err)
	}
	markLeftPacked.HitIf(packed)
	return packed, firstErr
}

// compressed reports whether an external version is only in a file, and compressed there.
func (s *Store) compressed(v *Version) bool {
	stored := s.LoadedBytes(v, true)
	return stored > 0 && stored < v.Size()
}

// loadPacked is like Whole, but leaves a compressed value compressed unless decode is set.
func (s *Store) loadPacked(v *Version, decode bool) ([]byte, error) {
	ext := &s.external
	if decode || !s.compressed(v) {
		return s.Whole(v)
	}
	body, err := ext.readWith(ext.Files.ReadPacked, v.handle().slot, peekCache)
	if err == nil && len(body) < v.Size() {
		return body, nil
	}
	return body, s.verify(v.Change(), body, err)
}

// indexedExtent is a version's index in a result, and its last known piece.
type indexedExtent struct {
	Extent
	index int
}

// Unpack appends v's key-value, which LoadPacked left compressed. It needs no view, and reads no
// file. Its error is a ValueError.
func (s *Store) Unpack(dst []byte, v *Version, packed []byte) ([]byte, error) {
	start := len(dst)
	dst, err := s.external.Files.Unpack(dst, packed, v.Size())
	if err != nil {
		return nil, s.verify(v.Change(), nil, err)
	}
	return dst, s.verify(v.Change(), dst[start:], nil)
}
