package client

import (
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
)

// A waiter's key blocks its queue for as long as its lease is renewed. The harm also needs a holder
// that releases and a client that keeps the lease, so these checks judge the member's part alone.
const (
	invariantStuckLock = "a lock wait ends at a member that is full or draining"
	invariantGhostLock = "a lock wait that a drain fails leaves no key"
)

var markLockDrained = mark.Rare("a drain ends a lock wait")

// lockWait is the server side of a Lock or Campaign call.
type lockWait struct {
	record *locks.Record
	// exemptAt is when the call last had a reason to stay, in waitTracker.runTime.
	exemptAt time.Duration
}

// checkLockWaits checks, once per tick, that no call waits at a member that cannot grant it.
func (rt *callRuntime) checkLockWaits() {
	rt.lockWaits = slices.DeleteFunc(rt.lockWaits, func(l *Link) bool { return l.finished })
	s := rt.Status()
	var limit time.Duration
	switch {
	case s.Health.Cause == node.DiskFull:
		limit = 2 * rt.api.ElectionTimeout
	case rt.draining && !rt.drained && s.Leader != 0 && s.PendingProposals+s.PendingReads == 0:
		limit = node.DrainTimeout / 2 // no cleanup is in flight
	}
	for _, l := range rt.lockWaits {
		if limit == 0 || !l.idle() {
			l.lock.exemptAt = rt.runTime
		}
		if waited := rt.runTime - l.lock.exemptAt; waited > limit {
			rt.fail(l, invariantStuckLock, "it still waits after %v", waited.Round(time.Millisecond))
		}
	}
}

// checkLeftQueue checks the result of a lock wait that ends during a drain. A key may stay if
// another call uses the lease, or if the call was ended at once, as a full member does.
func (l *Link) checkLeftQueue(err error) {
	rt, own := l.runtime, l.lock.record
	drained := errors.Is(err, core.ErrStopped) || errors.Is(err, core.ErrNotProposable)
	shared := slices.ContainsFunc(rt.clients.Locks, func(other *locks.Record) bool {
		return other != own && other.Lease.ID == own.Lease.ID
	})
	if !drained || shared || l.front.Call.Draining() == nil {
		return
	}
	markLockDrained.Hit()
	v := rt.AcquireView()
	defer v.Release()
	key := fmt.Appendf(nil, "%s/%x", own.Name, own.Lease.ID)
	if found, _ := v.Range(&pb.RangeRequest{Key: key}); found.Len() > 0 {
		rt.fail(l, invariantGhostLock, "%q still exists after: %v", key, err)
	}
}
