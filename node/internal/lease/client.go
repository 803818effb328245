package lease

import (
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/window"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

var (
	markLeaseAsksPaced  = mark.Rare("a follower paces its lease requests, as many are unanswered")
	markLeaseAnswerLate = mark.New("an answer about leases comes late or twice")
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
	Linearize func(rank core.Rank, done func(*statemachine.View, error))
	// ProposalsQueued reports that earlier term-scoped proposals are not batched yet.
	ProposalsQueued func() bool
	// Revoking reports that an unapplied entry of this leader revokes a lease. Its expiry must
	// wait, as the id may belong to a new lease by then.
	Revoking func(lease int64) bool
}

// New returns both sides of the lease protocol in one member.
func New(c *core.Env, ports *Ports, p core.Proposer, hooks Hooks) (*Client, *Leader) {
	l := &Leader{env: c, ports: ports, proposer: p, hooks: hooks}
	l.own = newLeaseAsks(c, ports, l)
	l.forget()
	return l.own, l
}

// Client sends this member's renewals and TTL queries to the leader. The operations of one turn
// share one request and one response. A request is retried until it gets a response or times out.
type Client struct {
	env    *core.Env
	ports  *Ports
	window *window.Window[leaseItem, TTL, struct{}]
	// own handles the requests while this member is the leader.
	own *Leader
	// pacedUntil is the earliest time for another request while half of the window is in flight.
	pacedUntil port.Instant
}

type leaseFlight = window.Batch[leaseItem, TTL, struct{}]

func newLeaseAsks(c *core.Env, ports *Ports, own *Leader) *Client {
	a := &Client{env: c, ports: ports, own: own}
	a.window = window.New(window.Options{
		MaxInFlight:  c.Config().Limits.LeaseMessages,
		MaxSpan:      uint64(c.Config().Limits.LeaseSpan),
		NumberedFrom: c.Config().Limits.NumberedFrom,
		Timeout:      c.Config().RequestTimeout,
		Retry:        c.ElectionTimeout(),
		Backoff:      true,
	}, a, c.Later)
	return a
}

// Renew asks the leader to restart a lease's TTL. done gets 0 if the lease does not exist.
func (a *Client) Renew(id int64, done func(ttl int64, err error)) {
	a.ask(leaseItem{opRenew, id}, func(t TTL, err error) { done(t.Granted, err) })
}

// TimeToLive asks the leader for a lease's granted and remaining TTL.
func (a *Client) TimeToLive(id int64, done func(TTL, error)) {
	a.ask(leaseItem{opTime, id}, done)
}

// Flush sends the queued operations, as far as the window allows.
//
// A leader without a quorum sends no responses, but must still learn of each renewal to postpone
// the expiry. So a follower spreads the second half of its window over two election timeouts, after
// which such a leader has stepped down.
func (a *Client) Flush() {
	size := a.env.Config().Limits.LeaseMessages
	following := a.env.Leader() != 0 && !a.env.IsLeader()
	if a.window.InFlight() > size/2 && following && a.window.CanFlush() {
		if a.env.Now() < a.pacedUntil {
			markLeaseAsksPaced.Hit()
			return
		}
		a.pacedUntil = a.env.Now().Add(4 * a.env.ElectionTimeout() / time.Duration(size))
	}
	a.window.Flush(a.env.Now())
}

// BeginTerm sends all requests in flight to the new leader.
func (a *Client) BeginTerm() {
	if a.env.Leader() != 0 {
		a.window.ResendAll(a.env.Now())
	}
}

// Tick times out operations, and resends the requests that may have been lost.
func (a *Client) Tick() { a.window.Tick(a.env.Now()) }

// Stop fails all pending operations.
func (a *Client) Stop() { a.window.StopWith(core.ErrStopped) }

// Receive handles a response from the leader. It ignores duplicate and late responses.
func (a *Client) Receive(payload []byte) error {
	r, err := decodeLeaseAnswer(payload)
	if err != nil {
		return err
	}
	if r.incarnation == a.env.Incarnation() {
		a.answer(r.sequence, r.times)
	}
	return nil
}

// CanJoin implements window.Sender. It limits the operations in one request.
func (a *Client) CanJoin(f *leaseFlight, _ *window.Request[leaseItem, TTL]) bool {
	return len(f.Requests()) < a.env.Config().Limits.LeaseAsksPerMessage
}

// Send implements window.Sender. It sends the batch to the leader, which may be this member. The
// batch waits while there is no leader.
func (a *Client) Send(f *leaseFlight) bool {
	if a.env.Leader() == 0 {
		return false
	}
	r := leaseRequest{
		Term:        a.env.Term(),
		incarnation: a.env.Incarnation(),
		Sequence:    f.Number(),
		floor:       a.window.Oldest(),
		items:       make([]leaseItem, len(f.Requests())),
	}
	for i := range f.Requests() {
		r.items[i] = f.Requests()[i].Payload
	}
	if a.env.IsLeader() {
		a.own.take(a.env.ID(), r)
	} else {
		a.ports.Network.Send(a.env.Leader(), port.Normal, r.Encode())
	}
	return true
}

// MayBeLost implements window.Sender. A leader's request to itself is not lost.
func (a *Client) MayBeLost() bool { return !a.env.IsLeader() }

// TimeoutError implements window.Sender. It returns etcd's error for a lease operation that timed
// out.
func (a *Client) TimeoutError(port.Instant, *leaseFlight) error {
	if a.env.Leader() == 0 {
		return rpctypes.ErrGRPCNoLeader
	}
	return rpctypes.ErrGRPCTimeout
}

// ask queues an operation for the next request, or rejects it.
func (a *Client) ask(item leaseItem, done func(TTL, error)) {
	a.env.RequestTurn()
	switch {
	case a.env.Stopping() || a.env.Err() != nil:
		a.env.Later(func() { done(TTL{}, core.ErrStopped) })
	case a.window.Len() >= a.env.Config().MaxPendingLeaseAsks:
		a.env.Later(func() { done(TTL{}, rpctypes.ErrGRPCRequestTooManyRequests) })
	default:
		// On a leader without a quorum, the window fills up and the renewal stays queued.
		a.own.hold(item)
		a.window.Add(a.env.Now(), core.Rank{}, item, 0, done)
	}
}

// answer completes the operations of one request.
func (a *Client) answer(sequence uint64, times []TTL) {
	f := a.window.Find(sequence)
	if f == nil || len(times) != len(f.Requests()) {
		markLeaseAnswerLate.Hit()
		return
	}
	waiters := a.window.Finish(f)
	a.env.Later(func() {
		for i := range waiters {
			waiters[i].Done(times[i], nil)
		}
	})
}

// askAgain resends a request at the next tick, because this member could not serve it as leader.
func (a *Client) askAgain(sequence uint64) {
	if f := a.window.Find(sequence); f != nil {
		a.window.MarkUnsent(f)
	}
}
