package backup

import (
	"fmt"

	"github.com/detcd/detcd/statemachine"
)

// NameMax is how many bytes the name of a user or a role may have: as many as a key of bbolt's,
// which is etcd's database. etcd ends when it is to change one that is longer.
const NameMax = 32768

// shownBytes is how much of a name that is too long an error shows.
const shownBytes = 40

// checkNames refuses a state with names that don't fit. They were made before there was a limit.
func checkNames(v *statemachine.View) error {
	for _, of := range []struct {
		kind  string
		names []string
	}{{"user", v.Users()}, {"role", v.Roles()}} {
		for _, name := range of.names {
			if len(name) > NameMax {
				return fmt.Errorf("the name of %s %q... has %d bytes, but etcd's database allows "+
					"at most %d: delete that %s first",
					of.kind, name[:shownBytes], len(name), NameMax, of.kind)
			}
		}
	}
	return nil
}
