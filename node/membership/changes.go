package membership

import (
	"crypto/sha1"
	"encoding/binary"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/retryqueue"
	"github.com/detcd/detcd/statemachine/logentry"
)

// readyPercent is the share of the leader's log that a learner needs for a promotion, as in etcd.
// The rest arrives quickly. With less, commits might have to wait for the new voter.
const readyPercent = 90

// Change is a request for a membership change.
type Change struct {
	logentry.MemberChange
	// Strict rejects the change if the available members might not form a quorum after it.
	Strict bool
	// Cancellation signals cancellation, as in Rank.
	Cancellation core.Cancellation
}

// Changes queues the membership changes that are requested at this member. A promotion waits here
// until the leader confirms that the learner has caught up. Only the leader knows.
//
// The change then becomes an ordinary proposal: it takes effect at most once, even across leader
// changes, and its response is the result of applying it. A change that is rejected here was never
// proposed.
type Changes struct {
	env    *core.Env
	ports  *Ports
	window *retryqueue.Queue[pendingChange, core.Applied, struct{}]
	// propose is core.Proposer.ProposeChange.
	propose func(*logentry.MemberChange, core.Cancellation, func(core.Applied, error))
	// hasStarted is Admission.HasStarted.
	hasStarted func(id port.MemberID) bool
	// isFull reports that a member takes no entries for lack of disk space.
	isFull func(id port.MemberID) bool
	// idCount counts the member ids generated in this run.
	idCount uint64
}

// pendingChange is a change that waits in the window.
type pendingChange struct {
	*logentry.MemberChange
	cancellation core.Cancellation
}

// changeBatch always holds exactly one change.
type changeBatch = retryqueue.Batch[pendingChange, core.Applied, struct{}]

// NewChanges returns the queue of the membership changes that clients request here.
func NewChanges(
	env *core.Env, ports *Ports, p core.Proposer, admission *Admission,
	isFull func(port.MemberID) bool,
) *Changes {
	ch := &Changes{
		env:        env,
		ports:      ports,
		propose:    p.ProposeChange,
		hasStarted: admission.HasStarted,
		isFull:     isFull,
	}
	ch.window = retryqueue.New(retryqueue.Options{
		MaxInFlight: core.MaxPendingChanges,
		Timeout:     env.Config().RequestTimeout,
		Retry:       env.ElectionTimeout(),
		Renumber:    true, // the response to an earlier learner check is stale
	}, ch, env.AfterTurn)
	return ch
}

// Request validates and queues a change. It generates an id for a new member that has none. done is
// called at the end of this turn or a later one.
func (ch *Changes) Request(req Change, done func(core.Applied, error)) {
	c := req.MemberChange
	reject := func(err error) { ch.env.AfterTurn(func() { done(core.Applied{}, err) }) }
	switch {
	case ch.env.Stopping() || ch.env.Err() != nil:
		reject(core.ErrNotProposable)
		return
	case ch.window.Len() >= core.MaxPendingChanges:
		reject(rpctypes.ErrGRPCRequestTooManyRequests)
		return
	}
	err := ch.checkInitializedQuorum(&c)
	if req.Strict && err == nil {
		err = ch.checkStrict(&c)
	}
	if err != nil {
		ch.env.Log(port.Warn, "rejected a membership change",
			"kind", int(c.Kind), "member", port.MemberID(c.Member.ID), "error", err)
		reject(err)
		return
	}
	adds := c.Kind == logentry.AddVoter || c.Kind == logentry.AddLearner ||
		c.Kind == logentry.Replace
	if adds && c.Member.ID == 0 {
		c.Member.ID = ch.newID(c.Member.PeerURLs)
	}
	ch.env.RequestTurn()
	ch.window.Add(ch.env.Now(), core.Priority{}, pendingChange{&c, req.Cancellation}, 0, done)
}

// Pending counts the changes that are not proposed yet.
func (ch *Changes) Pending() int { return ch.window.Len() }

// Flush proposes the queued changes, or starts their learner checks.
func (ch *Changes) Flush() { ch.window.Flush(ch.env.Now()) }

// BeginTerm retries the waiting changes once a new leader is known.
func (ch *Changes) BeginTerm() {
	if ch.env.Leader() != 0 {
		ch.window.ResendAll(ch.env.Now())
	}
}

// Tick retries the waiting changes, and fails those that have timed out.
func (ch *Changes) Tick() { ch.window.Tick(ch.env.Now()) }

// Stop fails all waiting changes. None of them was proposed.
func (ch *Changes) Stop() { ch.window.StopWith(core.ErrNotProposable) }

