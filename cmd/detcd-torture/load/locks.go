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
		p.spawn(p.App, 30*time.Millisecond, withLease(winElection))
	}
}

// withLease gives a step its own lease. A failed step lets it expire.
func withLease(do func(context.Context, *client, int64) error) step {
	return func(ctx context.Context, c *client) error {
		leases := pb.NewLeaseClient(c.conn)
		lease, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: leaseTTL})
		if err != nil {
			return err
		}
		// A fault-free phase begins with the lock keys of disconnected clients. Waiting for those
		// keys to expire may outlast this lease.
		waitCtx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer time.AfterFunc(leaseTTL*time.Second/2, cancel).Stop()
		if err := do(waitCtx, c, lease.ID); err != nil && waitCtx.Err() == nil {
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
	if err := c.checkExclusive(ctx, held.Key, servedLock); err != nil {
		return err
	}
	_, err = locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: held.Key})
	return err
}

func winElection(ctx context.Context, c *client, lease int64) error {
	name, elections := []byte("lock/election"), v3electionpb.NewElectionClient(c.conn)
	won, err := elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: name, Lease: lease})
	if err != nil {
		return err
	}
	if err := c.checkExclusive(ctx, won.Leader.Key, servedElection); err != nil {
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

// checkExclusive writes a counter twice, each time only if ownerKey exists. The client then held
// the lock throughout, so no other client may have written in between.
func (c *client) checkExclusive(ctx context.Context, ownerKey []byte, desc string) error {
	counter := "lock/counted while " + desc
	var written []byte
	for range 2 {
		put := &pb.PutRequest{Key: []byte(counter), Value: newValue(c.rand, nil, 16), PrevKv: true}
		exists := versionIs(ownerKey, 0)
		exists[0].Result = pb.Compare_GREATER
		resp, err := c.kv().Txn(ctx, &pb.TxnRequest{Compare: exists, Success: ops(put)})
		if err != nil || !resp.Succeeded {
			return err
		}
		prev := resp.Responses[0].GetResponsePut().GetPrevKv()
		if written != nil && !bytes.Equal(prev.GetValue(), written) {
			c.Fail(fmt.Errorf("two clients hold a lock: while %s did, another wrote %q at revision %d",
				ownerKey, counter, prev.GetModRevision()))
		}
		written = put.Value
		sleep(ctx, time.Duration(c.logUniform(1e6, 5e7)))
	}
	c.markServed(desc)
	return nil
}
