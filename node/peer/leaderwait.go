package peer

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

var (
	markLeaderFound   = mark.New("a call that requires a leader waits until there is one")
	markLeaderTimeout = mark.New("a call that requires a leader is rejected after waiting for one")
)

// LeaderWait holds the calls that require a leader while there is none.
//
// etcd rejects such a call if the member knows no leader. Its clients rarely see that error,
// because an etcd member keeps naming a dead leader for an election timeout. With Failover, a
// member forgets the leader within milliseconds, just when that leader's clients reconnect to it.
// So a call waits, and is rejected only when there has been no leader for an election timeout.
// After startup, that time counts from the first tick.
type LeaderWait struct {
	env      *core.Env
	started  port.Instant // the time of the first tick
	ticked   bool         // started is set
	timedOut bool         // there has been no leader for an election timeout
	waiting  []func(error)
}

// NewLeaderWait returns the task that holds calls until there is a leader.
func NewLeaderWait(env *core.Env) *LeaderWait { return &LeaderWait{env: env} }

// Await calls done, at the end of this turn or a later one, once a leader is known. done gets
// ErrGRPCNoLeader if there has been no leader for an election timeout.
func (w *LeaderWait) Await(done func(error)) {
	w.env.RequestTurn()
	switch {
	case w.env.Stopping() || w.env.Err() != nil:
		w.env.AfterTurn(func() { done(core.ErrStopped) })
	case w.env.Leader() != 0:
		w.env.AfterTurn(func() { done(nil) })
	case w.timedOut:
		w.env.AfterTurn(func() { done(rpctypes.ErrGRPCNoLeader) })
	case len(w.waiting) >= w.env.Config().MaxPendingRequests:
		w.env.AfterTurn(func() { done(rpctypes.ErrGRPCRequestTooManyRequests) })
	default:
		w.waiting = append(w.waiting, done)
	}
}

// Expected reports whether the member has been without a leader for less than an election timeout.
// It is false if there is a leader.
func (w *LeaderWait) Expected() bool { return w.env.Leader() == 0 && !w.timedOut }

// BeginTerm implements core.Task. It releases the waiting calls if there is a leader.
func (w *LeaderWait) BeginTerm(uint64) {
	if w.env.Leader() != 0 {
		w.timedOut = false
		markLeaderFound.HitIf(len(w.waiting) > 0)
		w.complete(nil)
	}
}

// Tick implements core.Task. It rejects the waiting calls after an election timeout.
func (w *LeaderWait) Tick(now port.Instant) {
	if !w.ticked {
		w.started = now
		w.ticked = true
	}
	since := max(w.started, w.env.LeaderLostAt())
	if w.env.Leader() == 0 && now.Sub(since) >= w.env.ElectionTimeout() {
		w.timedOut = true
		markLeaderTimeout.HitIf(len(w.waiting) > 0)
		w.complete(rpctypes.ErrGRPCNoLeader)
	}
}

// Stop implements core.Task. It fails the waiting calls.
func (w *LeaderWait) Stop() { w.complete(core.ErrStopped) }

// complete responds to all waiting calls with err.
func (w *LeaderWait) complete(err error) {
	waiting := w.waiting
	w.waiting = nil
	for _, done := range waiting {
		w.env.AfterTurn(func() { done(err) })
	}
}
