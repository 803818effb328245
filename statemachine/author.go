package statemachine

import (
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/entry"
)

// sign notes who makes what the machine is about to store: the next request of an envelope.
func (m *Machine) sign(e *Envelope, callers *entry.CallerCursor) {
	if e.UnixMs == 0 || m.format < format.Authors {
		m.keys.SetAuthor(nil)
		return
	}
	a := Author{UnixMs: e.UnixMs}
	a.User, a.Address = callers.Peek()
	m.keys.SetAuthor(&a)
}
