package liveness

import (
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// balancer is a probe that behaves like clientv3 with all endpoints. It sends each call to the next
// member, healthy or not, and retries only as clientv3 does. Its watch requires a leader, and
// stays open between rounds: it must deliver each write, or end.
type balancer struct {
	*probe
	// endpoints returns the members that accept connections.
	endpoints func() []*cluster.Replica
	calls     int
	// The watch is at watchAt, and has delivered the revisions up to watched.
	watchAt    *cluster.Replica
	watched    int64
	created    bool
	isOpen     func() bool
	closeWatch func()
	// installed reports that the member of the current attempt has installed a snapshot since.
	installed bool
}

// callTimeout is the default of etcdctl.
const callTimeout = 5 * time.Second

func newBalancer(c *client.Clients, endpoints func() []*cluster.Replica) *balancer {
	b := &balancer{
		probe:      newSession(c, "balancer", 899, "balancer"),
		endpoints:  endpoints,
		isOpen:     func() bool { return false },
		closeWatch: func() {},
	}
	b.check = skips.AllEndpoints
	b.deadline = callTimeout
	b.retries = true
	b.WatchRequiresLeader = true
	b.RequireLeader(false)
	b.round = b.begin
	c.On.Installed.Add(func(p *cluster.Process, _ core.IndexedHash) {
		b.installed = b.installed || p.Replica == b.replica
	})
	b.moveTo(c.Replicas[0])
	b.nextRound()
	return b
}

func (b *balancer) stop() {
	b.probe.stop()
	b.closeWatch()
}

// next moves to the next endpoint, and reports whether there is one. It sometimes skips one, as the
// calls of other goroutines would make it.
func (b *balancer) next() bool {
	all := b.endpoints()
	if len(all) == 0 {
		return false
	}
	b.calls += 1 + b.Rand.Intn(4)/3
	b.moveTo(all[b.calls%len(all)])
	return true
}

// call is a step that sends a request until its outcome is final.
func (b *balancer) call(what string, idempotent bool, send func(done func(error)), next func()) {
	done := b.step(what, next)
	step := b.steps
	var attempt func()
	attempt = func() {
		if b.steps != step || !b.next() {
			return
		}
		b.installed = false
		send(func(err error) {
			refused := errors.Is(err, core.ErrNotProposable) ||
				errors.Is(err, client.ErrConnection) ||
				errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner) ||
				errors.Is(err, core.ErrNotProposed)
			if refused || idempotent && status.Code(err) == codes.Unavailable {
				b.Run.World.After(time.Millisecond, world.Client, attempt)
				return
			}
			unknown := b.steps == step && b.installed && errors.Is(err, rpctypes.ErrGRPCTimeout)
			if b.check.SkipIf(&b.Run.Counts, unknown, skips.WriteInSnapshot) {
				b.steps++
				b.nextRound()
				return
			}
			done(err)
		})
	}
	attempt()
}

func (b *balancer) begin() {
	if b.Lease == nil || b.Lease.ID == 0 {
		b.call("grant a lease", false, b.grant, b.begin)
		return
	}
	b.call("renew a lease", true, b.renew, b.openWatch)
}

func (b *balancer) openWatch() {
	if b.watching() || !b.next() {
		b.write()
		return
	}
	b.closeWatch()
	b.watchAt = b.replica
	b.created = false
	b.closeWatch, b.isOpen = b.WatchKeyUntilEnd(b.key, func(r *pb.WatchResponse) {
		b.created = true
		for _, e := range r.GetEvents() {
			b.watched = e.GetKv().GetModRevision()
		}
		if r.GetCanceled() {
			b.watchAt = nil
		}
	})
	b.awaitWatch("create a watch", func() bool { return b.created }, b.write)
}

// watching reports whether the watch stands at a member that is still an endpoint.
func (b *balancer) watching() bool {
	return b.isOpen() && slices.Contains(b.endpoints(), b.watchAt)
}

// awaitWatch is a step that ends when a condition holds, or the watch has ended.
func (b *balancer) awaitWatch(what string, holds func() bool, next func()) {
	done := b.step(what, next)
	step := b.steps
	var poll func()
	poll = func() {
		switch {
		case b.steps != step:
		case holds() || !b.watching():
			done(nil)
		default:
			b.Run.World.After(b.Run.Setup.Ticks(1), world.Client, poll)
		}
	}
	poll()
}

func (b *balancer) write() {
	put := func(done func(error)) {
		b.send(&pb.PutRequest{Key: b.key, Value: fmt.Append(nil, b.calls)}, done)
	}
	b.call("write", false, put, func() {
		written := b.Seen
		what := fmt.Sprintf("get a watch event from %v", b.watchAt)
		b.awaitWatch(what, func() bool { return b.watched >= written }, b.read)
	})
}

func (b *balancer) read() {
	get := func(done func(error)) { b.send(&pb.RangeRequest{Key: b.key}, done) }
	b.call("read", true, get, func() {
		b.succeededAt = b.roundAt
		b.nextRound()
	})
}
