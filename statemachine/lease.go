package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// LeaseTTLMax is the maximum TTL in seconds, as in etcd.
const LeaseTTLMax = 9_000_000_000

// Lease returns a granted lease.
func (m *Machine) Lease(id int64) (logentry.Lease, bool) {
	return m.leases.Get(logentry.Lease{ID: id})
}

// leaseKey attaches a key to a lease. Rows are sorted by lease, then key.
type leaseKey struct {
	lease int64
	key   string
}

// eachLeaseKey calls f with each key of a lease, in order.
func (t *tables) eachLeaseKey(id int64, f func(key string)) {
	t.leaseKeys.Ascend(leaseKey{lease: id}, func(k leaseKey) bool {
		if k.lease != id {
			return false
		}
		f(k.key)
		return true
	})
}

// checkLease returns ErrGRPCLeaseNotFound unless id is 0 or a granted lease.
func (m *Machine) checkLease(id int64) error {
	if id == 0 {
		return nil
	}
	if !m.leases.Has(logentry.Lease{ID: id}) {
		return rpctypes.ErrGRPCLeaseNotFound
	}
	return nil
}

// attach attaches a key to a lease; 0 means none.
func (m *Machine) attach(id int64, key []byte) {
	if id != 0 {
		m.leaseKeys.Put(leaseKey{id, string(key)})
	}
}

// detach undoes attach for v's key.
func (m *Machine) detach(id int64, v *store.Version) {
	if id != 0 {
		m.leaseKeys.Delete(leaseKey{id, v.KeyString()})
	}
}

var markLeaseExists = mark.Rare("a lease grant is rejected, as its id is in use")

// leaseGrant adds a lease. The proposer has chosen its id, and raised its TTL to the minimum, which
// depends on a member's flags.
func (m *Machine) leaseGrant(r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	switch {
	case r.GetID() == 0:
		return nil, rpctypes.ErrGRPCLeaseNotFound
	case r.GetTTL() > LeaseTTLMax:
		return nil, rpctypes.ErrGRPCLeaseTTLTooLarge
	}
	if m.leases.Has(logentry.Lease{ID: r.GetID()}) {
		markLeaseExists.Hit()
		return nil, rpctypes.ErrGRPCLeaseExist
	}
	if err := m.chargeLease(); err != nil {
		return nil, err
	}
	m.leases.Put(logentry.Lease{ID: r.GetID(), TTL: r.GetTTL()})
	return &pb.LeaseGrantResponse{Header: m.header(), ID: r.GetID(), TTL: r.GetTTL()}, nil
}

var (
	markLeaseRevokedTwice = mark.Rare("a revoke is applied for a lease that does not exist")
	markLeaseKeys         = mark.New("a lease with several keys is revoked")
)

// leaseRevoke removes a lease, and deletes its keys in key order in one revision.
func (m *Machine) leaseRevoke(r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	l := logentry.Lease{ID: r.GetID()}
	if !m.leases.Has(l) {
		markLeaseRevokedTwice.Hit()
		return nil, rpctypes.ErrGRPCLeaseNotFound
	}
	var keys []string
	m.eachLeaseKey(l.ID, func(key string) { keys = append(keys, key) })
	markLeaseKeys.HitIf(len(keys) > 1)
	for _, key := range keys {
		m.delete([]byte(key))
	}
	m.leases.Delete(l)
	m.commit()
	return &pb.LeaseRevokeResponse{Header: m.header()}, nil
}

var markCheckpointLate = mark.Rare("a checkpoint is applied for a revoked lease")

// leaseCheckpoint records the remaining TTLs. It skips a revoked lease, as etcd does.
func (m *Machine) leaseCheckpoint(r *pb.LeaseCheckpointRequest) *pb.LeaseCheckpointResponse {
	for _, c := range r.GetCheckpoints() {
		if l, ok := m.leases.Get(logentry.Lease{ID: c.GetID()}); ok {
			l.Remaining = c.GetRemaining_TTL()
			m.leases.Put(l)
		} else {
			markCheckpointLate.Hit()
		}
	}
	return &pb.LeaseCheckpointResponse{Header: m.header()}
}
