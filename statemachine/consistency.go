package statemachine

import (
	"cmp"
	"fmt"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// CheckConsistency compares the derived parts of the state with the keys and rows, and checks that
// compaction has spared the views in use. It reads no value, and is meant for the simulator.
func (m *Machine) CheckConsistency() error {
	for _, v := range m.pinned {
		if v.pins.Load() > 0 && m.CompactedTo() > v.CompactRevision() {
			return fmt.Errorf("it has removed the versions below revision %d, but a view in use "+
				"has them from %d on", m.CompactedTo(), v.CompactRevision())
		}
	}
	for _, t := range m.tables.all() {
		if err := t.CheckConsistency(); err != nil {
			return err
		}
	}
	return cmp.Or(m.checkLeaseKeys(), m.checkGrantedRoles(), m.store.CheckConsistency())
}

// checkGrantedRoles checks that no user lists a deleted role, whose successor it would get.
func (m *Machine) checkGrantedRoles() error {
	for u := range m.users.Scan {
		for _, name := range u.roles {
			if name != RootName && !m.roles.Has(role{name: name}) {
				return fmt.Errorf("user %q has the role %q, which does not exist", u.name, name)
			}
		}
	}
	return nil
}

// checkLeaseKeys checks the index of keys by lease, which neither snapshots nor the hash include.
func (m *Machine) checkLeaseKeys() error {
	reader := m.keys.Reader()
	attached := 0
	var keys mvcc.KeyScanner
	for keys.Start(&reader, mvcc.Live, auth.Range{}, false); keys.Key() != nil; {
		v := keys.Next()
		id := v.Fields().Lease
		if id == 0 {
			continue
		}
		attached++
		if !m.leaseKeys.Has(leaseKey{id, v.KeyString()}) {
			return fmt.Errorf("lease %x does not list its key %q", id, v.KeyString())
		}
	}
	if attached != m.leaseKeys.Len() {
		return fmt.Errorf("leases list %d keys, and %d keys have one", m.leaseKeys.Len(), attached)
	}
	return nil
}
