package main

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// minUniqueLeaseID separates the lease IDs that servers generate, or that clients draw at random,
// from those that clients count or configure. Only the latter recur by accident.
const minUniqueLeaseID = 1 << 32

// isLeaseLive reports whether the lease of an old key still exists. It is true for 0, which means
// no lease.
func (r *restorer) isLeaseLive(lease int64) (bool, error) {
	if live, known := r.liveLeases[lease]; known || lease == 0 {
		return live || lease == 0, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.keys.timeout)
	defer cancel()
	if r.liveLeases == nil {
		r.liveLeases = map[int64]bool{}
		// If the listing fails, as for a user without permission, each lease is queried below.
		if all, err := r.keys.client.Leases(ctx); err == nil {
			r.listedLeases = map[int64]bool{}
			for _, l := range all.Leases {
				r.listedLeases[int64(l.ID)] = true
			}
		}
	}
	live := r.listedLeases[lease]
	if r.listedLeases == nil || live && r.backup != nil {
		resp, err := r.keys.client.TimeToLive(ctx, clientv3.LeaseID(lease))
		if err != nil {
			return false, err
		}
		live = resp.TTL > 0 && (r.backup == nil || r.isLeaseOfBackup(lease, resp.GrantedTTL))
	}
	r.liveLeases[lease] = live
	return live, nil
}

// isLeaseOfBackup reports whether a live lease is the one that has its ID in the backup. A key on
// another client's lease would vanish with it, or hold a lock for as long as that client runs.
func (r *restorer) isLeaseOfBackup(id, grantedTTL int64) bool {
	unique := id >= minUniqueLeaseID || id <= -minUniqueLeaseID
	return unique && grantedTTL == r.backup.LeaseTTL(id)
}
