package peer

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// LeaderWait keeps the calls of clients that require a leader while there is none.
//
// etcd refuses such a call where its member knows of no leader. But an etcd member names a leader
// that has died until an election timeout has passed, so its clients hardly ever see that. This one
// forgets it within milliseconds (failover), which is just when the clients of the dead member come
// over. So a call waits, and is refused only when there has been no leader for an election timeout.
// After a start that time counts from the first tick.
type LeaderWait struct {
	env     *core.Env
	started port.Instant // the first tick
	ticked  bool         // started is set
	tooLong bool         // there has been no leader for an election timeout
	waiting []func(error)
}

var (
	markLeaderCame = mark.New("a call that requires a leader waits until there is one")
	markLeaderLate = mark.New("a call that requires a leader is refused after it has waited for one")
)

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

// Expected says whether there is no leader, and has not been for less than an election timeout.
func (l *LeaderWait) Expected() bool { return l.env.Leader() == 0 && !l.tooLong }

// BeginTerm implements duty.
func (l *LeaderWait) BeginTerm(uint64) {
	if l.env.Leader() != 0 {
		l.tooLong = false
		markLeaderCame.HitIf(len(l.waiting) > 0)
		l.answer(nil)
	}
}

// Tick implements duty.
func (l *LeaderWait) Tick(now port.Instant) {
	if !l.ticked {
		l.started, l.ticked = now, true
	}
	if l.env.Leader() == 0 && now.Sub(max(l.started, l.env.LeaderLostAt())) >= l.env.ElectionTimeout() {
		l.tooLong = true
		markLeaderLate.HitIf(len(l.waiting) > 0)
		l.answer(rpctypes.ErrGRPCNoLeader)
	}
}

// Stop implements duty.
func (l *LeaderWait) Stop() { l.answer(core.ErrStopped) }

func (l *LeaderWait) answer(err error) {
	waiting := l.waiting
	l.waiting = nil
	for _, done := range waiting {
		l.env.Later(func() { done(err) })
	}
}

// NewLeaderWait returns the task that holds calls until there is a leader.
func NewLeaderWait(c *core.Env) *LeaderWait { return &LeaderWait{env: c} }
