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
	// maxCachedLeases bounds the source leases whose TTL is remembered.
	maxCachedLeases = 10_000
	// For each put by a user without the root role, etcd checks all keys of the lease. So the puts
	// move on to the next lease of their TTL after putsPerLease, in a ring of leasesPerTTL.
	putsPerLease, leasesPerTTL = 128, 256
	// maxMirrorLeases is the number of leases beyond which only a new TTL gets another.
	maxMirrorLeases = 1024
)

var errMirrorLeaseLost = errors.New("the copies of leased keys have expired at the destination: " +
	"start make-mirror again to restore them")

// mirrorLeases gives the copies of leased keys a lease at the destination, so that they expire once
// the mirror stops. Until then the source's deletions end them, so keys with the same TTL can
// share a lease.
type mirrorLeases struct {
	source, dest clientv3.Lease
	lost         context.CancelCauseFunc // stops the mirror

	ttlBySource map[int64]int64
	byTTL       map[int64]*leaseRing
	granted     int
}

// leaseRing holds the destination's leases of one TTL.
type leaseRing struct {
	ids  []clientv3.LeaseID
	puts int
}

func newMirrorLeases(source, dest clientv3.Lease, lost context.CancelCauseFunc) *mirrorLeases {
	return &mirrorLeases{
		source: source, dest: dest, lost: lost,
		ttlBySource: map[int64]int64{}, byTTL: map[int64]*leaseRing{},
	}
}

// forCopy returns the destination's lease for a key with the given lease, and renews it until ctx
// ends.
func (l *mirrorLeases) forCopy(ctx context.Context, sourceID int64) (clientv3.LeaseID, error) {
	if sourceID == 0 {
		return clientv3.NoLease, nil
	}
	ttl, err := l.ttl(ctx, sourceID)
	if err != nil {
		return 0, err
	}
	ring := l.byTTL[ttl]
	if ring == nil {
		ring = &leaseRing{}
		l.byTTL[ttl] = ring
	}
	index := ring.puts / putsPerLease % leasesPerTTL
	if len(ring.ids) == 0 || index == len(ring.ids) && l.granted < maxMirrorLeases {
		lease, err := l.dest.Grant(ctx, ttl)
		if err != nil {
			return 0, err
		}
		ring.ids = append(ring.ids, lease.ID)
		l.granted++
		go l.renew(ctx, lease.ID)
	}
	ring.puts++
	return ring.ids[index%len(ring.ids)], nil
}

// ttl returns the TTL for the copies of a source lease's keys.
func (l *mirrorLeases) ttl(ctx context.Context, sourceID int64) (int64, error) {
	if ttl, known := l.ttlBySource[sourceID]; known {
		return ttl, nil
	}
	lease, err := l.source.TimeToLive(ctx, clientv3.LeaseID(sourceID))
	if err != nil {
		return 0, err
	}
	if len(l.ttlBySource) == maxCachedLeases {
		clear(l.ttlBySource)
	}
	l.ttlBySource[sourceID] = max(lease.GrantedTTL, minMirrorTTL) // an expired lease has none
	return l.ttlBySource[sourceID], nil
}

// renew keeps a lease alive. KeepAlive shares one stream, and so one login, among all leases. It
// also gives up after an outage of one TTL, though a restarted cluster still has the lease. So only
// the destination's response counts as a loss.
func (l *mirrorLeases) renew(ctx context.Context, id clientv3.LeaseID) {
	renewals, _ := l.dest.KeepAlive(ctx, id) // on an error, the channel is closed
	for {
		for range renewals {
		}
		renewals, _ = l.dest.KeepAlive(ctx, id) // first, as the check may wait for a login
		check, cancel := context.WithTimeout(ctx, minMirrorTTL*time.Second/2)
		_, err := l.dest.KeepAliveOnce(check, id)
		cancel()
		if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			l.lost(errMirrorLeaseLost)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
}
