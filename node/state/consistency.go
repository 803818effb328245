package state

import (
	"errors"
	"fmt"
)

// CheckConsistency compares the published view and the watch registry with the state, after a turn.
func (v *Views) CheckConsistency() error {
	switch {
	case v.dirty || v.replaced || v.machine.Unpublished() || v.Published() != v.machine.Published():
		return errors.New("its published view is not its state")
	case v.current.Load().linearizable != v.locallyLinearizable():
		return fmt.Errorf("its published view must have linearizable=%v", v.locallyLinearizable())
	}
	return v.registry.CheckConsistency(v.Published())
}
