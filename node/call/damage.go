package call

import (
	"errors"

	"github.com/detcd/detcd/statemachine"
)

// awaited is the damaged value that an answer has waited for last.
type awaited struct{ value *statemachine.ValueError }

// after says what an answer waits for that has failed with err, before it reads again. False: the
// error is final. It is not about a value, or about the one that was just waited for in vain.
func (a *awaited) after(err error) (Need, bool) {
	var v *statemachine.ValueError
	if !errors.As(err, &v) || v.Repeats(a.value) {
		return Need{}, false
	}
	a.value = v
	return Need{Kind: AwaitValue, Value: v}, true
}
