package runbook

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// protocol is how a contender waits.
type protocol string

const (
	inLibrary protocol = "package concurrency"
	overGRPC  protocol = "gRPC"
	overJSON  protocol = "JSON"
)

// contender is an application that takes its queue's lock once.
type contender struct {
	queue    *queue
	protocol protocol
	// revokes makes it start over with a new lease after an error. Otherwise it keeps its lease.
	revokes bool

	member atomic.Pointer[Service] // that gets its RPC
	lease  atomic.Int64
	// failed is set once a wait on this lease has failed.
	failed, acquired, finished atomic.Bool
}

func (c *contender) String() string {
	if c.protocol == inLibrary {
		return fmt.Sprintf("%s (%s)", c.key(), c.protocol)
	}
	return fmt.Sprintf("%s (%s at %v)", c.key(), c.protocol, c.member.Load())
}

func (c *contender) key() string { return fmt.Sprintf("%s/%x", c.queue.name, c.lease.Load()) }

func (c *contender) owns(kv *mvccpb.KeyValue) bool { return string(kv.Key) == c.key() }

func (c *contender) run(s *concurrency.Session) error {
	c.lease.Store(int64(s.Lease()))
	c.failed.Store(false)
	for err := c.acquire(s); err != nil; err = c.acquire(s) {
		c.failOver()
		if c.revokes || s.Ctx().Err() != nil {
			return err
		}
		time.Sleep(2 * pollInterval)
	}
	c.checkOwner()
	c.acquired.Store(true)
	select {
	case <-s.Ctx().Done():
		return concurrency.ErrSessionExpired
	case <-c.queue.release:
	}
	c.checkOwner()
	// This is what Unlock and Resign do. If it fails, the revocation releases the lock.
	_, _ = s.Client().Delete(s.Ctx(), c.key())
	return nil
}

// failOver selects the next member.
func (c *contender) failOver() {
	a := c.queue.apps
	a.retryMu.RLock()
	defer a.retryMu.RUnlock()
	c.failed.Store(true)
	voters := a.voters.Load().(Cluster)
	c.member.Store(voters[(slices.Index(voters, c.member.Load())+1)%len(voters)])
}

// acquire waits for as long as the session lives.
func (c *contender) acquire(s *concurrency.Session) error {
	q := c.queue
	ctx := s.Ctx()
	svc := c.member.Load()
	lock := &v3lockpb.LockRequest{Name: []byte(q.name), Lease: int64(s.Lease())}
	campaign := &v3electionpb.CampaignRequest{Name: lock.Name, Lease: lock.Lease}
	switch {
	case c.protocol == inLibrary && q.election:
		return concurrency.NewElection(s, q.name).Campaign(ctx, "")
	case c.protocol == inLibrary:
		return concurrency.NewMutex(s, q.name).Lock(ctx)
	case c.protocol == overJSON && q.election:
		return q.apps.json.call(ctx, svc, "election/campaign", campaign,
			&v3electionpb.CampaignResponse{})
	case c.protocol == overJSON:
		return q.apps.json.call(ctx, svc, "lock/lock", lock, &v3lockpb.LockResponse{})
	}
	client, err := svc.dial("app", attemptTimeout, grpc.WithChainUnaryInterceptor(boundLogin))
	if err != nil {
		return err
	}
	defer client.Close()
	if q.election {
		_, err = v3electionpb.NewElectionClient(client.ActiveConnection()).Campaign(ctx, campaign)
	} else {
		_, err = v3lockpb.NewLockClient(client.ActiveConnection()).Lock(ctx, lock)
	}
	return err
}

// boundLogin gives a login a timeout. clientv3 renews a lapsed token within the call that found it
// lapsed, and waits for a connection as long as that call may. With a single endpoint that is gone
// for good, a wait for a lock would never end, while another client renews its lease.
func boundLogin(ctx context.Context, method string, request, response any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	if method != pb.Auth_Authenticate_FullMethodName {
		return invoke(ctx, method, request, response, conn, options...)
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	err := invoke(ctx, method, request, response, conn, options...)
	if status.Code(err) == codes.DeadlineExceeded {
		return errors.New("the login timed out") // clientv3 would retry after gRPC's error
	}
	return err
}

// checkOwner checks a holder's key. While that exists, the holder's fenced writes succeed, so no
// other key may precede it.
func (c *contender) checkOwner() {
	a := c.queue.apps
	a.persist(func(ctx context.Context) error {
		keys, err := c.queue.keys(ctx)
		switch position := slices.IndexFunc(keys, c.owns); {
		case err != nil:
		case position < 0:
			a.lose(lostLock, fmt.Errorf("%v", c))
		case position > 0:
			a.fail(fmt.Errorf("%w: %s and %v", errTwoHolders, keys[0].Key, c))
		}
		return err
	})
}