// CanJoin implements window.Sender. Changes are never batched.
func (ch *Changes) CanJoin(*changeBatch, *retryqueue.Request[pendingChange, core.Applied]) bool {
	return false
}

// Send implements window.Sender. It proposes a change that is ready, or sends a learner check.
func (ch *Changes) Send(b *changeBatch) bool {
	c := b.Requests()[0].Payload
	switch {
	case c.Kind != logentry.Promote:
		ch.proposeBatch(b)
		return true
	case ch.env.Leader() == 0:
		return false
	case !ch.env.IsLeader():
		check := learnerCheck{
			incarnation: ch.env.Incarnation(),
			number:      b.Number(),
			member:      c.Member.ID,
		}
		ch.ports.Network.Send(ch.env.Leader(), port.Normal, check.encode())
		return true
	}
	ready, known := ch.learnerReady(c.Member.ID)
	if known {
		ch.finishPromotion(b, ready)
	}
	return known
}

// MayBeLost implements window.Sender.
func (ch *Changes) MayBeLost() bool { return !ch.env.IsLeader() }

// TimeoutError implements window.Sender. A change that times out here was never proposed.
func (ch *Changes) TimeoutError(port.Instant, *changeBatch) error { return core.ErrNotProposed }

// ReceiveLearnerCheck responds whether a learner has caught up. A member that does not know does
// not respond, and the peer retries.
func (ch *Changes) ReceiveLearnerCheck(from port.MemberID, payload []byte) error {
	check, err := decodeLearnerCheck(payload)
	if err != nil {
		return err
	}
	if ready, known := ch.learnerReady(check.member); known && !ch.env.Stopping() {
		resp := learnerCheckResp{incarnation: check.incarnation, number: check.number, ready: ready}
		ch.ports.Network.Send(from, port.Normal, resp.encode())
	}
	return nil
}

var markStaleLearnerCheck = mark.Rare("the response to a learner check arrives late or twice")

// ReceiveLearnerCheckResp handles the leader's response to a learner check.
func (ch *Changes) ReceiveLearnerCheckResp(payload []byte) error {
	resp, err := decodeLearnerCheckResp(payload)
	if err != nil {
		return err
	}
	b := ch.window.Find(resp.number)
	if resp.incarnation != ch.env.Incarnation() || b == nil {
		markStaleLearnerCheck.Hit()
		return nil
	}
	ch.finishPromotion(b, resp.ready)
	return nil
}

// newID generates the id of a new member from a hash of its peer URLs, as etcd does. Where etcd
// adds the time, newID adds this member's id, its incarnation and a counter. So two members never
// share an id, even at the same URL, and peers never mistake a member for its predecessor.
func (ch *Changes) newID(urls []string) uint64 {
	for {
		ch.idCount++
		h := sha1.New()
		for _, u := range slices.Sorted(slices.Values(urls)) {
			h.Write([]byte(u))
		}
		for _, v := range [...]uint64{uint64(ch.env.ID()), ch.env.Incarnation(), ch.idCount} {
			h.Write(binary.BigEndian.AppendUint64(nil, v))
		}
		if id := binary.BigEndian.Uint64(h.Sum(nil)); id != 0 {
			return id
		}
	}
}

// finishPromotion proposes a promotion if the learner is ready, and rejects it otherwise.
func (ch *Changes) finishPromotion(b *changeBatch, ready bool) {
	if ready {
		ch.proposeBatch(b)
	} else {
		ch.window.Fail(b, rpctypes.ErrGRPCLearnerNotReady)
	}
}

// proposeBatch takes a change out of the window and proposes it.
func (ch *Changes) proposeBatch(b *changeBatch) {
	for _, req := range ch.window.Finish(b) {
		ch.propose(req.Payload.MemberChange, req.Payload.cancellation, req.Done)
	}
}

// learnerReady reports whether a learner has caught up. A voter or an unknown id counts as ready:
// the state machine rejects that promotion. known is false if this member is not the leader, or has
// not applied an entry of its own term.
func (ch *Changes) learnerReady(id uint64) (ready, known bool) {
	if !ch.env.IsLeaderIn(ch.env.Term()) || !ch.env.AppliedOwnTerm() {
		return false, false
	}
	m, _ := ch.env.Machine().Member(id)
	return !m.Learner || hasCaughtUp(ch.env, port.MemberID(id)), true
}

// hasCaughtUp reports whether a member has enough of this leader's log to become a voter.
func hasCaughtUp(env *core.Env, id port.MemberID) bool {
	applied, _ := env.Machine().Applied()
	return env.MatchIndex(id)*100 >= applied*readyPercent
}
