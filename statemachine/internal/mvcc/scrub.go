package mvcc

import (
	"bytes"
	"cmp"
	"sort"

	"github.com/detcd/detcd/statemachine/store"
)

// checkCompactedRevision reads the values that the compacted revision wrote and then deleted.
// Watches and backups still need them, but no key leads to them.
func (v *View) checkCompactedRevision() (first error) {
	rev := v.compacted
	for i := v.log.Find(rev); i < v.log.End() && v.log.At(i).Main() == rev; i++ {
		ver := v.log.At(i)
		if !ver.Deleted() && v.LastBefore(ver.Key(), rev+1) != ver {
			_, err := v.store.Whole(ver)
			first = cmp.Or(first, err)
		}
	}
	return first
}

// madeAt returns a key's version that was made at a revision; nil: it is not there.
func (rd *Reader) madeAt(log *store.Log, key []byte, at store.Revision) *store.Version {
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
	v := rd.LastBefore(key, max(at.Main, rd.compacted)+1)
	for v != nil && v.Revision().Compare(at) > 0 {
		v = rd.store.Before(v)
	}
	if v == nil || v.Revision() != at {
		return nil
	}
	return v
}

func (v *View) CheckValues(from uint32, bytes int64) (next uint32, err error) {
	next, err = v.store.CheckValues(v.retired, from, bytes)
	if next == 0 {
		err = cmp.Or(err, v.checkCompactedRevision())
	}
	return next, err
}

func (v *View) VersionAt(key []byte, at store.Revision) *store.Version {
	return v.madeAt(&v.log, key, at)
}

func (ks *Keyspace) VersionAt(key []byte, at store.Revision) *store.Version {
	rd := ks.Reader()
	return rd.madeAt(ks.store.Log(), key, at)
}
