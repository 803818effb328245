package node

import (
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// LeaseTTL is what the leader knows of a lease's time.
type LeaseTTL struct {
	Granted   int64 // seconds
	Remaining int64 // seconds, rounded down, never negative; 0 also while the lease is ending
	Found     bool  // there is such a lease
}

// LeaseCounts counts what happened to leases since this member was opened.
type LeaseCounts struct {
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

// leaseAsks are this member's questions on their way to the leader. Those that come in one turn travel as one message, and are answered
// by one; it is sent again until it is answered, or takes too long.
type leaseAsks struct {
	env    *core
	ports  *leasePorts
	window *window[leaseItem, LeaseTTL, struct{}]
	// own answers when this member leads.
	own *leaseLeader
	// pacedUntil is the earliest time for another message while half of the window is unanswered.
	pacedUntil port.Instant
}

type leaseFlight = flight[leaseItem, LeaseTTL, struct{}]

// leasePorts are the ports of the lease layer.
type leasePorts struct {
	Network port.Network
}

// leaseHooks are the calls that the lease layer makes to the request layer.
type leaseHooks struct {
	// Linearize confirms with a quorum that this member still leads.
	Linearize func(rank Rank, done func(*statemachine.View, error))
	// ProposalsQueued reports that earlier term-scoped proposals are not batched yet.
	ProposalsQueued func() bool
	// Revoking reports that an unapplied entry of this leader revokes a lease. Its expiry must
	// wait, as the id may belong to a new lease by then.
	Revoking func(lease int64) bool
}

// newLeases returns both sides of the lease protocol in one member.
func newLeases(c *core, ports *leasePorts, p Proposer, hooks leaseHooks) (*leaseAsks, *leaseLeader) {
	l := &leaseLeader{env: c, ports: ports, proposer: p, hooks: hooks}
	l.own = newLeaseAsks(c, ports, l)
	l.forget()
	return l.own, l
}

func newLeaseAsks(c *core, ports *leasePorts, own *leaseLeader) *leaseAsks {
	a := &leaseAsks{env: c, ports: ports, own: own}
	a.window = newWindow(windowOptions{
		underWay: c.Config().Limits.LeaseMessages,
		span:     uint64(c.Config().Limits.LeaseSpan),
		begun:    c.Config().Limits.NumberedFrom,
		timeout:  c.Config().RequestTimeout,
		retry:    c.electionTimeout(),
		doubling: true,
	}, a, c.later)
	return a
}

// Renew asks the leader to restart a lease's TTL. done gets 0 if the lease does not exist.
func (a *leaseAsks) Renew(id int64, done func(ttl int64, err error)) {
	a.ask(leaseItem{opRenew, id}, func(t LeaseTTL, err error) { done(t.Granted, err) })
}

// TimeToLive asks the leader for a lease's granted and remaining TTL.
func (a *leaseAsks) TimeToLive(id int64, done func(LeaseTTL, error)) {
	a.ask(leaseItem{opTime, id}, done)
}

func (a *leaseAsks) ask(item leaseItem, done func(LeaseTTL, error)) {
	a.env.RequestTurn()
	switch {
	case a.env.Stopping() || a.env.Err() != nil:
		a.env.later(func() { done(LeaseTTL{}, ErrStopped) })
	case a.window.Len() >= a.env.Config().MaxPendingLeaseAsks:
		a.env.later(func() { done(LeaseTTL{}, rpctypes.ErrGRPCRequestTooManyRequests) })
	default:
		a.own.hold(item) // without a quorum the window fills up, and the renewal waits there
		a.window.add(a.env.now(), Rank{}, item, 0, done)
	}
}

var markLeaseAsksPaced = mark.Rare("a follower paces its lease requests, as many are unanswered")

// gather sends the queued requests, as far as the window allows.
//
// A leader without a quorum answers nothing, but must still learn of each renewal (see hold). So a
// follower spreads the second half of its window over two election timeouts, after which such a
// leader has stepped down.
func (a *leaseAsks) gather() {
	size := a.env.Config().Limits.LeaseMessages
	if a.window.InFlight() > size/2 && a.env.Leader() != 0 && !a.env.leads() && a.window.mayFill() {
		if a.env.now() < a.pacedUntil {
			markLeaseAsksPaced.Hit()
			return
		}
		a.pacedUntil = a.env.now().Add(4 * a.env.electionTimeout() / time.Duration(size))
	}
	a.window.fill(a.env.now())
}

// begin sends every question to the new leader.
func (a *leaseAsks) begin() {
	if a.env.Leader() != 0 {
		a.window.sendAll(a.env.now())
	}
}

// tick sends again what may have been lost, and gives up what took too long.
func (a *leaseAsks) tick() { a.window.tick(a.env.now()) }

// stop answers everything that waits.
func (a *leaseAsks) stop() { a.window.stopWith(ErrStopped) }

// joins implements carrier.
func (a *leaseAsks) joins(f *leaseFlight, _ *waiter[leaseItem, LeaseTTL]) bool {
	return len(f.Requests()) < a.env.Config().Limits.LeaseAsksPerMessage
}

// send implements carrier: it passes questions to the leader, which may be this member; without one they wait for it.
func (a *leaseAsks) send(f *leaseFlight) bool {
	if a.env.Leader() == 0 {
		return false
	}
	r := leaseRequest{term: a.env.Term(), incarnation: a.env.Incarnation(), sequence: f.Number(), floor: a.window.oldest()}
	r.items = make([]leaseItem, len(f.Requests()))
	for i := range f.Requests() {
		r.items[i] = f.Requests()[i].ask
	}
	if a.env.leads() {
		a.own.take(a.env.ID(), r)
	} else {
		a.ports.Network.Send(a.env.Leader(), port.Normal, r.encode())
	}
	return true
}

// mayBeLost implements carrier: what a leader asks itself is not lost.
func (a *leaseAsks) mayBeLost() bool { return !a.env.leads() }

// tooLate implements carrier: it is etcd's word for a question about a lease that took too long.
func (a *leaseAsks) tooLate(port.Instant, *leaseFlight) error {
	if a.env.Leader() == 0 {
		return rpctypes.ErrGRPCNoLeader
	}
	return rpctypes.ErrGRPCTimeout
}

// receive takes what the leader answered over the network. Repeated and late answers find nothing that waits for them.
func (a *leaseAsks) receive(payload []byte) error {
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
func (a *leaseAsks) answer(sequence uint64, times []LeaseTTL) {
	f := a.window.find(sequence)
	if f == nil || len(times) != len(f.Requests()) {
		markLeaseAnswerLate.Hit()
		return
	}
	waiters := a.window.take(f)
	a.env.later(func() {
		for i := range waiters {
			waiters[i].done(times[i], nil)
		}
	})
}

// askAgain has the questions of a message be asked again: this member, as leader, could not answer them.
func (a *leaseAsks) askAgain(sequence uint64) {
	if f := a.window.find(sequence); f != nil {
		a.window.unsend(f)
	}
}
