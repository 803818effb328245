package lease

import (
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/retryqueue"
	"github.com/detcd/detcd/statemachine"
)

var (
	markRequestsPaced = mark.Rare("a follower paces its lease requests, as many are unanswered")
	markResponseLate  = mark.New("a lease response arrives late or twice")
)

// TTL is the leader's view of a lease's time to live.
type TTL struct {
	Granted   int64 // seconds
	Remaining int64 // seconds, rounded down and never negative; 0 while the lease is expiring
	Found     bool  // the lease exists
}

// Counts counts lease events since this member was opened.
type Counts struct {
	// Granted and Revoked count the requests that this member has applied. Revoked includes
	// expired leases.
	Granted, Revoked uint64
	// Renewed and Expired count the leases that this member has renewed and expired as leader.
	Renewed, Expired uint64
}

// Ports are the ports of the lease layer.
type Ports struct {
	Network port.Network
}

// Hooks are the calls that the lease layer makes to the request layer.
type Hooks struct {
	// Linearize confirms with a quorum that this member still leads.
	Linearize func(rank core.Priority, done func(*statemachine.View, error))
	// ProposalsQueued reports that earlier term-scoped proposals are not batched yet.
	ProposalsQueued func() bool
	// Revoking reports that an unapplied entry of this leader revokes a lease. Its expiry must
	// wait, as the id may belong to a new lease by then.
	Revoking func(lease int64) bool
}

// New returns both sides of the lease protocol in one member.
func New(env *core.Env, ports *Ports, p core.Proposer, hooks Hooks) (*Client, *Leader) {
	l := &Leader{env: env, ports: ports, proposer: p, hooks: hooks}
	l.client = newClient(env, ports, l)
	l.resetTerm()
	return l.client, l
}

// Client sends this member's renewals and TTL queries to the leader. The operations of one turn
// share one request and one response. A request is retried until it gets a response or times out.
type Client struct {
	env    *core.Env
	ports  *Ports
	window *retryqueue.Queue[operation, TTL, int]
	// leader handles the requests while this member is the leader.
	leader *Leader
	// pacedUntil is the earliest time for another request while half of the window is in flight.
	pacedUntil port.Instant
}

// batch has the number of operations in its first send as its State.
type batch = retryqueue.Batch[operation, TTL, int]

func newClient(env *core.Env, ports *Ports, leader *Leader) *Client {
	c := &Client{env: env, ports: ports, leader: leader}
	c.window = retryqueue.New(retryqueue.Options{
		MaxInFlight:  env.Config().Limits.LeaseMessages,
		MaxSpan:      uint64(env.Config().Limits.LeaseSpan),
		NumberedFrom: env.Config().Limits.FirstSequence,
		Timeout:      env.Config().RequestTimeout,
		Retry:        env.ElectionTimeout(),
		Backoff:      true,
	}, c, env.AfterTurn)
	return c
}

// Renew asks the leader to restart a lease's TTL. done gets 0 if the lease does not exist.
func (c *Client) Renew(id int64, done func(ttl int64, err error)) {
	c.enqueue(operation{opRenew, id}, func(t TTL, err error) { done(t.Granted, err) })
}

// TimeToLive asks the leader for a lease's granted and remaining TTL.
func (c *Client) TimeToLive(id int64, done func(TTL, error)) {
	c.enqueue(operation{opTimeToLive, id}, done)
}

// Wait returns how long the oldest operation in flight has waited, or 0.
func (c *Client) Wait() time.Duration {
	for b := range c.window.All {
		if requests := b.Requests(); len(requests) > 0 {
			return c.env.Now().Sub(requests[0].Start)
		}
	}
	return 0
}

// Flush sends the queued operations, as far as the window allows.
//
// A leader without a quorum sends no responses, but must still learn of each renewal to postpone
// the expiry. So a follower spreads the second half of its window over two election timeouts, after
// which such a leader has stepped down.
func (c *Client) Flush() {
	size := c.env.Config().Limits.LeaseMessages
	following := c.env.Leader() != 0 && !c.env.IsLeader()
	if c.window.InFlight() > size/2 && following && c.window.CanFlush() {
		if c.env.Now() < c.pacedUntil {
			markRequestsPaced.Hit()
			return
		}
		c.pacedUntil = c.env.Now().Add(4 * c.env.ElectionTimeout() / time.Duration(size))
	}
	c.window.Flush(c.env.Now())
}

