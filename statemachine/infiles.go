package statemachine

// HasLarge says whether there may be keys whose values lie outside of the memory, or will.
func (v *View) HasLarge() bool { return v.store.HasLarge() }

// InFile says whether a key's newest value lies in a file, so that reading it may wait for the disk.
func (v *View) InFile(key []byte) bool {
	if !v.HasLarge() {
		return false
	}
	newest := v.keys.Get(key)
	return newest != nil && newest.Outside()
}

// InFileAt is InFile for the value at a revision; 0 or less: the newest.
func (v *View) InFileAt(key []byte, rev int64) bool {
	if rev <= 0 {
		return v.InFile(key)
	}
	if v.keys.CheckRevision(rev) != nil {
		return false
	}
	found := v.keys.GetAt(key, rev)
	return found != nil && found.Outside()
}
