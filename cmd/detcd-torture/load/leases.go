package load

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// leaseTTL, in seconds, is short, so that all leases expire within a fault-free phase.
const leaseTTL = 3

func startLeases(p *Phase) {
	for range 2 {
		p.spawn(p.App, 100*time.Millisecond, holdLease)
	}
}

// holdLease keeps a key alive for a while. The key must exist for the TTL after each renewal.
func holdLease(ctx context.Context, c *client) error {
	leases, renewed := pb.NewLeaseClient(c.conn), time.Now()
	lease, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: leaseTTL})
	if err != nil {
		return err
	}
	key := fmt.Appendf(nil, "lease/%x", lease.ID)
	put := &pb.PutRequest{Key: key, Lease: lease.ID,
		Value: newValue(c.rand, key, int(c.logUniform(minValueBytes, 5000)))}
	if _, err := c.kv().Put(ctx, put); err != nil {
		return err
	}
	for range c.rand.IntN(4) {
		sleep(ctx, time.Duration(c.logUniform(1e7, 2e9)))
		got, err := c.kv().Range(ctx, &pb.RangeRequest{Key: key})
		if err := c.checkResponse(got, err); err != nil {
			return err
		}
		if since := time.Since(renewed); got.Count == 0 && since < leaseTTL*time.Second {
			c.Fail(fmt.Errorf("lease %x has a TTL of %d s. Its key is gone %v after a renewal",
				lease.ID, leaseTTL, since))
		}
		sentAt := time.Now()
		alive, err := renew(ctx, leases, lease.ID)
		if since := time.Since(renewed); err == nil && !alive && since < leaseTTL*time.Second {
			c.Fail(fmt.Errorf("lease %x has a TTL of %d s. It can't be renewed %v after a renewal",
				lease.ID, leaseTTL, since))
		}
		if !alive {
			return err
		}
		renewed = sentAt
		c.markServed(servedLease)
	}
	switch c.rand.IntN(3) {
	case 0:
		_, err = leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: lease.ID})
	case 1:
		_, err = leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: lease.ID, Keys: true})
	}
	return err
}

func renew(ctx context.Context, leases pb.LeaseClient, id int64) (alive bool, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := leases.LeaseKeepAlive(ctx)
	if err != nil {
		return false, err
	}
	_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) // Recv returns the error
	resp, err := stream.Recv()
	return resp.GetTTL() > 0, err
}
