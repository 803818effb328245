package statemachine

import (
	"bytes"
	"cmp"
	"sort"

	"github.com/detcd/detcd/statemachine/store"
)

// Values in files may be damaged there. Whoever finds one says so (Outside.Damaged). Members that have
// the same version have the same value, so another one can help out.

// CheckValues reads values that are in the files, about so many bytes of them. from is 0, or what
// the last call has returned as next: where to go on (0: all were read). err is that of the first
// value that is not as it was written, a ValueError. Outside.Damaged is told of each. The view must
// be pinned. Any goroutine may call it, and waits for the disk.
func (v *View) CheckValues(from uint32, bytes int64) (next uint32, err error) {
	next, err = v.keys.store.CheckValues(v.retired, from, bytes)
	if next == 0 {
		err = cmp.Or(err, v.checkCompactedRevision())
	}
	return next, err
}

// checkCompactedRevision reads the values that the compacted revision wrote and then deleted.
// Watches and backups still need them, but no key leads to them.
func (v *View) checkCompactedRevision() (first error) {
	rev := v.keys.compacted
	for i := v.log.Find(rev); i < v.log.End() && v.log.At(i).Main() == rev; i++ {
		ver := v.log.At(i)
		if !ver.Deleted() && v.keys.lastBefore(ver.Key(), rev+1) != ver {
			_, err := v.keys.store.Whole(ver)
			first = cmp.Or(first, err)
		}
	}
	return first
}

// madeAt returns a key's version that was made at a revision; nil: it is not there.
func (rd *reader) madeAt(log *store.Log, key []byte, at Revision) *store.Version {
	// Watches and backups get all changes of the compacted revision. No key leads to a version
	// that was deleted within it.
	if at.Main == rd.compacted {
		first := log.Find(at.Main)
		i, found := sort.Find(int(log.End()-first), func(i int) int {
			return at.Compare(log.At(first + int64(i)).Revision())
		})
		if found && bytes.Equal(log.At(first+int64(i)).Key(), key) {
			return log.At(first + int64(i))
		}
	}
	// Below the compacted revision there are no links to follow, but the chain goes on until the
	// compaction has cut it.
	v := rd.lastBefore(key, max(at.Main, rd.compacted)+1)
	for v != nil && v.Revision().Compare(at) > 0 {
		v = rd.store.Before(v)
	}
	if v == nil || v.Revision() != at {
		return nil
	}
	return v
}

// ValueAt returns the encoded key-value of a key that was made at a revision; nil: it is not there. Any
// goroutine may call it, and waits for the disk.
func (v *View) ValueAt(key []byte, at Revision) ([]byte, error) {
	ver := v.keys.madeAt(&v.log, key, at)
	if ver == nil || ver.Deleted() {
		return nil, nil
	}
	return v.keys.store.Whole(ver)
}

// Lacks returns the size of a version's key-value in bytes, if that is in the files only; else 0.
func (m *Machine) Lacks(key []byte, at Revision) int {
	rd := m.reader()
	if v := rd.madeAt(m.store.Log(), key, at); v != nil && !m.store.InMemory(v) {
		return v.Size()
	}
	return 0
}

// Mend takes a value from elsewhere for one that is damaged here. It returns false where it is another
// one.
func (m *Machine) Mend(key []byte, at Revision, kv []byte) bool {
	rd := m.reader()
	v := rd.madeAt(m.store.Log(), key, at)
	if v == nil || m.store.InMemory(v) {
		return true // it is not needed any more
	}
	return m.store.Mend(v, kv)
}

// LastNamedFile is the highest number of a file of values in the snapshot that the machine was
// built of. That file may be missing.
func (m *Machine) LastNamedFile() uint32 { return m.store.LastNamedFile() }
