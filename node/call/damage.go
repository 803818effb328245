package call

import (
	"errors"

	"github.com/detcd/detcd/statemachine"
)

// repairWait is the damaged value that an answer has waited for last.
type repairWait struct{ last *statemachine.ValueError }

// needFor says what an answer waits for that has failed with err, before it reads again. False: the
// error is final. It is not about a value, or about the one that was just waited for in vain.
func (w *repairWait) needFor(err error) (Need, bool) {
	var v *statemachine.ValueError
	if !errors.As(err, &v) || v.Repeats(w.last) {
		return Need{}, false
	}
	w.last = v
	return Need{Kind: AwaitValue, Value: v}, true
}
