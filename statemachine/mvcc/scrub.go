package mvcc

import (
	"bytes"
	"cmp"
	"sort"

	"github.com/detcd/detcd/statemachine/store"
)

// CheckValues verifies about budget bytes of the values in files, and waits for the disk. from is
// 0, or the next of the previous call; next is 0 after the last value. err is the store.ValueError
// of the first corrupt value. Every corrupt value is reported to store.External.Damaged.
func (v *View) CheckValues(from uint32, budget int64) (next uint32, err error) {
	next, err = v.store.CheckValues(v.retired, from, budget)
	if next == 0 {
		err = cmp.Or(err, v.checkCompactRevision())
	}
	return next, err
}

// VersionAt returns the version or tombstone of a key that was written exactly at a revision, or
// nil if it is not stored. Value repair names versions this way.
func (v *View) VersionAt(key []byte, at store.Revision) *store.Version {
	return v.versionAt(&v.log, key, at)
}

// VersionAt is like View.VersionAt, but includes unpublished changes.
func (ks *Keyspace) VersionAt(key []byte, at store.Revision) *store.Version {
	rd := ks.Reader()
	return rd.versionAt(ks.store.Log(), key, at)
}

// checkCompactRevision reads the values that the compact revision wrote and then deleted. Watches
// and backups still need them, but they are in no key's chain.
func (v *View) checkCompactRevision() (firstErr error) {
	rev := v.compacted
	for pos := v.log.Find(rev); pos < v.log.End() && v.log.At(pos).Main() == rev; pos++ {
		ver := v.log.At(pos)
		if !ver.Deleted() && v.LastBefore(ver.Key(), rev+1) != ver {
			firstErr = cmp.Or(firstErr, v.store.Verify(ver))
		}
	}
	return firstErr
}

func (rd *Reader) versionAt(log *store.Log, key []byte, at store.Revision) *store.Version {
	// Watches and backups get all changes of the compact revision. A version that this revision
	// also deleted is in the event log, but in no chain.
	if at.Main == rd.compacted {
		first := log.Find(at.Main)
		i, found := sort.Find(int(log.End()-first), func(i int) int {
			return at.Compare(log.At(first + int64(i)).Revision())
		})
		if found && bytes.Equal(log.At(first+int64(i)).Key(), key) {
			return log.At(first + int64(i))
		}
	}
	// Skip links must not be followed below the compact revision, but the chain continues there
	// until the sweep cuts it.
	v := rd.LastBefore(key, max(at.Main, rd.compacted)+1)
	for v != nil && v.Revision().Compare(at) > 0 {
		v = rd.store.Before(v)
	}
	if v == nil || v.Revision() != at {
		return nil
	}
	return v
}
