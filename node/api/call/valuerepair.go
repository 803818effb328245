package call

import (
	"errors"

	"github.com/detcd/detcd/statemachine/store"
)

// repairWait remembers the last damaged value that a call waited for.
type repairWait struct{ last *store.ValueError }

// needFor returns the wait after which a read that failed with err can be retried. It returns false
// if err is final: no damaged value caused it, or the last wait did not repair that value.
func (w *repairWait) needFor(err error) (Need, bool) {
	var v *store.ValueError
	if !errors.As(err, &v) || v.Repeats(w.last) {
		return Need{}, false
	}
	w.last = v
	return Need{Kind: AwaitValue, Value: v}, true
}
