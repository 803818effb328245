package console

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/sim/playground"
)

func leaseListRequest([]string) (*pb.LeaseLeasesRequest, error) { return &pb.LeaseLeasesRequest{}, nil }

func timeToLive(c *client) func([]string) error {
	f := registerFlags[request.LeaseTimeToLive](c)
	return unaryCommand(c, f.Request, func(req *pb.LeaseTimeToLiveRequest, r *pb.LeaseTimeToLiveResponse) error {
		return c.print(show.LeaseTimeToLive(r, req.GetKeys()))
	})
}

func keepAlive(c *client) func([]string) error {
	f := registerFlags[request.LeaseKeepAlive](c)
	return unaryCommand(c, f.Request, func(req *pb.LeaseKeepAliveRequest, r *pb.LeaseKeepAliveResponse) error {
		if f.Once && r.GetTTL() <= 0 {
			return rpctypes.ErrLeaseNotFound
		}
		for ; r.GetTTL() > 0; r = c.renewLater(req.GetID(), r.GetTTL()) {
			if err := c.print(show.LeaseKeepAlive(r)); err != nil || f.Once {
				return err
			}
		}
		return c.printf("lease %016x expired or revoked.\n", req.GetID())
	})
}

// renewLater renews a lease after a third of its TTL, and retries until it gets a response.
func (c client) renewLater(lease, ttl int64) *pb.LeaseKeepAliveResponse {
	const retryDelay = 500 * time.Millisecond
	c.timeout = time.Duration(ttl) * time.Second / 3
	c.Sleep(c.timeout)
	for {
		if r, err := invoke[*pb.LeaseKeepAliveResponse](&c, &pb.LeaseKeepAliveRequest{ID: lease}); err == nil {
			return r
		}
		c.Sleep(retryDelay)
	}
}

// defaultTTL is a session's TTL in seconds.
const defaultTTL = 60

func lock(c *client) func([]string) error {
	f := registerFlags[request.Lock](c)
	return func(args []string) error {
		if err := f.Arguments(args); err != nil {
			return err
		}
		return c.hold(f.Name, int64(f.TTL), f.Command, func(lease int64) proto.Message {
			return &v3lockpb.LockRequest{Name: []byte(f.Name), Lease: lease}
		})
	}
}

func elect(c *client) func([]string) error {
	f := registerFlags[request.Elect](c)
	return func(args []string) error {
		if err := f.Arguments(args); err != nil {
			return err
		}
		if f.Listen {
			return fmt.Errorf("the playground does not support --listen: use watch --prefix %s/", f.Name)
		}
		return c.hold(f.Name, defaultTTL, nil, func(lease int64) proto.Message {
			return &v3electionpb.CampaignRequest{Name: []byte(f.Name), Lease: lease, Value: []byte(f.Proposal)}
		})
	}
}

var errSessionExpired = errors.New("session expired")

// hold acquires a lock or wins an election. It holds it while command runs, or until an interrupt.
func (c *client) hold(name string, ttl int64, command []string, acquireRequest func(lease int64) proto.Message) error {
	lease, err := invoke[*pb.LeaseGrantResponse](c, &pb.LeaseGrantRequest{TTL: ttl})
	if err != nil {
		return err
	}
	id, expired := lease.GetID(), false
	// If the revocation fails, the lease expires.
	defer func() { _, _ = invoke[*pb.LeaseRevokeResponse](c, &pb.LeaseRevokeRequest{ID: id}) }()
	defer c.goBackground(func(c *client) {
		for !expired {
			expired = c.renewLater(id, lease.GetTTL()).GetTTL() <= 0
		}
	})()
	for err = playground.ErrLost; err == playground.ErrLost; {
		_, err = invoke[proto.Message](c.withoutTimeout(), acquireRequest(id))
	}
	if err != nil {
		return err
	}
	key := fmt.Sprintf("%s/%x", name, id)
	ownKey, err := invoke[*pb.RangeResponse](c, &pb.RangeRequest{Key: []byte(key)})
	switch {
	case err != nil:
		return err
	case len(ownKey.GetKvs()) == 0:
		return errSessionExpired
	case len(command) > 0:
		revision := fmt.Sprint(ownKey.GetHeader().GetRevision())
		return c.With("ETCD_LOCK_KEY", key).With("ETCD_LOCK_REV", revision).Run(command...)
	}
	if err := c.print(show.Get(ownKey)); err != nil {
		return err
	}
	for !expired {
		c.Sleep(time.Second)
	}
	return errSessionExpired
}
