package request

import (
	"encoding/binary"

	"github.com/detcd/detcd/node/internal/wire"
)

// forward is a batch on its way to the leader of a term; 0: of any.
type forward struct {
	term  uint64
	batch []byte
}

func (f forward) encode() []byte {
	b := make([]byte, 0, 1+8+len(f.batch))
	if f.term == 0 {
		return append(append(b, wire.KindForward), f.batch...)
	}
	return append(binary.LittleEndian.AppendUint64(append(b, wire.KindForwardIn), f.term), f.batch...)
}

func decodeForward(b []byte) (forward, error) {
	switch {
	case b[0] == wire.KindForward:
		return forward{batch: b[1:]}, nil
	case len(b) < 1+8:
		return forward{}, wire.ErrShortMessage
	}
	return forward{binary.LittleEndian.Uint64(b[1:]), b[1+8:]}, nil
}

// ForwardedBatch returns the encoded batch in a message of the kind "forward", for who looks on.
func ForwardedBatch(payload []byte) []byte {
	f, _ := decodeForward(payload) // none, if the message is too short
	return f.batch
}
