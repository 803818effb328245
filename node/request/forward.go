package request

import (
	"encoding/binary"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

// forward is the message in which a follower sends a batch to the leader.
type forward struct {
	term  uint64 // only the leader of this term may append the batch; 0: any leader
	batch []byte
}

// ForwardedBatch returns the encoded batch in a message of the kind "forward", or nil if the
// message is too short. It is for observers, such as the simulator.
func ForwardedBatch(payload []byte) []byte {
	payload, _, _ = wire.Unseal(payload)
	f, _ := decodeForward(payload)
	return f.batch
}

func (f forward) send(n port.Network, leader port.MemberID, class port.Class) {
	n.SendEncoded(leader, class, 1+8+len(f.batch)+wire.SealBytes, f.append)
}

func (f forward) append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(append(b, wire.KindForwardIn), f.term)
	return append(b, f.batch...)
}

func decodeForward(b []byte) (forward, error) {
	switch {
	case wire.Kind(b) == wire.KindForward:
		return forward{batch: b[1:]}, nil
	case len(b) < 1+8:
		return forward{}, wire.ErrShortMessage
	}
	return forward{term: binary.LittleEndian.Uint64(b[1:]), batch: b[1+8:]}, nil
}
