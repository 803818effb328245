package statemachine

// Values in files may be damaged there. Whoever finds one says so (Outside.Damaged). Members that have
// the same version have the same value, so another one can help out.

// CheckValues reads values that are in the files, about so many bytes of them. from is 0, or what
// the last call has returned as next: where to go on (0: all were read). err is that of the first
// value that is not as it was written, a ValueError. Outside.Damaged is told of each. The view must
// be pinned. Any goroutine may call it, and waits for the disk.
func (v *View) CheckValues(from uint32, bytes int64) (next uint32, err error) {
	return v.keys.CheckValues(from, bytes)
}

// ValueAt returns the encoded key-value of a key that was made at a revision; nil: it is not there. Any
// goroutine may call it, and waits for the disk.
func (v *View) ValueAt(key []byte, at Revision) ([]byte, error) {
	ver := v.keys.VersionAt(key, at)
	if ver == nil || ver.Deleted() {
		return nil, nil
	}
	return v.store.Whole(ver)
}

// Lacks returns the size of a version's key-value in bytes, if that is in the files only; else 0.
func (m *Machine) Lacks(key []byte, at Revision) int {
	if v := m.keys.VersionAt(key, at); v != nil && !m.store.InMemory(v) {
		return v.Size()
	}
	return 0
}

// Mend takes a value from elsewhere for one that is damaged here. It returns false where it is another
// one.
func (m *Machine) Mend(key []byte, at Revision, kv []byte) bool {
	v := m.keys.VersionAt(key, at)
	if v == nil || m.store.InMemory(v) {
		return true // it is not needed any more
	}
	return m.store.Mend(v, kv)
}

// LastNamedFile is the highest number of a file of values in the snapshot that the machine was
// built of. That file may be missing.
func (m *Machine) LastNamedFile() uint32 { return m.store.LastNamedFile() }
