package main

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"
)

// This file has the scenarios of leases, and of the locks and elections that are built on them.

// longTTL outlasts a scenario. Leases have the ids 1 to n, unless they expire.
const longTTL = 3600

func leaseScenario() scenario {
	const keysPerLease = 5 // the large lease has as many keys for each of the others
	return scenario{name: "leases", size: 1000, steps: []step{
		writing("grant", perCall, grantLeases),
		writing("put with a lease", perCall, func(s *session) int {
			return s.each(s.callers, s.n, func(i int) { s.must(s.kv.Put(s.ctx, s.leased(i, i+1))) })
		}),
		reading("keep-alive stream", perCall, func(s *session) int { return s.renew(1, s.n) }),
		reading("keep-alive once", perCall, func(s *session) int {
			return s.calls(s.callers, 200, func(i int) { s.renew(i+1, 1) })
		}),
		reading("TTL with its key", perCall, func(s *session) int {
			return s.calls(s.callers, 200, func(i int) { s.leaseKeys(i + 1) })
		}),
		reading("list", perLease, func(s *session) int {
			list := s.must(s.leases().LeaseLeases(s.ctx, &pb.LeaseLeasesRequest{}))
			for _, l := range list.Leases {
				s.record(l.ID)
			}
			return s.n
		}),
		writing("revoke", perCall, func(s *session) int {
			return s.each(s.callers, s.n, func(i int) { s.revoke(i + 1) })
		}),
		writing("attach many keys to one", perKey, func(s *session) int {
			s.grant(1, longTTL)
			return s.attach(keysPerLease*s.n, 1)
		}),
		reading("TTL with many keys", perKey, func(s *session) int { return s.leaseKeys(1) }),
		writing("revoke with many keys", perKey, func(s *session) int {
			s.revoke(1)
			return keysPerLease * s.n
		}),
		writing("grant, put and expire", perLease, expireLeases),
	}}
}

func lockScenario() scenario {
	const name = "/lock"
	// contending is a step in which all contenders acquire and release a few times.
	contending := func(row string, acquireAndRelease func(s *session, i int)) step {
		return writing(row, "turn", func(s *session) int {
			turns := s.opts.scaled(200)/s.n + 1
			return turns * s.each(s.n, s.n, func(i int) {
				for range turns {
					acquireAndRelease(s, i)
				}
			})
		})
	}
	campaign := func(s *session, i int) *v3electionpb.LeaderKey {
		request := &v3electionpb.CampaignRequest{Name: []byte(name), Lease: int64(i + 1)}
		return s.must(s.elections().Campaign(s.ctx, request)).Leader
	}
	return scenario{name: "locks", size: 30, steps: []step{
		setup(func(s *session) {
			grantLeases(s)
			client := s.must(clientv3.New(clientv3.Config{
				Endpoints: s.cluster.addrs, Context: s.ctx, Logger: zap.NewNop()}))
			context.AfterFunc(s.ctx, func() { client.Close() })
			for i := range s.n {
				lease := concurrency.WithLease(clientv3.LeaseID(i + 1))
				s.contenders = append(s.contenders, s.must(concurrency.NewSession(client, lease)))
			}
		}),
		contending("Lock call", func(s *session, i int) {
			locks := v3lockpb.NewLockClient(s.conn)
			request := &v3lockpb.LockRequest{Name: []byte(name), Lease: int64(i + 1)}
			key := s.must(locks.Lock(s.ctx, request)).Key
			s.record(0, key)
			s.must(locks.Unlock(s.ctx, &v3lockpb.UnlockRequest{Key: key}))
		}),
		contending("Campaign call", func(s *session, i int) {
			leader := campaign(s, i)
			s.record(0, leader.Key)
			s.must(s.elections().Resign(s.ctx, &v3electionpb.ResignRequest{Leader: leader}))
		}),
		contending("mutex recipe", func(s *session, i int) {
			mutex := concurrency.NewMutex(s.contenders[i], name)
			s.check(mutex.Lock(s.ctx))
			s.check(mutex.Unlock(s.ctx))
		}),
		contending("election recipe", func(s *session, i int) {
			election := concurrency.NewElection(s.contenders[i], name)
			s.check(election.Campaign(s.ctx, "candidate"))
			s.check(election.Resign(s.ctx))
		}),
		writing("Proclaim to observers", perEvent, func(s *session) int {
			leader := campaign(s, 0)
			observers := make([]v3electionpb.Election_ObserveClient, s.n/3)
			for i := range observers {
				request := &v3electionpb.LeaderRequest{Name: []byte(name)}
				observers[i] = s.must(s.elections().Observe(s.ctx, request))
				s.must(observers[i].Recv())
			}
			return len(observers) * s.calls(1, 100, func(i int) {
				request := &v3electionpb.ProclaimRequest{Leader: leader, Value: s.value(i, 0)}
				s.must(s.elections().Proclaim(s.ctx, request))
				for _, o := range observers {
					s.record(0, s.must(o.Recv()).Kv.Value)
				}
			})
		}),
	}}
}

