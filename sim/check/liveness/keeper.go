package liveness

import (
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

const (
	// keeperTTL is the shortest lease that is guaranteed to survive one faulty member.
	keeperTTL = 10 * time.Second
	// reconnectPause is how long clientv3 waits before it opens another keep-alive stream.
	reconnectPause = 500 * time.Millisecond
)

// keeper is a probe that keeps a short lease alive as clientv3 does. It stays at one endpoint
// until that fails the stream, and gives the lease up after a TTL without a response.
type keeper struct {
	*probe
	endpoints func() []*cluster.Replica
	// renewedAt is when the last grant or renewal succeeded, and requestedAt when it was sent.
	renewedAt, requestedAt time.Duration
	// wanted is set while the cluster owes the lease. bound is set once it also has one that was
	// valid then.
	wanted, bound bool
	// distant and several record the exemptions that have applied since the last renewal.
	distant, several bool
}

func newKeeper(c *client.Clients) *keeper {
	k := &keeper{probe: newSession(c, "keeper", 898, "keeper"), endpoints: c.Voters}
	k.ttl = int64(keeperTTL / time.Second)
	k.deadline = keeperTTL
	k.retries = true
	k.moveTo(c.Replicas[0])
	k.reconnect(0)
	return k
}

// guarantee makes the lease count, if it is as fresh as that of a healthy cluster, and otherwise
// from its next renewal on.
func (k *keeper) guarantee() {
	k.wanted = true
	fresh := k.Run.World.Now()-k.requestedAt < keeperTTL/3+reconnectPause
	k.bound = k.bound || fresh && k.renewedAt > 0
}

// release ends the guarantee, after an event that may cost the lease.
func (k *keeper) release() {
	k.wanted = false
	k.bound = false
}

// awaitsRenewal reports whether a guaranteed lease has not been renewed since a time.
func (k *keeper) awaitsRenewal(since time.Duration) bool { return k.bound && k.requestedAt < since }

// isLost reports whether a guaranteed lease has expired, or its client has given it up.
func (k *keeper) isLost() bool {
	return k.bound && (k.Lease == nil || k.Run.World.Now() > k.renewedAt+keeperTTL)
}

// reconnect continues at a random endpoint, after a pause.
func (k *keeper) reconnect(pause time.Duration) {
	k.Run.World.After(pause, world.Client, func() {
		if all := k.endpoints(); len(all) > 0 {
			k.moveTo(all[k.Rand.Intn(len(all))])
		}
		k.request()
	})
}

// request grants or renews the lease.
func (k *keeper) request() {
	if k.stopped {
		return
	}
	if k.Op >= 0 || k.isLost() {
		k.reconnect(reconnectPause)
		return
	}
	k.steps++
	step, sentAt := k.steps, k.Run.World.Now()
	done := func(err error) {
		if k.steps == step {
			k.steps++
			k.handleResult(sentAt, err)
		}
	}
	k.watchEndpoint(step, sentAt, done)
	if k.Lease == nil || k.Lease.ID == 0 {
		k.grant(done)
	} else {
		k.renew(done)
	}
}

// watchEndpoint ends a call after the TTL, or once its member is no endpoint: a frozen member
// cannot end the stream, which is a documented limit.
func (k *keeper) watchEndpoint(step int, sentAt time.Duration, done func(error)) {
	switch {
	case k.steps != step:
	case k.Run.World.Now() > sentAt+keeperTTL:
		done(errDeadline)
	case !slices.Contains(k.endpoints(), k.replica):
		done(client.ErrConnection)
	default:
		k.Run.World.After(reconnectPause, world.Client,
			func() { k.watchEndpoint(step, sentAt, done) })
	}
}

func (k *keeper) handleResult(sentAt time.Duration, err error) {
	k.problem = fmt.Sprintf("has called LeaseKeepAlive at %s: %v",
		observed.FormatTime(int64(sentAt)), err)
	if err != nil {
		if skips.RefusedProbe.If(&k.Run.Counts, k.mayRefuse(err)) {
			k.bound = false
		}
		k.reconnect(reconnectPause)
		return
	}
	if k.Lease == nil {
		k.problem = "has found it expired"
		k.reconnect(reconnectPause)
		return
	}
	if k.bound && !k.several && !k.distant {
		skips.ShortLease.Pass(&k.Run.Counts)
	}
	k.renewedAt = k.Run.World.Now()
	k.requestedAt = sentAt
	k.bound = k.wanted
	k.distant = false
	k.several = false
	k.Run.World.After(keeperTTL/3+k.Rand.Duration(0, reconnectPause), world.Client, k.request)
}
