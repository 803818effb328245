package workload

import (
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// probedLeases are ids of leases that a client asks about without having heard of them. Ids that Next asks for are not among them: those leases may end at any time.
var probedLeases = distribution{
	{"never granted, or to who asks", 10, between(1, 5)},
	{"negative", 6, between(-9, -4)},
	{"none", 1, exactly(0)},
	{"never granted", 4, between(1<<60, math.MaxInt64-1)},
}

// Lease is the id of a lease: mostly one of those that are known, and the last of them more often.
func (g *Generator) Lease(known []int64) int64 {
	const recent = 12
	if s := g.rng; len(known) > 0 && s.Permille(700) {
		return known[len(known)-1-s.Intn(min(len(known), recent))]
	}
	return probedLeases.draw(g)
}

// LeaseGrant asks for a lease with an id of the member's choice or any other, for any time. known are the ids of leases that the client has heard of, whether they still live or
// not.
func (g *Generator) LeaseGrant(known []int64) *pb.LeaseGrantRequest {
	r := &pb.LeaseGrantRequest{TTL: leaseTTLs.draw(g)}
	if g.rng.Permille(600) {
		r.ID = g.Lease(known)
	}
	return r
}
