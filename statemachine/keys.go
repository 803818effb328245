package statemachine

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/store"
)

// The fixed bytes that a lease and an attached key add to View.Sizes; the key also adds its length.
// These approximate their memory use.
const (
	leaseOverhead = 64
	leaseKeyBytes = 40
)

var markLeaseToLease = mark.New("a key moves from one lease to another")

// put writes a version in the open transaction, and returns the replaced version, or nil.
func (m *Machine) put(key, value []byte, lease int64) (old *store.Version) {
	return m.putVersion(&store.KeyValue{Key: key, Value: value, Mod: m.Revision() + 1, Lease: lease})
}

// putVersion is like put. It sets Create and Number, unless Number is already set.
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

// delete deletes a key, which must exist, in the open transaction.
func (m *Machine) delete(key []byte) { m.afterDelete(m.keys.Delete(key)) }

// afterDelete removes the rows that refer to a deleted version.
func (m *Machine) afterDelete(old *store.Version) {
	prev := old.Fields()
	m.detach(prev.Lease, old)
	m.copyIfHot(prev.Key, nil, 0)
}

// commit ends the open transaction. Its writes become the next revision atomically.
func (m *Machine) commit() {
	wrote := m.keys.Commit()
	if wrote {
		m.expireHotKeys()
	}
}

// Keys returns the number of live keys.
func (m *Machine) Keys() int { return m.keys.Len() }
