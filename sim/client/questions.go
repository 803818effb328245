package client

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/internal/verdict"
)

// PromiseAnswered holds whatever goes wrong. It is judged where a call asks its member, so a client
// that gives up hides nothing.
const PromiseAnswered = "what a member has taken is answered or refused"

// waitTracker are what calls have asked of a member in one life.
type waitTracker struct {
	waits []*pendingWait // oldest first; those that are answered go at the next look
	// runTime is for how long the member has run: the time in which it stood still is left out.
	runTime, lastTurn, nextCheck time.Duration
}

type pendingWait struct {
	link      *Link
	name      string
	startedAt time.Duration // by questions.ran
	timeout   time.Duration // 0: see bound
	answered  bool
}

// waitBound names a need, and says how many waits it has in a row, each of which ends by a timeout.
// Requests that travel together time out with the first of them, which may have come later: so a
// read or a proposal counts twice. 0: it is owed only when all is calm. No name: the need waits for
// other clients, or for nothing.
func waitBound(need call.Need) (name string, timeouts int) {
	switch need.Kind {
	case call.Renew, call.TimeToLive:
		return "a question about a lease", 1
	case call.AwaitLeader, call.HandOver:
		return "a wait for a leader", 1
	case call.Linearize:
		return "a read", 2
	case call.Propose, call.ChangeMembers:
		if need.Request.GetTxn() != nil {
			return "a transaction", 9 // values are read before it, and it may be put off
		}
		if need.Request.GetCompaction().GetPhysical() {
			return "a physical compaction", 0
		}
		return "a proposal", 4 // values are read after it, or the leader is asked before it
	case call.AwaitValue:
		return "a wait for a damaged value", 0
	}
	return "", 0
}

// trackWait notes what a call asks. answered is to be called once the call has been told.
func (rt *callRuntime) trackWait(l *Link, need call.Need) (answered func()) {
	name, timeouts := waitBound(need)
	verdict.UnboundedWait.If(&rt.clients.Counts, name != "" && timeouts == 0)
	c := &rt.clients.Setup
	q := &pendingWait{link: l, name: name, startedAt: rt.runTime,
		timeout: time.Duration(timeouts) * max(c.RequestTimeout(), 2*c.ElectionTimeout())}
	if l.pendingWaits++; name != "" {
		rt.waits = append(rt.waits, q)
	}
	return func() {
		q.answered = true
		if l.pendingWaits--; l.pendingWaits == 0 && l.waiting && !l.scheduled && !l.finished && rt.running == nil {
			rt.fail(l, PromiseAnswered, "the member has answered, and nothing is to wake the call")
		}
	}
}

// checkPendingWaits follows each turn. A member that runs has one at each tick.
func (rt *callRuntime) checkPendingWaits() {
	now, tick := rt.clients.World.Now(), rt.clients.Setup.Node.TickInterval
	rt.runTime, rt.lastTurn = rt.runTime+min(now-rt.lastTurn, tick), now
	if rt.runTime < rt.nextCheck || rt.process.Failed {
		return
	}
	rt.nextCheck = rt.runTime + tick
	rt.checkBudget()
	for _, q := range rt.unanswered() {
		// A second is for ticks, and for a clock that is slow.
		if waited := rt.runTime - q.startedAt; q.timeout > 0 && waited > q.timeout+time.Second {
			rt.fail(q.link, PromiseAnswered, "%s has no answer, and the member has run for %v since",
				q.name, waited.Round(time.Millisecond))
		}
	}
}

func (s *waitTracker) unanswered() []*pendingWait {
	s.waits = slices.DeleteFunc(s.waits, func(q *pendingWait) bool { return q.answered })
	return s.waits
}
