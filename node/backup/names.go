package backup

import (
	"fmt"

	"github.com/detcd/detcd/statemachine"
)

// NameMax is how many bytes the name of a user or a role may have: as many as a key of bbolt's,
// which is etcd's database. etcd ends when it is to change one that is longer.
const NameMax = 32768

// maxShownNameBytes is how much of a name that is too long an error shows.
const maxShownNameBytes = 40

// checkNames refuses a state with names that don't fit. They were made before there was a limit.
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
