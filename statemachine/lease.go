package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/store"
)

// LeaseTTLMax is the longest TTL that may be granted, in seconds; etcd's limit.
const LeaseTTLMax = 9_000_000_000

// Lease returns a granted lease.
func (m *Machine) Lease(id int64) (Lease, bool) { return m.leases.Get(Lease{ID: id}) }

// leaseKey attaches a key to a lease. Ordered by lease, then key, so that a lease's keys come in key order.
type leaseKey struct {
	lease int64
	key   string
}

// checkLease answers ErrGRPCLeaseNotFound unless id is no lease at all or a granted one.
func (m *Machine) checkLease(id int64) error {
	if id == 0 {
		return nil
	}
	if !m.leases.Has(Lease{ID: id}) {
		return rpctypes.ErrGRPCLeaseNotFound
	}
	return nil
}

// attach notes that key, at the head, belongs to a lease; 0 is none.
func (m *Machine) attach(id int64, key []byte) {
	if id != 0 {
		m.leaseKeys.Put(leaseKey{id, string(key)})
	}
}

// detach takes back what attach noted of the key of v.
func (m *Machine) detach(id int64, v *store.Version) {
	if id != 0 {
		m.leaseKeys.Delete(leaseKey{id, v.KeyString()})
	}
}

var markLeaseExists = mark.Rare("a lease is granted whose id is taken")

// leaseGrant enters a lease. Its id was chosen by the proposer. The least TTL depends on a member's flags, so the proposer raises a TTL that is too
// short, before it proposes.
func (m *Machine) leaseGrant(r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	switch {
	case r.GetID() == 0:
		return nil, rpctypes.ErrGRPCLeaseNotFound
	case r.GetTTL() > LeaseTTLMax:
		return nil, rpctypes.ErrGRPCLeaseTTLTooLarge
	}
	if m.leases.Has(Lease{ID: r.GetID()}) {
		markLeaseExists.Hit()
		return nil, rpctypes.ErrGRPCLeaseExist
	}
	if err := m.chargeLease(); err != nil {
		return nil, err
	}
	m.leases.Put(Lease{ID: r.GetID(), TTL: r.GetTTL()})
	return &pb.LeaseGrantResponse{Header: m.header(), ID: r.GetID(), TTL: r.GetTTL()}, nil
}

var (
	markLeaseRevokedTwice = mark.Rare("a lease is ended that has ended")
	markLeaseKeys         = mark.New("a lease ends with several keys")
)

// leaseRevoke ends a lease and deletes its keys, in key order and in one revision.
func (m *Machine) leaseRevoke(r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	l := Lease{ID: r.GetID()}
	if !m.leases.Has(l) {
		markLeaseRevokedTwice.Hit()
		return nil, rpctypes.ErrGRPCLeaseNotFound
	}
	var keys []string
	m.leaseKeys.Ascend(leaseKey{lease: l.ID}, func(k leaseKey) bool {
		if k.lease != l.ID {
			return false
		}
		keys = append(keys, k.key)
		return true
	})
	markLeaseKeys.HitIf(len(keys) > 1)
	for _, key := range keys {
		m.delete([]byte(key))
	}
	m.leases.Delete(l)
	m.commit()
	return &pb.LeaseRevokeResponse{Header: m.header()}, nil
}

var markCheckpointLate = mark.Rare("a checkpoint comes for a lease that has ended")

// leaseCheckpoint notes what remains of leases' TTLs. A lease that is gone by now is skipped, as in etcd.
func (m *Machine) leaseCheckpoint(r *pb.LeaseCheckpointRequest) *pb.LeaseCheckpointResponse {
	for _, c := range r.GetCheckpoints() {
		if l, ok := m.leases.Get(Lease{ID: c.GetID()}); ok {
			l.Remaining = c.GetRemaining_TTL()
			m.leases.Put(l)
		} else {
			markCheckpointLate.Hit()
		}
	}
	return &pb.LeaseCheckpointResponse{Header: m.header()}
}
