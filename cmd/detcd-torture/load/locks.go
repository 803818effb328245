package load

import (
	"bytes"
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

func startLocks(p *Phase) {
	for range 2 {
		p.spawn(p.App, 30*time.Millisecond, withLease(holdLock))
		p.spawn(p.App, 30*time.Millisecond, withLease(lead))
	}
}

// withLease gives a step a lease of its own. One that is given up leaves it to run out.
func withLease(do func(context.Context, *client, int64) error) step {
	return func(ctx context.Context, c *client) error {
		leases := pb.NewLeaseClient(c.conn)
		lease, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: leaseTTL})
		if err != nil {
			return err
		}
		// A calm phase begins with the places of clients that have gone. It may outlast this lease.
		waiting, leave := context.WithCancel(ctx)
		defer leave()
		defer time.AfterFunc(leaseTTL*time.Second/2, leave).Stop()
		if err := do(waiting, c, lease.ID); err != nil && waiting.Err() == nil {
			return err
		}
		_, err = leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: lease.ID})
		return err
	}
}

func holdLock(ctx context.Context, c *client, lease int64) error {
	locks := v3lockpb.NewLockClient(c.conn)
	held, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("lock/mutex"), Lease: lease})
	if err != nil {
		return err
	}
	if err := c.alone(ctx, held.Key, servedLock); err != nil {
		return err
	}
	_, err = locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: held.Key})
	return err
}

func lead(ctx context.Context, c *client, lease int64) error {
	name, elections := []byte("lock/election"), v3electionpb.NewElectionClient(c.conn)
	won, err := elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: name, Lease: lease})
	if err != nil {
		return err
	}
	if err := c.alone(ctx, won.Leader.Key, servedElection); err != nil {
		return err
	}
	_, err = elections.Proclaim(ctx, &v3electionpb.ProclaimRequest{Leader: won.Leader, Value: name})
	if err != nil {
		return err
	}
	if _, err := elections.Leader(ctx, &v3electionpb.LeaderRequest{Name: name}); err != nil {
		return err
	}
	observed, err := elections.Observe(ctx, &v3electionpb.LeaderRequest{Name: name})
	if err == nil {
		_, err = observed.Recv()
	}
	if err == nil {
		_, err = elections.Resign(ctx, &v3electionpb.ResignRequest{Leader: won.Leader})
	}
	return err
}

// alone writes a counter twice, each time only if the client's place is still there. So it was
// there all the time, and nobody else may have written in between.
func (c *client) alone(ctx context.Context, place []byte, what string) error {
	counter := "lock/counted while " + what
	var mine []byte
	for range 2 {
		put := &pb.PutRequest{Key: []byte(counter), Value: newValue(c.rand, nil, 16), PrevKv: true}
		there := versionIs(place, 0)
		there[0].Result = pb.Compare_GREATER
		answer, err := c.kv().Txn(ctx, &pb.TxnRequest{Compare: there, Success: ops(put)})
		if err != nil || !answer.Succeeded {
			return err
		}
		before := answer.Responses[0].GetResponsePut().GetPrevKv()
		if mine != nil && !bytes.Equal(before.GetValue(), mine) {
			c.Fail(fmt.Errorf("two hold a lock: while %s did, another wrote %q at revision %d",
				place, counter, before.GetModRevision()))
		}
		mine = put.Value
		sleep(ctx, time.Duration(c.spread(1e6, 5e7)))
	}
	c.reached(what)
	return nil
}
