package etcddb

import (
	"fmt"

	"github.com/detcd/detcd/statemachine"
)

// NameMax is the maximum size of a user or role name: bbolt's key size limit. etcd crashes when it
// modifies a longer one.
const NameMax = 32768

// maxShownNameBytes is how much of an overlong name an error shows.
const maxShownNameBytes = 40

// checkNames rejects a state with overlong names, which predate the limit.
func checkNames(v *statemachine.View) error {
	for _, group := range []struct {
		kind  string
		names []string
	}{{"user", v.Users()}, {"role", v.Roles()}} {
		for _, name := range group.names {
			if len(name) > NameMax {
				return fmt.Errorf("the name of %s %q... has %d bytes, but etcd's database allows "+
					"at most %d: delete that %s first",
					group.kind, name[:maxShownNameBytes], len(name), NameMax, group.kind)
			}
		}
	}
	return nil
}
