package main

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// minMirrorTTL, in seconds, lets copies outlast a short outage of the destination.
	minMirrorTTL = 10
	// maxCachedLeases bounds the source leases whose copies' lease is remembered.
	maxCachedLeases = 10_000
	// leasesPerTTL spreads the copies. For each put by a user without the root role, etcd checks
	// all keys of the lease. It is prime, as lease IDs often have a common step.
	leasesPerTTL = 251
)

var errMirrorLeaseLost = errors.New("the copies of leased keys have expired at the destination: " +
	"start make-mirror again to restore them")

// mirrorLeases gives the copies of leased keys a lease at the destination, so that they expire once
// the mirror stops. Until then the source's deletions end them, so keys with the same TTL can
// share a lease.
type mirrorLeases struct {
	source, dest clientv3.Lease
	lost         context.CancelCauseFunc // stops the mirror

	shared   map[leaseSlot]clientv3.LeaseID
	bySource map[int64]clientv3.LeaseID
}

type leaseSlot struct{ ttl, index int64 }

func newMirrorLeases(source, dest clientv3.Lease, lost context.CancelCauseFunc) *mirrorLeases {
	return &mirrorLeases{
		source: source, dest: dest, lost: lost,
		shared: map[leaseSlot]clientv3.LeaseID{}, bySource: map[int64]clientv3.LeaseID{},
	}
}

// forCopy returns the destination's lease for a key with the given lease, and renews it until ctx
// ends.
func (l *mirrorLeases) forCopy(ctx context.Context, sourceID int64) (clientv3.LeaseID, error) {
	if id, known := l.bySource[sourceID]; known || sourceID == 0 {
		return id, nil
	}
	lease, err := l.source.TimeToLive(ctx, clientv3.LeaseID(sourceID))
	if err != nil {
		return 0, err
	}
	ttl := max(lease.GrantedTTL, minMirrorTTL) // an expired lease has none
	slot := leaseSlot{ttl, sourceID % leasesPerTTL}
	if l.shared[slot] == clientv3.NoLease {
		granted, err := l.dest.Grant(ctx, ttl)
		if err != nil {
			return 0, err
		}
		l.shared[slot] = granted.ID
		go l.renew(ctx, granted.ID, time.Duration(ttl)*time.Second/3)
	}
	if len(l.bySource) == maxCachedLeases {
		clear(l.bySource)
	}
	l.bySource[sourceID] = l.shared[slot]
	return l.shared[slot], nil
}

// renew keeps a lease alive. The client's KeepAlive would give up after an outage of one TTL,
// though a restarted cluster still has the lease.
func (l *mirrorLeases) renew(ctx context.Context, id clientv3.LeaseID, interval time.Duration) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(interval):
		}
		attempt, cancel := context.WithTimeout(ctx, interval)
		_, err := l.dest.KeepAliveOnce(attempt, id)
		cancel()
		if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			l.lost(errMirrorLeaseLost)
		}
	}
}
