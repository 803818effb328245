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

// TTL is what the leader knows of a lease's time.
type TTL struct {
	Granted   int64 // seconds
	Remaining int64 // seconds, rounded down, never negative; 0 also while the lease is ending
	Found     bool  // there is such a lease
}

// Counts counts what happened to leases since this member was opened.
type Counts struct {
	// Granted and Revoked were applied here; expired leases are revoked, too.
	Granted, Revoked uint64
	// Renewed and Expired were so by this member as leader.
	Renewed, Expired uint64
}

// leaseOp is what is asked of the leader about a lease.
type leaseOp uint8

const (
	opRenew leaseOp = iota
	opTime
)

// Client are this member's questions on their way to the leader. Those that come in one turn travel as one message, and are answered
// by one; it is sent again until it is answered, or takes too long.
type Client struct {
	env    *core.Env
	ports  *Ports
	window *window.Window[leaseItem, TTL, struct{}]
	// own answers when this member leads.
	own *Leader
	// pacedUntil is the earliest time for another message while half of the window is unanswered.
	pacedUntil port.Instant
}

type leaseFlight = window.Batch[leaseItem, TTL, struct{}]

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

func (a *Client) ask(item leaseItem, done func(TTL, error)) {
	a.env.RequestTurn()
	switch {
	case a.env.Stopping() || a.env.Err() != nil:
		a.env.Later(func() { done(TTL{}, core.ErrStopped) })
	case a.window.Len() >= a.env.Config().MaxPendingLeaseAsks:
		a.env.Later(func() { done(TTL{}, rpctypes.ErrGRPCRequestTooManyRequests) })
	default:
		a.own.hold(item) // without a quorum the window fills up, and the renewal waits there
		a.window.Add(a.env.Now(), core.Rank{}, item, 0, done)
	}
}

var markLeaseAsksPaced = mark.Rare("a follower paces its lease requests, as many are unanswered")

// Flush sends the queued requests, as far as the window allows.
//
// A leader without a quorum answers nothing, but must still learn of each renewal (see hold). So a
// follower spreads the second half of its window over two election timeouts, after which such a
// leader has stepped down.
func (a *Client) Flush() {
	size := a.env.Config().Limits.LeaseMessages
	if a.window.InFlight() > size/2 && a.env.Leader() != 0 && !a.env.IsLeader() && a.window.CanFlush() {
		if a.env.Now() < a.pacedUntil {
			markLeaseAsksPaced.Hit()
			return
		}
		a.pacedUntil = a.env.Now().Add(4 * a.env.ElectionTimeout() / time.Duration(size))
	}
	a.window.Flush(a.env.Now())
}

// BeginTerm sends every question to the new leader.
func (a *Client) BeginTerm() {
	if a.env.Leader() != 0 {
		a.window.ResendAll(a.env.Now())
	}
}

// Tick sends again what may have been lost, and gives up what took too long.
func (a *Client) Tick() { a.window.Tick(a.env.Now()) }

// Stop answers everything that waits.
func (a *Client) Stop() { a.window.StopWith(core.ErrStopped) }

// CanJoin implements carrier.
func (a *Client) CanJoin(f *leaseFlight, _ *window.Request[leaseItem, TTL]) bool {
	return len(f.Requests()) < a.env.Config().Limits.LeaseAsksPerMessage
}

// Send implements carrier: it passes questions to the leader, which may be this member; without one they wait for it.
func (a *Client) Send(f *leaseFlight) bool {
	if a.env.Leader() == 0 {
		return false
	}
	r := leaseRequest{Term: a.env.Term(), incarnation: a.env.Incarnation(), Sequence: f.Number(), floor: a.window.Oldest()}
	r.items = make([]leaseItem, len(f.Requests()))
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

// MayBeLost implements carrier: what a leader asks itself is not lost.
func (a *Client) MayBeLost() bool { return !a.env.IsLeader() }

// TimeoutError implements carrier: it is etcd's word for a question about a lease that took too long.
func (a *Client) TimeoutError(port.Instant, *leaseFlight) error {
	if a.env.Leader() == 0 {
		return rpctypes.ErrGRPCNoLeader
	}
	return rpctypes.ErrGRPCTimeout
}

// Receive takes what the leader answered over the network. Repeated and late answers find nothing that waits for them.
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

var markLeaseAnswerLate = mark.New("an answer about leases comes late or twice")

// answer answers the questions of one message.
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

// askAgain has the questions of a message be asked again: this member, as leader, could not answer them.
func (a *Client) askAgain(sequence uint64) {
	if f := a.window.Find(sequence); f != nil {
		a.window.MarkUnsent(f)
	}
}
