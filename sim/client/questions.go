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

// questions are what calls have asked of a member in one life.
type questions struct {
	taken []*question // oldest first; those that are answered go at the next look
	// ran is for how long the member has run: the time in which it stood still is left out.
	ran, lastTurn, nextLook time.Duration
}

type question struct {
	link     *Link
	about    string
	at       time.Duration // by questions.ran
	within   time.Duration // 0: see bound
	answered bool
}

// bound names a need, and says how many waits it has in a row, each of which ends by a timeout.
// Requests that travel together time out with the first of them, which may have come later: so a
// read or a proposal counts twice. 0: it is owed only when all is calm. No name: the need waits for
// other clients, or for nothing.
func bound(need call.Need) (about string, timeouts int) {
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

// ask notes what a call asks. answered is to be called once the call has been told.
func (k *carrier) ask(l *Link, need call.Need) (answered func()) {
	about, timeouts := bound(need)
	verdict.UnboundedWait.If(&k.clients.Counts, about != "" && timeouts == 0)
	c := &k.clients.Setup
	q := &question{link: l, about: about, at: k.ran,
		within: time.Duration(timeouts) * max(c.RequestTimeout(), 2*c.ElectionTimeout())}
	if l.questions++; about != "" {
		k.taken = append(k.taken, q)
	}
	return func() {
		q.answered = true
		if l.questions--; l.questions == 0 && l.awaits && !l.due && !l.over && k.running == nil {
			k.fail(l, PromiseAnswered, "the member has answered, and nothing is to wake the call")
		}
	}
}

// checkAnswers follows each turn. A member that runs has one at each tick.
func (k *carrier) checkAnswers() {
	now, tick := k.clients.World.Now(), k.clients.Setup.Node.TickInterval
	k.ran, k.lastTurn = k.ran+min(now-k.lastTurn, tick), now
	if k.ran < k.nextLook || k.res.Failed {
		return
	}
	k.nextLook = k.ran + tick
	k.checkBudget()
	for _, q := range k.unanswered() {
		// A second is for ticks, and for a clock that is slow.
		if waited := k.ran - q.at; q.within > 0 && waited > q.within+time.Second {
			k.fail(q.link, PromiseAnswered, "%s has no answer, and the member has run for %v since",
				q.about, waited.Round(time.Millisecond))
		}
	}
}

func (s *questions) unanswered() []*question {
	s.taken = slices.DeleteFunc(s.taken, func(q *question) bool { return q.answered })
	return s.taken
}
