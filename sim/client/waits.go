package client

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/check/skips"
)

// InvariantAnswered is an invariant that holds under all faults. It is checked between a call and
// its member, so a client's timeout hides no violation.
const InvariantAnswered = "what a member has taken is answered or refused"

// waitTracker tracks the calls' waits for one process of a member.
type waitTracker struct {
	waits []*pendingWait // oldest first; answered ones are dropped at the next check
	// runTime is how long the member has run, excluding pauses.
	runTime, lastTurn, nextCheck time.Duration
}

type pendingWait struct {
	link      *Link
	name      string
	startedAt time.Duration // in waitTracker.runTime
	timeout   time.Duration
	unbounded bool // it may exceed the timeout, except in the steady state
	answered  bool
}

// waitBound names a need, and returns how many consecutive timeouts it may take. Batched requests
// time out with the batch's first, which may have arrived later, so a read or proposal counts
// twice. Zero timeouts mean a bound only in the steady state. An empty name means that the need
// waits for other clients, or not at all.
func waitBound(need call.Need) (name string, timeouts int) {
	switch need.Kind {
	case call.Renew, call.TimeToLive:
		return "a lease request", 1
	case call.AwaitLeader, call.TransferLeadership:
		return "a wait for a leader", 1
	case call.Linearize:
		return "a read", 2
	case call.Propose, call.ChangeMembers:
		if need.Request.GetTxn() != nil {
			return "a transaction", 9 // it reads values first, and may be retried on a conflict
		}
		if need.Request.GetCompaction().GetPhysical() {
			return "a physical compaction", 0
		}
		return "a proposal", 4 // it reads values afterwards, or consults the leader first
	case call.AwaitValue:
		return "a wait for a damaged value", 0
	}
	return "", 0
}

// trackWait records a call's wait. answered must be called once the call has its result.
func (rt *callRuntime) trackWait(l *Link, need call.Need) (answered func()) {
	name, timeouts := waitBound(need)
	config := &rt.clients.Setup
	wait := &pendingWait{link: l, name: name, startedAt: rt.runTime,
		unbounded: timeouts == 0,
		timeout: time.Duration(max(timeouts, 1)) *
			max(config.RequestTimeout(), 2*config.ElectionTimeout())}
	l.pendingWaits++
	if name != "" {
		rt.waits = append(rt.waits, wait)
	}
	return func() {
		wait.answered = true
		l.pendingWaits--
		if l.pendingWaits == 0 && l.waiting && !l.scheduled && !l.finished && rt.running == nil {
			rt.fail(l, InvariantAnswered, "the member has delivered its result, but the call was not woken")
		}
	}
}

// checkPendingWaits checks for overdue waits after each turn. A running member has a turn at each
// tick.
func (rt *callRuntime) checkPendingWaits() {
	now, tick := rt.clients.World.Now(), rt.clients.Setup.Node.TickInterval
	rt.runTime = rt.runTime + min(now-rt.lastTurn, tick)
	rt.lastTurn = now
	if rt.runTime < rt.nextCheck || rt.process.Failed {
		return
	}
	rt.nextCheck = rt.runTime + tick
	rt.checkBudget()
	rt.checkLockWaits()
	for _, wait := range rt.unanswered() {
		// The extra second allows for ticks and a slow clock.
		waited := rt.runTime - wait.startedAt
		overdue := waited > wait.timeout+time.Second
		if overdue && !skips.UnboundedWait.If(&rt.clients.Counts, wait.unbounded) {
			rt.fail(wait.link, InvariantAnswered,
				"%s has no result after the member has run for %v",
				wait.name, waited.Round(time.Millisecond))
		}
	}
}

func (t *waitTracker) unanswered() []*pendingWait {
	t.waits = slices.DeleteFunc(t.waits, func(wait *pendingWait) bool { return wait.answered })
	return t.waits
}
