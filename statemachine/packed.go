package statemachine

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/detcd/detcd/mark"
)

// A list of Kubernetes' objects takes five times as much memory as its pieces in the files. So a
// large answer keeps its pieces compressed, and each key-value is unpacked as it is sent. All reads
// of the disk come first: an error of the disk is known before the answer begins, and a slow client
// pins no view.

// PackedFiles are ValueFiles that can give out pieces as they are stored.
type PackedFiles interface {
	// ReadPacked is ReadPiece, but leaves a compressed piece as it is. Only such a one has fewer
	// bytes than size. Its checksum was compared.
	ReadPacked(p Piece, size int, base func() ([]byte, error)) ([]byte, error)
	// Unpack appends the key-value of size bytes that such a piece holds. It reads no file.
	Unpack(to, packed []byte, size int) ([]byte, error)
}

var markLeftPacked = mark.Rare("a value of a large answer stays compressed until it is sent")

// LoadPacked is Load, but may leave values compressed: see Packed.
func (r *RangeResult) LoadPacked() (unread error) {
	files, can := r.store.values.Files.(PackedFiles)
	if !can || r.keysOnly || !r.outside {
		return r.Load()
	}
	bodies := make([][]byte, len(r.versions))
	r.bodies = &bodies
	for _, p := range r.inFileOrder() {
		v := r.versions[p.index]
		o := v.outline()
		if kv := r.store.values.at(o.slot).Load().kv; kv != nil {
			bodies[p.index] = kv
			continue
		}
		body, err := r.store.values.readBy(files.ReadPacked, o.slot)
		if err == nil && len(body) < int(o.size) {
			markLeftPacked.Hit()
			r.packed = true
		} else {
			unread = cmp.Or(unread, r.store.verify(v, body, err))
		}
		bodies[p.index] = body
	}
	return unread
}

// placed is a key-value of an answer, and where it lay a moment ago.
type placed struct {
	Piece
	index int
}

// inFileOrder lists the key-values that lie outside. In this order the system reads ahead, where
// it does not have the files in memory. In the order of keys it would read each piece by itself.
func (r *RangeResult) inFileOrder() (all []placed) {
	for i, v := range r.versions {
		if o := v.outline(); o != nil {
			all = append(all, placed{r.store.values.at(o.slot).Load().piece, i})
		}
	}
	slices.SortStableFunc(all, func(a, b placed) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Offset, b.Offset))
	})
	return all
}

// Packed says that some values are still compressed. Until Unpack, AppendUnpacked is then the only
// way to the key-values. Neither of them needs the view.
func (r *RangeResult) Packed() bool { return r.packed }

// isPacked says whether the i-th key-value is still compressed.
func (r *RangeResult) isPacked(i int) bool {
	o := r.versions[i].outline()
	return r.packed && o != nil && len((*r.bodies)[i]) < int(o.size)
}

// Unpack unpacks all values. Its error is a ValueError.
func (r *RangeResult) Unpack() error {
	for i := 0; r.packed && i < len(r.versions); i++ {
		if r.isPacked(i) {
			kv, err := r.unpack(nil, i)
			if err != nil {
				return err
			}
			(*r.bodies)[i] = kv
		}
	}
	r.packed = false
	return nil
}

// AppendUnpacked is AppendKV for an answer that may be packed. Its error is a ValueError.
func (r *RangeResult) AppendUnpacked(dst []byte, i int) ([]byte, error) {
	if !r.isPacked(i) {
		return r.AppendKV(dst, i), nil
	}
	return r.unpack(r.AppendKVHead(dst, i), i)
}

// unpack appends the i-th key-value, which is compressed.
func (r *RangeResult) unpack(dst []byte, i int) ([]byte, error) {
	v, start := r.versions[i], len(dst)
	dst, err := r.store.values.Files.(PackedFiles).Unpack(dst, (*r.bodies)[i], v.wholeSize())
	if err != nil {
		return nil, r.store.verify(v, nil, err)
	}
	return dst, r.store.verify(v, dst[start:], nil)
}

// verify returns a ValueError unless kv, which was read with the error err, is a version's own.
func (s *store) verify(v *version, kv []byte, err error) error {
	if err == nil && crc32.Checksum(kv, castagnoli) != v.outline().crc {
		err = errOtherValue
	}
	if err != nil {
		return s.unreadable(v.key(), v.revision(), err)
	}
	return nil
}
