package runbook

import (
	"context"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// queue is a mutex or an election. Its first contender holds it until drain, so that an action
// finds the others waiting: one in the client library, and one in an RPC at each member.
type queue struct {
	apps       *applications
	name       string
	election   bool
	contenders []*contender
	release    chan struct{}
}

// startQueue returns once all contenders are in place. Successive queues vary their protocols and
// their reactions to an error.
func (a *applications) startQueue(serving Cluster) (*queue, error) {
	n := a.queues
	a.queues++
	q := &queue{apps: a, name: fmt.Sprint("mutex", n), release: make(chan struct{})}
	if n%2 == 1 {
		q.name = fmt.Sprint("election", n)
		q.election = true
	}
	protocols := []protocol{overGRPC, overJSON, inLibrary}
	holder := q.start(&contender{protocol: protocols[n%3]}, serving[n%len(serving)])
	if !eventually(holder.acquired.Load) {
		return nil, fmt.Errorf("%w: %s is free, but %v does not get it", errStuck, q.name, holder)
	}
	q.start(&contender{protocol: inLibrary}, nil)
	for i, svc := range serving {
		q.start(&contender{protocol: protocols[(i+n+n/2)%2], revokes: (i+n)%3 == 0}, svc)
	}
	return q, a.await(func(ctx context.Context) error {
		keys, err := q.keys(ctx)
		for _, c := range q.contenders {
			// After a password change, etcd fails each new wait that shares an older watch stream.
			if err == nil && !slices.ContainsFunc(keys, c.owns) && !c.failed.Load() {
				return fmt.Errorf("%v has not joined its queue", c)
			}
		}
		return err
	})
}

func (q *queue) start(c *contender, at *Service) *contender {
	a := q.apps
	c.queue = q
	c.member.Store(at)
	client := a.clients[(a.queues+len(q.contenders))%len(a.clients)]
	q.contenders = append(q.contenders, c)
	a.running.Go(func() {
		defer c.finished.Store(true)
		a.withSessions(client, q.name, c.run)
	})
	return c
}

// keys returns the keys in the queue, the owner's first.
func (q *queue) keys(ctx context.Context) ([]*mvccpb.KeyValue, error) {
	response, err := q.apps.clients[0].Get(ctx, q.name+"/", clientv3.WithPrefix(),
		clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	if err != nil {
		return nil, err
	}
	return response.Kvs, nil
}

// drain lets the holder release the lock. Every other contender must then get it, one at a time.
func (q *queue) drain() error {
	close(q.release)
	waiting := slices.Clone(q.contenders)
	drained := eventually(func() bool {
		waiting = slices.DeleteFunc(waiting, func(c *contender) bool { return c.finished.Load() })
		return len(waiting) == 0
	})
	if !drained {
		return q.apps.try(func(ctx context.Context) error {
			keys, err := q.keys(ctx)
			return fmt.Errorf("%w: %v still wait; keys: %v, %v", errStuck, waiting, keys, err)
		})
	}
	return nil
}

// checkStop calls stop, which stops a member gracefully and leaves a quorum. The calls that waited
// there must have left their queues: a caller that gives up would otherwise come to own the lock.
func (a *applications) checkStop(svc *Service, stop func()) error {
	a.retryMu.Lock()
	defer a.retryMu.Unlock()
	var waiters []*contender
	for _, q := range slices.Concat(a.short, a.long) {
		for _, c := range q.contenders {
			// A retry may not have arrived yet, and the key would then be an earlier call's.
			if c.protocol != inLibrary && c.member.Load() == svc && !c.failed.Load() {
				waiters = append(waiters, c)
			}
		}
	}
	stop()
	for _, c := range waiters {
		err := a.await(func(ctx context.Context) error {
			keys, err := c.queue.keys(ctx)
			if slices.IndexFunc(keys, c.owns) > 0 {
				a.lose(ghostLock, fmt.Errorf("%v", c))
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
