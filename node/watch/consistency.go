package watch

import (
	"fmt"

	"github.com/detcd/detcd/statemachine"
)

// CheckConsistency compares the registry's indexes with its watched ranges, and its copies of the
// published view with that view. It is meant for the simulator.
func (h *Registry) CheckConsistency(published *statemachine.View) error {
	revision := published.Revision()
	if h.view != published || h.publishedRev != revision || h.markedRev.Load() != revision ||
		h.scannedRev > revision || h.authState != authStateOf(published) {
		return fmt.Errorf("its watch registry is not at the published view, of revision %d",
			revision)
	}
	keys := map[string]bool{}
	for _, i := range h.all.items {
		if i == nil {
			continue
		}
		if i.set == nil || i.set.watched.items[i.slot[setList]] != i ||
			i.span.single() && h.keys[i.span.start] != i.set {
			return fmt.Errorf("its watch registry has lost the interest in %q", i.span.start)
		}
		if i.span.single() {
			keys[i.span.start] = true
		}
	}
	if len(keys) != len(h.keys) {
		return fmt.Errorf("its watch registry indexes %d keys, and %d are watched",
			len(h.keys), len(keys))
	}
	return nil
}