func (s *session) leases() pb.LeaseClient { return pb.NewLeaseClient(s.conn) }

func (s *session) elections() v3electionpb.ElectionClient {
	return v3electionpb.NewElectionClient(s.conn)
}

func grantLeases(s *session) int {
	return s.each(s.callers, s.n, func(i int) { s.grant(i+1, longTTL) })
}

// expireLeases uses a fifth of the scenario's size, as etcd expires 1,000 leases a second at most.
func expireLeases(s *session) int {
	const ttl = 2 // the least that etcd grants
	n := s.n/5 + 1
	w := s.watchOne(s.since(s.revision()))
	defer w.close()
	s.each(s.callers, n, func(i int) {
		for attempt := 0; ; attempt++ { // on a stalled machine, the lease expires before the put
			id := 2 + i + attempt*n
			s.grant(id, ttl)
			_, err := s.kv.Put(s.ctx, s.leased(i, id))
			if rpctypes.Error(err) != rpctypes.ErrLeaseNotFound {
				s.check(err)
				return
			}
		}
	})
	w.await(1, 2*n)
	return n
}

func (s *session) grant(id int, ttl int64) {
	s.must(s.leases().LeaseGrant(s.ctx, &pb.LeaseGrantRequest{ID: int64(id), TTL: ttl}))
}

func (s *session) revoke(id int) {
	s.must(s.leases().LeaseRevoke(s.ctx, &pb.LeaseRevokeRequest{ID: int64(id)}))
}

// leased returns the put of key i with a lease.
func (s *session) leased(i, id int) *pb.PutRequest {
	return &pb.PutRequest{Key: s.key(i), Value: s.value(i, 0), Lease: int64(id)}
}

// attach puts n keys with one lease.
func (s *session) attach(n, id int) int {
	return s.load(n, func(i int) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: s.leased(i, id)}}
	})
}

// leaseKeys reads a lease's keys, and returns their number.
func (s *session) leaseKeys(id int) int {
	request := &pb.LeaseTimeToLiveRequest{ID: int64(id), Keys: true}
	keys := s.must(s.leases().LeaseTimeToLive(s.ctx, request)).Keys
	for _, key := range keys {
		s.record(0, key)
	}
	return len(keys)
}

// renew renews n consecutive leases on a new stream. It returns n.
func (s *session) renew(first, n int) int {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	stream := s.must(s.leases().LeaseKeepAlive(ctx))
	s.together(func() {
		for i := range n {
			s.check(stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(first + i)}))
		}
	}, func() {
		for range n {
			if r := s.must(stream.Recv()); r.TTL != longTTL {
				s.check(fmt.Errorf("lease %d is renewed for %d s", r.ID, r.TTL))
			}
		}
	})
	return n
}
