package request

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/node/core"
)

// leaseIDGenerator generates the ids of leases whose clients let the server choose.
type leaseIDGenerator struct {
	env   *core.Env
	count uint64 // the number of ids generated in this run
}

// next returns a new positive id. Ids never repeat within a run, because the step is odd. Other
// runs, of this or another member, start from distant points of the sequence.
func (g *leaseIDGenerator) next() int64 {
	const step = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio, which spreads the ids
	var seed [24]byte
	binary.LittleEndian.PutUint64(seed[:], uint64(g.env.ID()))
	binary.LittleEndian.PutUint64(seed[8:], g.env.Incarnation())
	// The incarnation is not enough: a member on an old copy of its data reuses one.
	binary.LittleEndian.PutUint64(seed[16:], g.env.Config().RunID)
	base := xxhash.Sum64(seed[:])
	for {
		g.count++
		if id := int64((base + g.count*step) & (1<<63 - 1)); id != 0 {
			return id
		}
	}
}
