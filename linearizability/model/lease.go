package model

import (
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// maxLeaseTTL is the longest TTL that etcd grants, in seconds.
const maxLeaseTTL = 9_000_000_000

// LeaseGrant creates a lease with the requested TTL. Errors: rpctypes.ErrGRPCLeaseNotFound for id
// 0, rpctypes.ErrGRPCLeaseTTLTooLarge, rpctypes.ErrGRPCLeaseExist, rpctypes.ErrGRPCNoSpace.
func (s *State) LeaseGrant(r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	_, found := s.leases[r.GetID()]
	switch {
	case r.GetID() == 0:
		return nil, rpctypes.ErrGRPCLeaseNotFound
	case r.GetTTL() > maxLeaseTTL:
		return nil, rpctypes.ErrGRPCLeaseTTLTooLarge
	case found:
		return nil, rpctypes.ErrGRPCLeaseExist
	}
	if err := s.chargeReserves(nil, 1); err != nil {
		return nil, err
	}
	s.leases[r.GetID()] = r.GetTTL()
	return &pb.LeaseGrantResponse{Header: header(s.revision), ID: r.GetID(), TTL: r.GetTTL()}, nil
}

// LeaseRevoke removes a lease and, in one revision, the keys that it holds.
// Error: rpctypes.ErrGRPCLeaseNotFound.
func (s *State) LeaseRevoke(r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	if _, found := s.leases[r.GetID()]; !found {
		return nil, rpctypes.ErrGRPCLeaseNotFound
	}
	delete(s.leases, r.GetID())
	w := s.begin()
	for _, v := range within(s.current, nil, []byte{0}) {
		if v.Lease == r.GetID() {
			w.write(&version{key: v.key})
		}
	}
	w.end()
	return &pb.LeaseRevokeResponse{Header: header(s.revision)}, nil
}

// LeaseCheckpoint changes nothing, as no modelled response shows a remaining TTL.
func (s *State) LeaseCheckpoint(*pb.LeaseCheckpointRequest) (*pb.LeaseCheckpointResponse, error) {
	return &pb.LeaseCheckpointResponse{Header: header(s.revision)}, nil
}

// Leases returns all lease ids, sorted.
func (s *State) Leases() []int64 { return slices.Sorted(maps.Keys(s.leases)) }
