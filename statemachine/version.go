package statemachine

import (
	"cmp"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/mark"
)

// Revision orders every change of the store: Main counts transactions that changed something, Sub the changes within
// one, from 0. The empty store is at Main 1, as etcd's is.
type Revision struct{ Main, Sub int64 }

// hide notes that no chain leads to the version any more.
func (v *version) hide() { v.setChain(0) }

func (v *version) hidden() bool { return v.chain() == 0 }

// What each item counts in View.Sizes beside its encoded form, in bytes: about what it takes.
const (
	versionOverhead = 32 // the fixed part, and the place in the event log
	keyOverhead     = 16 // the chain, and the number in a tree
	leaseOverhead   = 64
	rowOverhead     = 40 // of a row of any other table
	leaseKeyBytes   = 40
)

// fields are those of kv: all of the key-value, but a value that lies outside.
func (v *version) fields() keyValueFields { return readKeyValue(v.kv()) }

// key is the key's bytes within kv: field 1 always comes first and is never empty.
func (v *version) key() []byte {
	b := v.kv()
	from, to := keyIn(b)
	return b[from:to:to]
}

// keyIn is where the key lies in a stored key-value.
func keyIn(kv []byte) (from, to int) {
	if n := int(kv[1]); n < 0x80 { // as nearly always
		return 2, 2 + n
	}
	n, size := protowire.ConsumeVarint(kv[1:])
	return 1 + size, 1 + size + int(n)
}

// made is the revision that made the version, and whether that was a deletion: then there is no revision of a creation.
func (v *version) made() (main int64, deletion bool) {
	b := v.kv()
	_, at := keyIn(b)
	if deletion = b[at] != createTag; !deletion {
		for at++; b[at] >= 0x80; at++ {
		}
		at++
	}
	for shift := 0; ; shift += 7 {
		at++
		if main |= int64(b[at]&0x7f) << shift; b[at] < 0x80 {
			return main, deletion
		}
	}
}

func (v *version) main() int64 {
	main, _ := v.made()
	return main
}

func (v *version) deleted() bool {
	b := v.kv()
	_, at := keyIn(b)
	return b[at] != createTag
}

func (v *version) revision() Revision { return Revision{Main: v.main(), Sub: int64(v.number())} }

// hash is the version's share of the state hash while it is the live one.
func (v *version) hash() uint64 {
	if o := v.outline(); o != nil {
		return o.hash
	}
	return xxhash.Sum64(v.kv())
}

// bytes is what the version counts in View.Sizes.
func (v *version) bytes() int64 { return int64(v.wholeSize()) + versionOverhead }

// keyValue is a version as a message. It shares the stored bytes. It may wait for the disk.
func (s *store) keyValue(v *version) (*mvccpb.KeyValue, error) {
	kv, err := s.whole(v)
	if err != nil {
		return nil, err
	}
	f := readKeyValue(kv)
	return f.message(), nil
}

// value returns a version's value. It shares the stored bytes. It may wait for the disk.
func (s *store) value(v *version) ([]byte, error) {
	kv, err := s.whole(v)
	return readKeyValue(kv).value, err
}

// valueSize is the size of a version's value in bytes, wherever it lies.
func (v *version) valueSize() int {
	field := v.wholeSize() - v.kvSize() // tag, length and value, where the value lies outside
	if field == 0 {
		return len(v.fields().value)
	}
	size := field - 2
	for sizeBytesField(size) > field {
		size--
	}
	return size
}

// longFrom is the size in bytes from which on a key's newest value may be in the files only.
func (s *store) longFrom() int {
	o := &s.values
	if o.From == 0 {
		return noneLong
	}
	return min(o.From, cmp.Or(o.SmallFrom, o.From))
}

var markLeaseToLease = mark.New("a key goes from one lease to another")

// put stores a version of key in the running transaction and returns the version that it replaces, if any.
func (m *Machine) put(key, value []byte, lease int64) (old *version) {
	f := keyValueFields{key: key, value: value, mod: m.rev + 1, create: m.rev + 1, number: 1, leased: lease}
	oldLease := int64(0)
	if chain, ok := m.live.Get(key); ok {
		old = m.store.newest(chain)
		was := old.fields()
		f.create, f.number, oldLease = was.create, was.number+1, was.leased
		m.content -= old.hash()
		m.content += m.push(chain, &f).hash()
	} else {
		m.content += m.enliven(&f).hash()
	}
	m.copyIfContested(key, value, f.mod)
	if oldLease != lease {
		markLeaseToLease.HitIf(oldLease != 0 && lease != 0)
		m.detach(oldLease, key)
		m.attach(lease, key)
	}
	return old
}

// delete marks the key of a chain, which must exist, as deleted.
func (m *Machine) delete(chain uint32) (old *version) {
	old = m.store.newest(chain)
	was := old.fields()
	m.push(chain, &keyValueFields{key: was.key, mod: m.rev + 1})
	m.content -= old.hash()
	m.bury(was.key, chain)
	m.detach(was.leased, was.key)
	m.copyIfContested(was.key, nil, 0)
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
func (m *Machine) enliven(f *keyValueFields) *version {
	m.treesChanged = true
	chain, ok := m.dead.Delete(f.key)
	markAlive.HitIf(ok)
	if !ok {
		chain = m.store.newChain()
		m.bytes += keyOverhead
	}
	v := m.push(chain, f)
	m.live.Insert(f.key, chain)
	return v
}

// push makes a change of the running transaction the newest version of a chain.
func (m *Machine) push(chain uint32, f *keyValueFields) *version {
	p, v := m.store.enter(chain, int32(m.sub), m.signature, f, nil, false)
	m.sub++
	m.store.replacedBy(chain, v, f.mod)
	m.link(chain, p, v)
	return v
}

// link makes what lies at p the newest version of a chain, and an event of the log.
func (m *Machine) link(chain uint32, p place, v *version) {
	v.setChain(chain)
	m.store.push(p, v, m.compacted)
	m.log.append(p)
	m.store.logged(p)
	m.bytes += v.bytes()
}
