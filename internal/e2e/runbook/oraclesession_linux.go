package runbook

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// sessionTTL outlasts an election on a busy machine, and is still much shorter than a run.
const sessionTTL = 10 * time.Second

// withSessions calls work with a new session until it succeeds, and revokes each lease afterwards.
func (a *applications) withSessions(client *clientv3.Client, name string,
	work func(*concurrency.Session) error) {
	a.persist(func(ctx context.Context) error {
		lease, err := client.Grant(ctx, int64(sessionTTL.Seconds()))
		if err != nil {
			return err
		}
		session, err := concurrency.NewSession(client, concurrency.WithLease(lease.ID))
		if err != nil {
			return err
		}
		err = work(session)
		if session.Ctx().Err() != nil {
			a.lose(lostLease, fmt.Errorf("%x of %s", lease.ID, name))
		}
		session.Orphan()
		a.persist(func(ctx context.Context) error {
			_, err := client.Revoke(ctx, lease.ID)
			if errors.Is(err, rpctypes.ErrLeaseNotFound) {
				return nil
			}
			return err
		})
		return err
	})
}

// registration is an application that announces itself by a key on a session.
type registration struct {
	client *clientv3.Client
	key    string
	lease  atomic.Int64
}

func (a *applications) register(client *clientv3.Client, key string) *registration {
	r := &registration{client: client, key: key}
	a.running.Go(func() {
		a.withSessions(client, key, func(s *concurrency.Session) error {
			r.lease.Store(int64(s.Lease()))
			defer r.lease.Store(0)
			if _, err := client.Put(s.Ctx(), key, "up", clientv3.WithLease(s.Lease())); err != nil {
				return err
			}
			<-s.Ctx().Done()
			return concurrency.ErrSessionExpired
		})
	})
	return r
}

func (r *registration) check(ctx context.Context) error {
	response, err := r.client.Get(ctx, r.key)
	if err == nil && (len(response.Kvs) == 0 || response.Kvs[0].Lease != r.lease.Load()) {
		return fmt.Errorf("%s is not registered", r.key)
	}
	return err
}

// awaitRenewals waits until each registration's lease is renewed, or replaced. Renewals that have
// stopped would otherwise go unnoticed for a TTL.
func (a *applications) awaitRenewals() error {
	var all sync.WaitGroup
	errs := make([]error, len(a.registrations))
	for i, r := range a.registrations {
		all.Go(func() { errs[i] = a.await(r.awaitRenewal) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// awaitRenewal listens to the session's renewals: clientv3 sends no more for a second listener.
func (r *registration) awaitRenewal(ctx context.Context) error {
	renewals, err := r.client.KeepAlive(ctx, clientv3.LeaseID(r.lease.Load()))
	if err == nil && <-renewals == nil {
		return fmt.Errorf("the lease of %s is not renewed", r.key)
	}
	return err
}
