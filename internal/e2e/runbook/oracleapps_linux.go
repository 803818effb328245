package runbook

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// Violations that fail a run, regardless of etcd.
var (
	errStale      = errors.New("a cache is silently stale")
	errTwoHolders = errors.New("a lock has two valid holders")
	errStuck      = errors.New("a lock is stuck")
)

const (
	// appClients is enough for most members to serve a watch or renewals.
	appClients = 4
	// quietPrefix is rarely written, so that compactions overtake its watches.
	quietPrefix = "config/"
)

// applications are long-running programs on stock clientv3, with the credentials of the user app.
// They live as long as a cluster history. Each reacts to errors, and reports what it has lost.
type applications struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	clients []*clientv3.Client
	json    *jsonClient
	voters  atomic.Value // a Cluster
	losses  lossLog
	fail    func(...any) // fails the test
	// retryMu is locked to keep failed waiters from retrying, which would hide a ghost lock.
	retryMu sync.RWMutex

	// Only the test's goroutine uses the following.
	caches        []*cache
	registrations []*registration
	// Short queues pass their locks on after most actions, and long ones only in checkFully.
	short, long []*queue
	queues      int // started so far
}

func startApplications(s *Site, voters Cluster) (*applications, error) {
	a := &applications{json: s.newJSONClient("app"), fail: s.T.Error}
	a.ctx, a.cancel = context.WithCancel(s.ctx)
	s.T.Cleanup(a.stop)
	a.voters.Store(voters)
	config, err := voters[0].clientConfig("app", requestTimeout)
	s.must(err)
	config.Context = a.ctx
	config.Endpoints = voters.clientURLs()
	// Actions follow each other faster than gRPC's default backoff allows for.
	delays := backoff.Config{BaseDelay: restartDelay / 2, Multiplier: 2, MaxDelay: restartDelay}
	config.DialOptions = []grpc.DialOption{grpc.WithConnectParams(
		grpc.ConnectParams{Backoff: delays, MinConnectTimeout: requestTimeout})}
	for i := range appClients {
		var client *clientv3.Client
		err := a.await(func(context.Context) (err error) {
			client, err = clientv3.New(config)
			return err
		})
		if err != nil {
			return nil, err
		}
		a.clients = append(a.clients, client)
		a.caches = append(a.caches, a.startCache(client, prefix), a.startCache(client, quietPrefix))
		a.registrations = append(a.registrations, a.register(client, fmt.Sprint("instances/", i)))
	}
	return a, a.writeQuietKey()
}

func (a *applications) stop() {
	a.cancel()
	clients := a.clients
	a.clients = nil
	var stopped atomic.Bool
	go func() {
		a.running.Wait()
		for _, client := range clients {
			client.Close()
		}
		stopped.Store(true)
	}()
	if !eventually(stopped.Load) {
		a.fail("an application hangs in clientv3")
	}
}

// setVoters updates the endpoints, as an operator does after a membership change.
func (a *applications) setVoters(voters Cluster) {
	a.voters.Store(voters)
	for _, client := range a.clients {
		client.SetEndpoints(voters.clientURLs()...)
	}
}

// lose reports a loss, unless stop has caused it.
func (a *applications) lose(kind lossKind, cause error) {
	if a.ctx.Err() == nil {
		a.losses.add(kind, cause)
	}
}

// persist is an application's retry loop. It ends on success, or with the applications.
func (a *applications) persist(attempt func(context.Context) error) {
	for a.try(attempt) != nil && a.ctx.Err() == nil {
		time.Sleep(2 * pollInterval)
	}
}

// await is a check's retry loop, with a hang guard.
func (a *applications) await(attempt func(context.Context) error) error {
	return retryFor(actionTimeout, pollInterval/2, func() error { return a.try(attempt) })
}

func (a *applications) try(attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(a.ctx, attemptTimeout)
	defer cancel()
	return attempt(ctx)
}

// eventually waits for a condition that takes no request to test.
func eventually(condition func() bool) bool {
	return processtest.Poll(actionTimeout, pollInterval/5, condition)
}

func (a *applications) writeQuietKey() error {
	return a.await(func(ctx context.Context) error {
		_, err := a.clients[0].Put(ctx, quietPrefix+"key", "")
		return err
	})
}

// check waits until the caches and registrations are up to date, and passes on the locks of these
// queues.
func (a *applications) check(queues ...*[]*queue) error {
	if err := a.checkCaches(); err != nil {
		return err
	}
	for _, r := range a.registrations {
		if err := a.await(r.check); err != nil {
			return err
		}
	}
	for _, list := range queues {
		for _, q := range *list {
			if err := q.drain(); err != nil {
				return err
			}
		}
		*list = nil
	}
	return nil
}

// checkFully also covers what is slow to check, or should stay undisturbed across actions.
func (a *applications) checkFully() error {
	if err := errors.Join(a.writeQuietKey(), a.awaitRenewals()); err != nil {
		return err
	}
	return a.check(&a.short, &a.long)
}

// fillQueues replaces the drained queues, with waiters at each of these members.
func (a *applications) fillQueues(serving Cluster) error {
	for _, list := range []*[]*queue{&a.short, &a.long} {
		for len(*list) < 2 {
			q, err := a.startQueue(serving)
			if err != nil {
				return err
			}
			*list = append(*list, q)
		}
	}
	return nil
}
