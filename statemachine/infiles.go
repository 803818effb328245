package statemachine

// HasLarge says whether there may be keys whose values lie outside of the memory, or will.
func (v *View) HasLarge() bool { return v.keys.store.HasLarge() }

// InFile says whether a key's newest value lies in a file, so that reading it may wait for the disk.
func (v *View) InFile(key []byte) bool {
	if !v.HasLarge() {
		return false
	}
	newest := v.keys.get(key, v.keys.rev)
	return newest != nil && newest.Outside()
}

// InFileAt is InFile for the value at a revision; 0 or less: the newest.
func (v *View) InFileAt(key []byte, rev int64) bool {
	if rev <= 0 {
		return v.InFile(key)
	}
	if v.keys.checkRevision(rev) != nil {
		return false
	}
	found := v.keys.get(key, rev)
	return found != nil && found.Outside()
}

// InFile says whether Load may wait for the disk.
func (e Event) InFile(prevKV bool) bool {
	if e.v.Outside() {
		return true
	}
	if !prevKV {
		return false
	}
	old := e.prev()
	return old != nil && old.Outside()
}
