package live

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// An operator's requests go straight to the leader, so they need no permissions, and no fault of a
// host affects them.

const (
	// fillerKey is written and deleted before a compaction. It sorts after the usual prefixes.
	fillerKey = "~detcdtest"
	// fillerTTL is that of the key's lease, in seconds. Its expiry removes the key if a fault
	// intervenes.
	fillerTTL = 2
)

// compact discards all history. It first advances the revision by two, as other users of a shared
// cluster would. Otherwise a watch could always resume on an idle cluster.
func (c *Cluster) compact(ctx context.Context) error {
	var lease, revision int64
	c.do(func() { lease = 1 + int64(c.errorRand.Below(1<<62)) })
	filler := []*pb.InternalRaftRequest{
		{LeaseGrant: &pb.LeaseGrantRequest{ID: lease, TTL: fillerTTL}},
		{Put: &pb.PutRequest{Key: []byte(fillerKey), Lease: lease}},
		{LeaseRevoke: &pb.LeaseRevokeRequest{ID: lease}},
	}
	// An alarm may refuse the filler, but allow the compaction.
	if err := c.propose(ctx, func(error) bool { return true }, filler...); err != nil {
		return err
	}
	if err := c.read(ctx, func(v *statemachine.View) { revision = v.Revision() }); err != nil {
		return err
	}
	compaction := &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: revision}}
	// The event comes first, as the proposal may take effect after ctx has ended the wait.
	c.do(func() { c.emit(FaultEvent, "compact to revision %d", revision) })
	return c.propose(ctx, errorIs(rpctypes.ErrGRPCCompacted), compaction)
}

// revokeLeases revokes all leases. To their holders, that looks like an expiry.
func (c *Cluster) revokeLeases(ctx context.Context) error {
	var revocations []*pb.InternalRaftRequest
	err := c.read(ctx, func(v *statemachine.View) {
		v.Leases(func(l logentry.Lease) bool {
			c.leases.forget(l.ID)
			revocations = append(revocations,
				&pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: l.ID}})
			return true
		})
		c.emit(FaultEvent, "revoke all leases (%d)", len(revocations))
	})
	if err != nil {
		return err
	}
	return c.propose(ctx, errorIs(rpctypes.ErrGRPCLeaseNotFound), revocations...)
}

func errorIs(target error) func(error) bool {
	return func(err error) bool { return errors.Is(err, target) }
}

// read calls fn once with a linearized view, under the lock.
func (c *Cluster) read(ctx context.Context, fn func(*statemachine.View)) error {
	called := false
	defer c.do(func() { called = true }) // a late view is only released
	return c.atLeader(ctx, 1, func(m call.Replica, done func(error)) {
		call.NewSubmitter(func(r call.Result) {
			if r.Err == nil {
				if !called {
					called = true
					fn(r.View)
				}
				r.View.Release()
			}
			done(r.Err)
		}).Submit(m, call.Need{Kind: call.Linearize})
	})
}

// propose applies idempotent requests in order, and ignores the errors that are harmless.
func (c *Cluster) propose(
	ctx context.Context, harmless func(error) bool, requests ...*pb.InternalRaftRequest,
) error {
	return c.atLeader(ctx, len(requests), func(m call.Replica, done func(error)) {
		for _, request := range requests {
			request = proto.CloneOf(request) // the member keeps it
			statemachine.MemberCaller.Sign(request)
			call.NewSubmitter(func(r call.Result) {
				if r.Err != nil && harmless(r.Err) {
					r.Err = nil
				}
				done(r.Err)
			}).Submit(m, call.Need{Kind: call.Propose, Request: request})
		}
	})
}

// atLeader calls submit in a turn of the leader, and waits for a number of calls of done. If the
// leader changes first, it starts over at the new one.
func (c *Cluster) atLeader(
	ctx context.Context, results int, submit func(m call.Replica, done func(error)),
) (resultErr error) {
	type attempt struct {
		leader  *cluster.Process
		pending int
		err     error
	}
	current := &attempt{pending: results}
	err := c.await(ctx, noLeader, func() bool {
		if current.pending == 0 {
			resultErr = current.err
			return true
		}
		if leader := c.leader(); leader != nil && leader.Process != current.leader {
			a := &attempt{leader: leader.Process, pending: results}
			current = a
			serverOf(a.leader).Turn(func(m call.Replica) {
				submit(m, func(err error) {
					a.pending--
					if a.err == nil {
						a.err = err
					}
				})
			})
		}
		return false
	})
	if err != nil {
		return err
	}
	return resultErr
}
