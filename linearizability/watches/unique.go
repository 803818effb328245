package watches

import (
	"github.com/detcd/detcd/linearizability"
)

// checkUnique holds the promise that a watch tells no event twice. (One transaction can change a key more than once where it deletes
// everything from some key on; these are events of their own.)
func checkUnique(w *parsedWatch) *linearizability.Violation {
	received := make(map[linearizability.EventName]int)
	for _, e := range w.events() {
		name := linearizability.NameEvent(e)
		received[name]++
		if received[name] > max(1, len(w.truth.Named(name))) {
			return w.eventViolation(e, 0, "unique", "it tells again of %s", linearizability.Text(e))
		}
	}
	return nil
}
