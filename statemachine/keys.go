package statemachine

import (
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/store"
)

// What each item counts in View.Sizes beside its encoded form, in bytes: about what it takes.
const (
	leaseOverhead = 64
	leaseKeyBytes = 40
)

var markLeaseToLease = mark.New("a key goes from one lease to another")

// put stores a version of key in the running transaction and returns the version that it replaces, if any.
func (m *Machine) put(key, value []byte, lease int64) (old *store.Version) {
	return m.putVersion(&store.KeyValue{Key: key, Value: value, Mod: m.Revision() + 1, Lease: lease})
}

// putVersion is put. It fills in Create and Number, unless the version has them from elsewhere.
func (m *Machine) putVersion(f *store.KeyValue) (old *store.Version) {
	old, oldLease := m.keys.Put(f)
	m.copyIfHot(f.Key, f.Value, f.Mod)
	if oldLease != f.Lease {
		markLeaseToLease.HitIf(oldLease != 0 && f.Lease != 0)
		m.detach(oldLease, old)
		m.attach(f.Lease, f.Key)
	}
	return old
}

// delete deletes a key, which must exist, in the running transaction.
func (m *Machine) delete(key []byte) { m.afterDelete(m.keys.Delete(key)) }

// afterDelete removes the rows that refer to a deleted version.
func (m *Machine) afterDelete(old *store.Version) {
	prev := old.Fields()
	m.detach(prev.Lease, old)
	m.copyIfHot(prev.Key, nil, 0)
}

// commit ends a transaction: what it changed becomes the next revision, all at once.
func (m *Machine) commit() {
	wrote := m.keys.Commit()
	if wrote {
		m.expireHotKeys()
	}
}
