package store

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/detcd/detcd/mark"
)

// PackedFiles are ValueFiles that can give out pieces as they are stored.
type PackedFiles interface {
	// ReadPacked is ReadPiece, but leaves a compressed piece as it is. Only such a one has fewer
	// bytes than size. Its checksum was compared.
	ReadPacked(p Piece, size int, base func() ([]byte, error)) ([]byte, error)
	// Unpack appends the key-value of size bytes that such a piece holds. It reads no file.
	Unpack(to, packed []byte, size int) ([]byte, error)
}

var markLeftPacked = mark.Rare("a value of a large answer stays compressed until it is sent")

// CanPack says whether the files of values are PackedFiles.
func (s *Store) CanPack() bool {
	_, ok := s.external.Files.(PackedFiles)
	return ok
}

// LoadPacked sets bodies[i] to the key-value of versions[i], for those that are Outside. It needs
// CanPack, and may wait for the disk. packed says that some are left compressed: these have fewer
// bytes than their version's Size. unread is the first ValueError.
func (s *Store) LoadPacked(versions []*Version, bodies [][]byte) (packed bool, firstErr error) {
	files := s.external.Files.(PackedFiles)
	for _, p := range s.inFileOrder(versions) {
		v := versions[p.index]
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

// indexedPiece is a key-value of an answer, and where it lay a moment ago.
type indexedPiece struct {
	Piece
	index int
}

// inFileOrder lists the key-values that lie outside. In this order the system reads ahead, where
// it does not have the files in memory. In the order of keys it would read each piece by itself.
func (s *Store) inFileOrder(versions []*Version) (pieces []indexedPiece) {
	for i, v := range versions {
		if handle := v.handle(); handle != nil {
			pieces = append(pieces, indexedPiece{s.external.slot(handle.slot).Load().piece, i})
		}
	}
	slices.SortStableFunc(pieces, func(a, b indexedPiece) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Offset, b.Offset))
	})
	return pieces
}

// Unpack appends the key-value of v, which LoadPacked has left compressed. It needs no view, and
// reads no file. Its error is a ValueError.
func (s *Store) Unpack(dst []byte, v *Version, packed []byte) ([]byte, error) {
	start := len(dst)
	dst, err := s.external.Files.(PackedFiles).Unpack(dst, packed, v.Size())
	if err != nil {
		return nil, s.verify(v, nil, err)
	}
	return dst, s.verify(v, dst[start:], nil)
}

// verify returns a ValueError unless kv, which was read with the error err, is a version's own.
func (s *Store) verify(v *Version, kv []byte, err error) error {
	if err == nil && crc32.Checksum(kv, castagnoli) != v.handle().crc {
		err = errValueMismatch
	}
	if err != nil {
		return s.reportUnreadable(v.Key(), v.Revision(), err)
	}
	return nil
}
