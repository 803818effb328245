package peer

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

var (
	markLeaderCame = mark.New("a call that requires a leader waits until there is one")
	markLeaderLate = mark.New("a call that requires a leader is refused after it has waited for " +
		"one")
)

// LeaderWait holds the calls that require a leader while there is none.
//
// etcd rejects such a call if the member knows no leader. Its clients rarely see that error,
// because an etcd member keeps naming a dead leader for an election timeout. With Failover, a
// member forgets the leader within milliseconds, just when that leader's clients reconnect to it.
// So a call waits, and is rejected only when there has been no leader for an election timeout.
// After startup, that time counts from the first tick.
type LeaderWait struct {
	env     *core.Env
	started port.Instant // the time of the first tick
	ticked  bool         // started is set
	tooLong bool         // there has been no leader for an election timeout
	waiting []func(error)
}

// NewLeaderWait returns the task that holds calls until there is a leader.
func NewLeaderWait(c *core.Env) *LeaderWait { return &LeaderWait{env: c} }

// Await calls done, at the end of this turn or a later one, once a leader is known. done gets
// ErrGRPCNoLeader if there has been no leader for an election timeout.
func (l *LeaderWait) Await(done func(error)) {
	l.env.RequestTurn()
	switch {
	case l.env.Stopping() || l.env.Err() != nil:
		l.env.Later(func() { done(core.ErrStopped) })
	case l.env.Leader() != 0:
		l.env.Later(func() { done(nil) })
	case l.tooLong:
		l.env.Later(func() { done(rpctypes.ErrGRPCNoLeader) })
	case len(l.waiting) >= l.env.Config().MaxPendingRequests:
		l.env.Later(func() { done(rpctypes.ErrGRPCRequestTooManyRequests) })
	default:
		l.waiting = append(l.waiting, done)
	}
}

// Expected reports whether the member has been without a leader for less than an election timeout.
// It is false if there is a leader.
func (l *LeaderWait) Expected() bool { return l.env.Leader() == 0 && !l.tooLong }

// BeginTerm implements core.Task. It releases the waiting calls if there is a leader.
func (l *LeaderWait) BeginTerm(uint64) {
	if l.env.Leader() != 0 {
		l.tooLong = false
		markLeaderCame.HitIf(len(l.waiting) > 0)
		l.answer(nil)
	}
}

// Tick implements core.Task. It rejects the waiting calls after an election timeout.
func (l *LeaderWait) Tick(now port.Instant) {
	if !l.ticked {
		l.started = now
		l.ticked = true
	}
	since := max(l.started, l.env.LeaderLostAt())
	if l.env.Leader() == 0 && now.Sub(since) >= l.env.ElectionTimeout() {
		l.tooLong = true
		markLeaderLate.HitIf(len(l.waiting) > 0)
		l.answer(rpctypes.ErrGRPCNoLeader)
	}
}

// Stop implements core.Task. It fails the waiting calls.
func (l *LeaderWait) Stop() { l.answer(core.ErrStopped) }

// answer completes all waiting calls with err.
func (l *LeaderWait) answer(err error) {
	waiting := l.waiting
	l.waiting = nil
	for _, done := range waiting {
		l.env.Later(func() { done(err) })
	}
}
