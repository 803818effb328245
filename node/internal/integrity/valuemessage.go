package integrity

import (
	"encoding/binary"

	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// What a message about a value says.
const (
	valueAsked byte = iota // I lack this one
	valueIs                // it is this one; empty: I can't read it either, or have not come to it
	ValueGone              // a compaction has removed it here
)

// valueMessage is about the value that a key was given at a revision.
type valueMessage struct {
	what    byte
	at      statemachine.Revision
	key, kv []byte
}

func (v valueMessage) encode() []byte {
	b := append(make([]byte, 0, 2+3*8+len(v.key)+len(v.kv)), wire.KindValue, v.what)
	for _, n := range [...]uint64{uint64(v.at.Main), uint64(v.at.Sub), uint64(len(v.key))} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return append(append(b, v.key...), v.kv...)
}

func decodeValueMessage(b []byte) (v valueMessage, err error) {
	if len(b) < 2+3*8 {
		return v, wire.ErrShortMessage
	}
	u := func(i int) uint64 { return binary.LittleEndian.Uint64(b[2+8*i:]) }
	rest, size := b[2+3*8:], u(2)
	if size > uint64(len(rest)) || b[1] > ValueGone {
		return v, wire.ErrShortMessage
	}
	return valueMessage{b[1], statemachine.Revision{Main: int64(u(0)), Sub: int64(u(1))}, rest[:size:size], rest[size:]}, nil
}

// answer sends a value to a member that lacks it, or says that it is not here. Who has not come to its
// revision yet is silent, as long as it has a leader that brings it there.
func (m *ValueRepair) answer(to port.MemberID, v valueMessage) {
	view := m.views.AcquireView()
	behind := view.Revision() < v.at.Main
	if behind && m.env.Leader() != 0 {
		view.Release()
		return
	}
	v.what = valueIs
	var err error
	m.ports.HistoryLane.Run(func() { v.kv, err = view.ValueAt(v.key, v.at) }, func() {
		view.Release()
		if v.kv == nil && err == nil && !behind {
			v.what = ValueGone
		}
		if m.env.Err() == nil && !m.env.Stopping() {
			m.ports.Network.Send(to, port.Normal, v.encode())
		}
	})
}
