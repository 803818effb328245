package request

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/node/internal/core"
)

// leaseIDs are the ids of leases whose clients leave the choice to the server.
type leaseIDs struct {
	env    *core.Env
	chosen uint64
}

// next picks an id: positive, and unlike those of this and other members, in this and former runs. Within a run they never repeat, as the
// step is odd; between runs the starting points are far apart.
func (l *leaseIDs) next() int64 {
	const step = 0x9e3779b97f4a7c15 // 2^64 over the golden ratio: spreads the ids
	var seed [24]byte
	binary.LittleEndian.PutUint64(seed[:], uint64(l.env.ID()))
	binary.LittleEndian.PutUint64(seed[8:], l.env.Incarnation())
	// A member whose data is an old copy lives a part of its life twice, with one incarnation.
	binary.LittleEndian.PutUint64(seed[16:], l.env.Config().Life)
	base := xxhash.Sum64(seed[:])
	for {
		l.chosen++
		if id := int64((base + l.chosen*step) & (1<<63 - 1)); id != 0 {
			return id
		}
	}
}