// BeginTerm sends all requests in flight to the new leader.
func (c *Client) BeginTerm() {
	if c.env.Leader() != 0 {
		c.window.ResendAll(c.env.Now())
	}
}

// Tick times out operations, and resends the requests that may have been lost.
func (c *Client) Tick() { c.window.Tick(c.env.Now()) }

// Stop fails all pending operations.
func (c *Client) Stop() { c.window.StopWith(core.ErrStopped) }

// Receive handles a response from the leader. It ignores duplicate and late responses.
func (c *Client) Receive(payload []byte) error {
	r, err := decodeResponse(payload)
	if err != nil {
		return err
	}
	if r.incarnation == c.env.Incarnation() {
		c.complete(r.sequence, r.results)
	}
	return nil
}

// CanJoin implements window.Sender. It limits the operations in one request.
func (c *Client) CanJoin(b *batch, _ *retryqueue.Request[operation, TTL]) bool {
	return len(b.Requests()) < c.env.Config().Limits.LeaseOpsPerMessage
}

// Send implements window.Sender. It sends the batch to the leader, which may be this member. The
// batch waits while there is no leader.
func (c *Client) Send(b *batch) bool {
	if c.env.Leader() == 0 {
		return false
	}
	if b.State == 0 {
		b.Seal()
		b.State = len(b.Requests())
	}
	// The leader responds by position, so a harmless query replaces an operation that has timed out.
	ops := slices.Repeat([]operation{{typ: opTimeToLive}}, b.State)
	for i := range b.Requests() {
		ops[b.Requests()[i].Position()] = b.Requests()[i].Payload
	}
	r := request{
		Term:        c.env.Term(),
		incarnation: c.env.Incarnation(),
		Sequence:    b.Number(),
		floor:       c.window.Oldest(),
		ops:         ops,
	}
	if c.env.IsLeader() {
		c.leader.handleRequest(c.env.ID(), r)
	} else {
		c.ports.Network.Send(c.env.Leader(), port.Urgent, r.Encode())
	}
	return true
}

// MayBeLost implements window.Sender. A leader's request to itself is not lost.
func (c *Client) MayBeLost() bool { return !c.env.IsLeader() }

// TimeoutError implements window.Sender. It returns etcd's error for a lease operation that timed
// out.
func (c *Client) TimeoutError(port.Instant, *batch) error {
	if c.env.Leader() == 0 {
		return rpctypes.ErrGRPCNoLeader
	}
	return rpctypes.ErrGRPCTimeout
}

// enqueue queues an operation for the next request, or rejects it.
func (c *Client) enqueue(op operation, done func(TTL, error)) {
	c.env.RequestTurn()
	switch {
	case c.env.Stopping() || c.env.Err() != nil:
		c.env.AfterTurn(func() { done(TTL{}, core.ErrStopped) })
	case c.window.Len() >= c.env.Config().MaxPendingLeaseOps:
		c.env.AfterTurn(func() { done(TTL{}, rpctypes.ErrGRPCRequestTooManyRequests) })
	default:
		// On a leader without a quorum, the window fills up and the renewal stays queued.
		c.leader.hold(op)
		c.window.Add(c.env.Now(), core.Priority{}, op, 0, done)
	}
}

// complete delivers the results of one request to its callers.
func (c *Client) complete(sequence uint64, results []TTL) {
	b := c.window.Find(sequence)
	if b == nil || len(results) != b.State {
		markResponseLate.Hit()
		return
	}
	requests := c.window.Finish(b)
	c.env.AfterTurn(func() {
		for i := range requests {
			requests[i].Done(results[requests[i].Position()], nil)
		}
	})
}

// retry resends a request at the next tick, because this member could not serve it as leader.
func (c *Client) retry(sequence uint64) {
	if b := c.window.Find(sequence); b != nil {
		c.window.MarkUnsent(b)
	}
}
