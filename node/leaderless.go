package node

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// leaderless keeps the calls of clients that require a leader while there is none.
//
// etcd refuses such a call where its member knows of no leader. But an etcd member names a leader
// that has died until an election timeout has passed, so its clients hardly ever see that. This one
// forgets it within milliseconds (failover), which is just when the clients of the dead member come
// over. So a call waits, and is refused only when there has been no leader for an election timeout.
// After a start that time counts from the first tick.
type leaderless struct {
	env     *core
	started port.Instant // the first tick
	ticked  bool         // started is set
	tooLong bool         // there has been no leader for an election timeout
	waiting []func(error)
}

var (
	markLeaderCame = mark.New("a call that requires a leader waits until there is one")
	markLeaderLate = mark.New("a call that requires a leader is refused after it has waited for one")
)

func (l *leaderless) await(done func(error)) {
	l.env.RequestTurn()
	switch {
	case l.env.Stopping() || l.env.Err() != nil:
		l.env.later(func() { done(ErrStopped) })
	case l.env.Leader() != 0:
		l.env.later(func() { done(nil) })
	case l.tooLong:
		l.env.later(func() { done(rpctypes.ErrGRPCNoLeader) })
	case len(l.waiting) >= l.env.Config().MaxPendingRequests:
		l.env.later(func() { done(rpctypes.ErrGRPCRequestTooManyRequests) })
	default:
		l.waiting = append(l.waiting, done)
	}
}

// expected says whether there is no leader, and has not been for less than an election timeout.
func (l *leaderless) expected() bool { return l.env.Leader() == 0 && !l.tooLong }

// beginTerm implements duty.
func (l *leaderless) beginTerm(uint64) {
	if l.env.Leader() != 0 {
		l.tooLong = false
		markLeaderCame.HitIf(len(l.waiting) > 0)
		l.answer(nil)
	}
}

// tick implements duty.
func (l *leaderless) tick(now port.Instant) {
	if !l.ticked {
		l.started, l.ticked = now, true
	}
	if l.env.Leader() == 0 && now.Sub(max(l.started, l.env.LeaderLostAt())) >= l.env.electionTimeout() {
		l.tooLong = true
		markLeaderLate.HitIf(len(l.waiting) > 0)
		l.answer(rpctypes.ErrGRPCNoLeader)
	}
}

// end implements duty.
func (l *leaderless) end() { l.answer(ErrStopped) }

func (l *leaderless) answer(err error) {
	waiting := l.waiting
	l.waiting = nil
	for _, done := range waiting {
		l.env.later(func() { done(err) })
	}
}

// newLeaderless returns the task that holds calls until there is a leader.
func newLeaderless(c *core) *leaderless { return &leaderless{env: c} }
