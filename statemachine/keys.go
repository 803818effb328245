package statemachine

import (
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/store"
)

// What each item counts in View.Sizes beside its encoded form, in bytes: about what it takes.
const (
	versionOverhead = 32 // the fixed part, and the place in the event log
	keyOverhead     = 16 // the chain, and the number in a tree
	leaseOverhead   = 64
	leaseKeyBytes   = 40
)

// versionBytes is what a version counts in View.Sizes.
func versionBytes(v *store.Version) int64 { return int64(v.Size()) + versionOverhead }

var markLeaseToLease = mark.New("a key goes from one lease to another")

// put stores a version of key in the running transaction and returns the version that it replaces, if any.
func (m *Machine) put(key, value []byte, lease int64) (old *store.Version) {
	return m.putVersion(&store.KeyValue{Key: key, Value: value, Mod: m.rev + 1, Lease: lease})
}

// putVersion is put. It fills in Create and Number, unless the version has them from elsewhere.
func (m *Machine) putVersion(f *store.KeyValue) (old *store.Version) {
	was := store.KeyValue{Create: f.Mod}
	chain, exists := m.live.Get(f.Key)
	if exists {
		old = m.store.Newest(chain)
		was = old.Fields()
	}
	if f.Number == 0 {
		f.Create, f.Number = was.Create, was.Number+1
	}
	if exists {
		m.content -= old.Hash()
		m.content += m.push(chain, f).Hash()
	} else {
		m.content += m.enliven(f).Hash()
	}
	m.copyIfContested(f.Key, f.Value, f.Mod)
	if was.Lease != f.Lease {
		markLeaseToLease.HitIf(was.Lease != 0 && f.Lease != 0)
		m.detach(was.Lease, old)
		m.attach(f.Lease, f.Key)
	}
	return old
}

// delete marks the key of a chain, which must exist, as deleted.
func (m *Machine) delete(chain uint32) (old *store.Version) {
	old = m.store.Newest(chain)
	was := old.Fields()
	m.push(chain, &store.KeyValue{Key: was.Key, Mod: m.rev + 1})
	m.content -= old.Hash()
	m.bury(was.Key, chain)
	m.detach(was.Lease, old)
	m.copyIfContested(was.Key, nil, 0)
	return old
}

// bury moves a key from the tree of those that exist to that of those that are deleted.
func (m *Machine) bury(key []byte, chain uint32) {
	m.live.Delete(key)
	m.dead.Insert(key, chain)
	m.treesChanged = true
}

var markAlive = mark.New("a deleted key is created again, and its history is still there")

// enliven stores the first version of a key that does not exist. If versions of it are still kept, it joins their chain, else it begins a new one.
func (m *Machine) enliven(f *store.KeyValue) *store.Version {
	m.treesChanged = true
	chain, ok := m.dead.Delete(f.Key)
	markAlive.HitIf(ok)
	if !ok {
		chain = m.store.NewChain()
		m.bytes += keyOverhead
	}
	v := m.push(chain, f)
	m.live.Insert(f.Key, chain)
	return v
}

// push makes a change of the running transaction the newest version of a chain.
func (m *Machine) push(chain uint32, f *store.KeyValue) *store.Version {
	v := m.store.Put(chain, int32(m.sub), m.signature, f, m.compacted)
	m.sub++
	m.bytes += versionBytes(v)
	return v
}

// tally is kept while the keys change, so that nobody has to add it up.
type tally struct {
	content uint64 // sum of the hashes of all keys; see hash.go
	bytes   int64  // see View.Sizes
}
