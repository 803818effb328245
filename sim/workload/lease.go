package workload

import (
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// probedLeases are ids that a client queries without having seen them. They exclude the ids that
// Next requests, as those leases may end at any time.
var probedLeases = distribution{
	{"never granted, or to the requester", 10, between(1, 5)},
	{"negative", 6, between(-9, -4)},
	{"none", 1, exactly(0)},
	{"never granted", 4, between(1<<60, math.MaxInt64-1)},
}

// Lease draws a lease id, usually one of the most recent known ones.
func (g *Generator) Lease(known []int64) int64 {
	const recent = 12
	if s := g.rng; len(known) > 0 && s.Permille(700) {
		return known[len(known)-1-s.Intn(min(len(known), recent))]
	}
	return probedLeases.draw(g)
}

// LeaseGrant returns a grant with a random TTL, and a random id or none. known are the ids that the
// client has seen, live or not.
func (g *Generator) LeaseGrant(known []int64) *pb.LeaseGrantRequest {
	r := &pb.LeaseGrantRequest{TTL: leaseTTLs.draw(g)}
	if g.rng.Permille(600) {
		r.ID = g.Lease(known)
	}
	return r
}
