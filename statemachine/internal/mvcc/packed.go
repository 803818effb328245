package mvcc

// A list of Kubernetes' objects takes five times as much memory as its pieces in the files. So a
// large answer keeps its pieces compressed, and each key-value is unpacked as it is sent. All reads
// of the disk come first: an error of the disk is known before the answer begins, and a slow client
// pins no view.

// LoadPacked is Load, but may leave values compressed: see Packed.
func (r *RangeResult) LoadPacked() (unread error) {
	if !r.store.CanPack() || r.keysOnly || !r.outside {
		return r.Load()
	}
	bodies := make([][]byte, len(r.versions))
	r.bodies = &bodies
	r.packed, unread = r.store.LoadPacked(r.versions, bodies)
	return unread
}

// Packed says that some values are still compressed. Until Unpack, AppendUnpacked is then the only
// way to the key-values. Neither of them needs the view.
func (r *RangeResult) Packed() bool { return r.packed }

// isPacked says whether the i-th key-value is still compressed.
func (r *RangeResult) isPacked(i int) bool {
	v := r.versions[i]
	return r.packed && v.Outside() && len((*r.bodies)[i]) < v.Size()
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
	return r.store.Unpack(dst, r.versions[i], (*r.bodies)[i])
}
