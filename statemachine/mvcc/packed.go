package mvcc

import "cmp"

// A list of Kubernetes objects takes five times as much memory as its compressed form in the value
// files. So a large result keeps its values compressed, and decompresses each one as it is sent.
// All disk reads happen first. A disk error is therefore known before the response starts, and a
// slow client pins no view.

// fitsCache reports whether LoadPacked decodes all values, so that the cache can serve the next
// list. It decides once, as the cache's limit may change between Footprint and LoadPacked.
func (r *RangeResult) fitsCache() bool {
	if !r.measured {
		r.measured = true
		r.cacheable = int64(r.Size()) <= r.store.CacheLimit()
	}
	return r.cacheable
}

// LoadPacked is like Load, but may leave values compressed; see Packed.
func (r *RangeResult) LoadPacked() (err error) {
	if r.keysOnly || !r.external {
		return r.Load()
	}
	loaded := make([][]byte, len(r.versions))
	r.loaded = &loaded
	r.packed, err = r.store.LoadPacked(r.versions, loaded, r.fitsCache(), r.pacer.spendValue)
	return cmp.Or(r.pacer.Err(), err)
}

// Packed reports whether some values are still compressed. If so, only AppendUnpacked can return
// the key-values until Unpack is called. Neither method needs the view.
func (r *RangeResult) Packed() bool { return r.packed }

// Unpack decompresses all values. Its error is a store.ValueError.
func (r *RangeResult) Unpack() error {
	for i := 0; r.packed && i < len(r.versions); i++ {
		if r.isPacked(i) {
			kv, err := r.unpack(nil, i)
			if err != nil {
				return err
			}
			(*r.loaded)[i] = kv
		}
	}
	r.packed = false
	return nil
}

// AppendUnpacked is like AppendKV, for a result that may be packed. Its error is a
// store.ValueError.
func (r *RangeResult) AppendUnpacked(dst []byte, i int) ([]byte, error) {
	if !r.isPacked(i) {
		return r.AppendKV(dst, i), nil
	}
	return r.unpack(r.AppendKVHead(dst, i), i)
}

// isPacked reports whether the i-th key-value is still compressed.
func (r *RangeResult) isPacked(i int) bool {
	v := r.versions[i]
	return r.packed && v.External() && len((*r.loaded)[i]) < v.Size()
}

// unpack decompresses the i-th key-value, and appends it to dst.
func (r *RangeResult) unpack(dst []byte, i int) ([]byte, error) {
	return r.store.Unpack(dst, r.versions[i], (*r.loaded)[i])
}
