package membership

import (
	"crypto/sha1"
	"encoding/binary"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/window"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Changes are the changes of the cluster's members that clients ask this member for. Each waits here until it may go on, and then it is a proposal like any
// other (propose.go): it goes into the log once, whoever leads, and its answer says what the log made of it.
//
// It waits for two things. The cluster's format version must have a place for it, which a new cluster reaches before it serves. And the leader must say that a
// learner keeps up that is to be promoted: only the leader knows. What is refused here was never proposed.
type Changes struct {
	env    *core.Env
	ports  *Ports
	window *window.Window[memberChange, core.Applied, struct{}]
	// propose is proposals.proposeChange.
	propose func(*statemachine.MemberChange, core.Patience, func(core.Applied, error))
	// expectRemoval keeps a member from holding up the format upgrade that its removal waits for.
	expectRemoval func(port.MemberID)
	// knows is acquaintance.knows.
	knows func(id port.MemberID) bool
	// chosen counts the ids that this run has made.
	chosen uint64
}

type memberChange struct {
	*statemachine.MemberChange
	patience core.Patience
}

type changeFlight = window.Batch[memberChange, core.Applied, struct{}]

// NewChanges returns the queue of the membership changes that clients request here.
func NewChanges(
	c *core.Env, ports *Ports, p core.Proposer, a *Admission, expectRemoval func(port.MemberID),
) *Changes {
	ch := &Changes{
		env:           c,
		ports:         ports,
		propose:       p.ProposeChange,
		expectRemoval: expectRemoval,
		knows:         a.HasStarted,
	}
	ch.window = window.New(window.Options{
		MaxInFlight: core.MaxPendingChanges,
		Timeout:     c.Config().RequestTimeout,
		Retry:       c.ElectionTimeout(),
		Renumber:    true, // what a leader said of a learner some time ago says nothing now
	}, ch, c.Later)
	return ch
}

// Change is a change of the members as somebody asks for it.
type Change struct {
	statemachine.MemberChange
	// Strict refuses a change after which the members that are there might be no majority.
	Strict bool
	// Patience is that of Rank.
	Patience core.Patience
}

func (ch *Changes) Request(asked Change, done func(core.Applied, error)) {
	c := asked.MemberChange
	refuse := func(err error) { ch.env.Later(func() { done(core.Applied{}, err) }) }
	switch {
	case ch.env.Stopping() || ch.env.Err() != nil:
		refuse(core.ErrElsewhere)
		return
	case ch.window.Len() >= core.MaxPendingChanges:
		refuse(rpctypes.ErrGRPCRequestTooManyRequests)
		return
	}
	err := ch.strandsNewborns(&c)
	if asked.Strict && err == nil {
		err = ch.endangers(&c)
	}
	if err != nil {
		ch.env.Log(port.Warn, "rejected a membership change", "kind", int(c.Kind), "member", port.MemberID(c.Member.ID), "error", err)
		refuse(err)
		return
	}
	if c.Member.ID == 0 && (c.Kind == statemachine.AddVoter || c.Kind == statemachine.AddLearner) {
		c.Member.ID = ch.newID(c.Member.PeerURLs)
	}
	ch.env.RequestTurn()
	ch.window.Add(ch.env.Now(), core.Rank{}, memberChange{&c, asked.Patience}, 0, done)
}

// newID makes the id of a new member, as etcd does of a hash of its peer URLs. Where etcd adds the time, this adds whose change it is: two members never get
// the same id, also where one comes after the other at the same URL. What the others know of the former one is then never taken for the new one's.
func (ch *Changes) newID(urls []string) uint64 {
	for {
		ch.chosen++
		h := sha1.New()
		for _, u := range slices.Sorted(slices.Values(urls)) {
			h.Write([]byte(u))
		}
		for _, v := range [...]uint64{uint64(ch.env.ID()), ch.env.Incarnation(), ch.chosen} {
			h.Write(binary.BigEndian.AppendUint64(nil, v))
		}
		if id := binary.BigEndian.Uint64(h.Sum(nil)); id != 0 {
			return id
		}
	}
}

// Pending counts the changes that are not proposed yet.
func (ch *Changes) Pending() int { return ch.window.Len() }

// Flush has what waits go on.
func (ch *Changes) Flush() { ch.window.Flush(ch.env.Now()) }

// BeginTerm asks a new leader.
func (ch *Changes) BeginTerm() {
	if ch.env.Leader() != 0 {
		ch.window.ResendAll(ch.env.Now())
	}
}

func (ch *Changes) Tick() { ch.window.Tick(ch.env.Now()) }

// Stop answers everything that waits. Nothing of it was proposed.
func (ch *Changes) Stop() { ch.window.StopWith(core.ErrElsewhere) }

// CanJoin implements carrier: each change goes by itself.
func (ch *Changes) CanJoin(*changeFlight, *window.Request[memberChange, core.Applied]) bool {
	return false
}

var markChangeEarly = mark.New("a change of the members waits for the cluster's format version")

// Send implements carrier: it proposes a change that may go on, or asks the leader about it.
func (ch *Changes) Send(f *changeFlight) bool {
	c := f.Requests()[0].Payload
	switch {
	case ch.env.Machine().Format() < format.Envelopes:
		markChangeEarly.Hit()
		if c.Kind == statemachine.Remove {
			ch.announceRemoval(c.Member.ID)
		}
		return false
	case c.Kind != statemachine.Promote:
		ch.goOn(f)
		return true
	case ch.env.Leader() == 0:
		return false
	case !ch.env.IsLeader():
		ch.ports.Network.Send(ch.env.Leader(), port.Normal, readyQuestion{incarnation: ch.env.Incarnation(), number: f.Number(), member: c.Member.ID}.encode())
		return true
	}
	ready, known := ch.ready(c.Member.ID)
	if known {
		ch.decide(f, ready)
	}
	return known
}

// announceRemoval tells the leader that a removal waits for the format version, so that the raise
// does not wait for the member to be removed. It is repeated at each tick. The message is a
// readyQuestion with incarnation 0, which no run has: an older leader's answer matches no request.
func (ch *Changes) announceRemoval(member uint64) {
	ch.expectRemoval(port.MemberID(member))
	if ch.env.Leader() != 0 && !ch.env.IsLeader() {
		ch.ports.Network.Send(ch.env.Leader(), port.Normal, readyQuestion{member: member}.encode())
	}
}

// goOn makes a proposal of a change.
func (ch *Changes) goOn(f *changeFlight) {
	for _, w := range ch.window.Finish(f) {
		ch.propose(w.Payload.MemberChange, w.Payload.patience, w.Done)
	}
}

func (ch *Changes) decide(f *changeFlight, ready bool) {
	if ready {
		ch.goOn(f)
	} else {
		ch.window.Fail(f, rpctypes.ErrGRPCLearnerNotReady)
	}
}

// MayBeLost implements carrier.
func (ch *Changes) MayBeLost() bool { return !ch.env.IsLeader() }

// TimeoutError implements carrier. Nothing was proposed.
func (ch *Changes) TimeoutError(port.Instant, *changeFlight) error { return core.ErrNotProposed }

// readyPercent is how much of the leader's log a learner must have before it may vote: as with etcd. What it lacks then comes within moments; with less, the cluster might
// wait for it in the middle of its work.
const readyPercent = 90

// ready says whether a member that is to be promoted has kept up. Whoever is not in the configuration, or votes already, counts as ready: the log says what is wrong
// there. known is false where this member can't tell: it does not lead, or does not know yet what its predecessor has done.
func (ch *Changes) ready(id uint64) (ready, known bool) {
	if !ch.env.IsLeaderIn(ch.env.Term()) || !ch.env.AppliedOwnTerm() {
		return false, false
	}
	ready = true
	last, _ := ch.env.Machine().Applied()
	ch.env.Raft().WithProgress(func(member uint64, _ raft.ProgressType, pr tracker.Progress) {
		if member == id && pr.IsLearner {
			ready = pr.Match*100 >= last*readyPercent
		}
	})
	return ready, true
}

// ReceiveLearnerCheck answers another member's question about a learner. A leader that does not know yet does not answer: it is asked again.
func (ch *Changes) ReceiveLearnerCheck(from port.MemberID, payload []byte) error {
	q, err := decodeReadyQuestion(payload)
	if err != nil {
		return err
	}
	if q.incarnation == 0 { // see announceRemoval
		ch.expectRemoval(port.MemberID(q.member))
		return nil
	}
	if ready, known := ch.ready(q.member); known && !ch.env.Stopping() {
		ch.ports.Network.Send(from, port.Normal, readyAnswer{incarnation: q.incarnation, number: q.number, ready: ready}.encode())
	}
	return nil
}

var markReadyLate = mark.Rare("a leader's word about a learner comes late or twice")

// ReceiveLearnerCheckResp takes the leader's word about a learner.
func (ch *Changes) ReceiveLearnerCheckResp(payload []byte) error {
	a, err := decodeReadyAnswer(payload)
	if err != nil {
		return err
	}
	f := ch.window.Find(a.number)
	if a.incarnation != ch.env.Incarnation() || f == nil {
		markReadyLate.Hit()
		return nil
	}
	ch.decide(f, a.ready)
	return nil
}
