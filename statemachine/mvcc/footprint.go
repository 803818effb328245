package mvcc

// Footprint is the memory that a RangeResult takes once it is loaded, besides the store's own.
type Footprint struct {
	Bytes int64
	// Largest is the size of the largest key-value. It is 0 if all are small.
	Largest int64
	// Stored reports that the key-values are sent as they are stored, and Packed that some may
	// remain compressed.
	Stored, Packed bool
}

// loadBytes is what loading takes for each key-value: its slice, and its place in the read order.
const loadBytes = 24 + 24

// Footprint returns the memory that r takes after Load, or after LoadPacked. It reads no value.
func (r *RangeResult) Footprint(packed bool) Footprint {
	f := Footprint{Bytes: int64(cap(r.versions)) * pointerBytes, Stored: !r.keysOnly}
	if r.keysOnly || !r.external {
		return f
	}
	packed = packed && !r.fitsCache()
	f.Bytes += int64(len(r.versions)) * loadBytes
	for _, v := range r.versions {
		size, loaded := v.Size(), r.store.LoadedBytes(v, packed)
		f.Largest = max(f.Largest, int64(size))
		f.Packed = f.Packed || loaded > 0 && loaded < size
		f.Bytes += int64(loaded)
	}
	return f
}
