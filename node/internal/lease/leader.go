package lease

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/lessor"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

var (
	markLeaseAskedTwice = mark.New("a question about leases comes again after it was answered: " +
		"the answer was lost")
	markLeaseAskedOld = mark.Rare("a question about leases comes of a member's former life, or " +
		"of one that it has given up")
	markLeaseAskedElse = mark.New("a question about leases comes to a member that leads no more, " +
		"or not in that term")
	markProofLate = mark.New("a leader is deposed while it proves that it leads, to renew " +
		"leases")
	markProofFailed = mark.Rare("a leader can't prove in time that it leads, to renew leases")
)

// Leader is the leader's side of the lease protocol. It keeps the leases' deadlines by its own
// clock, proposes expiries and checkpoints, and responds to renewals and TTL queries.
//
// Its knowledge is valid in one term only. It discards its state when the term ends, and all its
// proposals are term-scoped (see core.Proposer.ProposeInTerm).
type Leader struct {
	env      *core.Env
	ports    *Ports
	proposer core.Proposer
	hooks    Hooks
	// own is this member's Client, which gets its responses without the network.
	own    *Client
	counts Counts
	leaseTerm
}

var _ core.Task = (*Leader)(nil)

// leaseTerm is the state that a Leader discards at the end of a term.
type leaseTerm struct {
	// lessor holds the deadlines. It is nil until the leader has applied an entry of its term. By
	// then, it has applied every entry of earlier leaders that will ever be committed.
	lessor *lessor.Lessor
	// resting is set if the lessor is empty because the leases belong to a shadow's source cluster.
	resting bool
	// queue has the requests that wait for the next ConfirmLeadership.
	queue []*leaseWork
	// askers has the members that have sent a request in this term.
	askers map[port.MemberID]*leaseAsker // looked up and counted; nothing depends on its order
	// clearing has, by lease, the renewals that wait for a checkpoint reset to be applied.
	clearing map[int64][]leaseSlot // looked up, never ranged over
	// toClear has the resets for the next ResetCheckpoints to propose.
	toClear []clearance
	// again has the leases whose reset has failed. The next tick retries their renewals.
	again []int64
}

// clearance is a checkpoint of 0, which gives a lease its full TTL.
type clearance struct {
	id    int64
	token uint64 // from Lessor.Clearing
}

// leaseAsker deduplicates the requests of one member. A retransmitted request gets the same
// response, and renews nothing.
type leaseAsker struct {
	incarnation uint64
	// floor is the lowest sequence number that the member still waits for.
	floor uint64
	// work has the pending and the answered requests from floor on, by sequence number.
	work map[uint64]*leaseWork
}

// leaseWork is a request that the leader has accepted, and its response.
type leaseWork struct {
	from        port.MemberID
	incarnation uint64
	sequence    uint64
	items       []leaseItem
	times       []TTL
	left        int // the number of operations without a result
}

// leaseSlot identifies one operation of a request.
type leaseSlot struct {
	work *leaseWork
	at   int
}

// Counts returns the lease events of this run.
func (l *Leader) Counts() Counts { return l.counts }

// Active reports whether this member keeps the leases' deadlines.
func (l *Leader) Active() bool { return l.lessor != nil }

// Len returns the number of leases whose deadlines this member keeps.
func (l *Leader) Len() int {
	if l.lessor == nil {
		return 0
	}
	return l.lessor.Len()
}

// Deadlines returns the deadlines that this member keeps, in no particular order.
func (l *Leader) Deadlines() []lessor.End {
	if l.lessor == nil {
		return nil
	}
	return l.lessor.Ends()
}

// CachedResponses counts the requests that are kept, with their responses, for deduplication.
func (l *Leader) CachedResponses() (n int) {
	for _, a := range l.askers {
		n += len(a.work)
	}
	return n
}

// ForgetMember discards the cached responses of a removed member.
func (l *Leader) ForgetMember(id port.MemberID) { delete(l.askers, id) }

// BeginTerm implements core.Task. It discards the state of the previous term or leader.
func (l *Leader) BeginTerm(uint64) { l.forget() }

// Stop implements core.Task.
func (l *Leader) Stop() { l.forget() }

// AfterApply implements core.Applier. It loads the deadlines once this member leads and has applied
// an entry of its term. Each lease is extended by an election timeout, because there may have been
// no leader to renew it for that long.
func (l *Leader) AfterApply(uint64) {
	follows := l.env.Machine().Phase().Follows()
	loaded := l.lessor != nil && l.resting == follows
	if loaded || l.env.Role() != core.Leader || !l.env.AppliedOwnTerm() {
		return
	}
	l.lessor = lessor.New(lessor.Options{
		CheckpointInterval: l.env.Config().LeaseCheckpointInterval,
		Retry:              l.env.ElectionTimeout(),
	})
	l.resting = follows
	if !follows {
		view := l.env.Machine().Published()
		l.lessor.Load(l.env.Now(), l.env.ElectionTimeout(), view.LeaseCount(), view.Leases)
	}
	if len(l.queue) > 0 {
		l.env.RequestTurn()
	}
	for _, w := range l.queue {
		l.holdAll(w)
	}
}

// Tick implements core.Task. It proposes the expiries and the checkpoints that are due.
func (l *Leader) Tick(now port.Instant) {
	if l.lessor == nil || l.env.Stopping() || !l.env.IsLeaderIn(l.env.Term()) ||
		l.hooks.ProposalsQueued() {
		return
	}
	again := l.again
	l.again = nil
	for _, id := range again {
		l.answerCleared(id)
	}
	expired := l.lessor.Expired(now, l.env.Config().Limits.ExpiriesPerTick, l.hooks.Revoking)
	for _, id := range expired {
		request := &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: id}}
		l.proposer.ProposeInTerm(request, func(_ core.Applied, err error) {
			if err == nil {
				l.counts.Expired++
			}
		})
	}
	of := l.lessor
	due := l.lessor.Checkpoints(now, l.env.Config().Limits.CheckpointsPerTick)
	for len(due) > 0 {
		n := min(len(due), l.env.Config().Limits.CheckpointsPerRequest)
		request := &pb.LeaseCheckpointRequest{Checkpoints: make([]*pb.LeaseCheckpoint, n)}
		for i, c := range due[:n] {
			request.Checkpoints[i] = &pb.LeaseCheckpoint{ID: c.ID, Remaining_TTL: c.Remaining}
		}
		due = due[n:]
		proposal := &pb.InternalRaftRequest{LeaseCheckpoint: request}
		l.proposer.ProposeInTerm(proposal, func(_ core.Applied, err error) {
			if err == nil && l.lessor == of {
				l.assertNoted(request)
			}
		})
	}
}

// StillExpired reports whether the leader may still propose the expiry of these leases: all of them
// exist and have expired, and no unapplied entry revokes one.
func (l *Leader) StillExpired(leases []int64) bool {
	for _, id := range leases {
		if l.lessor == nil || !l.lessor.Ending(id) || l.hooks.Revoking(id) {
			return false
		}
	}
	return true
}

// BatchApplied tracks the grants and revocations of an applied batch.
func (l *Leader) BatchApplied(requests []*pb.InternalRaftRequest, results []statemachine.Result) {
	for i, r := range requests {
		if results[i].Err != nil {
			continue
		}
		switch {
		case r.GetLeaseGrant() != nil:
			l.counts.Granted++
			if l.lessor != nil {
				l.lessor.Add(l.env.Now(), r.GetLeaseGrant().GetID(), r.GetLeaseGrant().GetTTL())
			}
		case r.GetLeaseRevoke() != nil:
			l.counts.Revoked++
			if l.lessor != nil {
				l.lessor.Drop(r.GetLeaseRevoke().GetID())
			}
		}
	}
}

// Affects reports whether a batch grants or revokes a lease, so that BatchApplied needs its
// results.
func Affects(requests []*pb.InternalRaftRequest) bool {
	for _, r := range requests {
		if r.GetLeaseGrant() != nil || r.GetLeaseRevoke() != nil {
			return true
		}
	}
	return false
}

// Receive handles a request from another member's Client.
func (l *Leader) Receive(from port.MemberID, payload []byte) error {
	r, err := DecodeRequest(payload)
	if err != nil {
		return err
	}
	l.take(from, r)
	return nil
}

// ConfirmLeadership starts a linearizable read, and serves the queued requests when it succeeds.
// The read proves that this member was the leader after they arrived. A deposed leader must not
// acknowledge a renewal, because its successor would not know of it.
func (l *Leader) ConfirmLeadership() {
	if l.lessor == nil || len(l.queue) == 0 || l.env.Stopping() {
		return
	}
	work := l.queue
	term := l.env.Term()
	l.queue = nil
	l.hooks.Linearize(core.InternalRank, func(v *statemachine.View, err error) {
		if v != nil {
			v.Release()
		}
		if l.lessor == nil || l.env.Term() != term || !l.env.IsLeaderIn(term) {
			markProofLate.Hit()
			return // the clients retry with the next leader
		}
		for _, w := range work {
			if err != nil {
				markProofFailed.Hit()
				l.forgetWork(w)
				continue
			}
			for i := range w.items {
				l.answerItem(leaseSlot{w, i})
			}
		}
	})
}

func (l *Leader) forget() {
	l.leaseTerm = leaseTerm{
		askers:   make(map[port.MemberID]*leaseAsker),
		clearing: make(map[int64][]leaseSlot),
	}
}

// take queues a request, unless it is for another leader, obsolete or a duplicate.
func (l *Leader) take(from port.MemberID, r leaseRequest) {
	if l.env.Role() != core.Leader || r.Term != l.env.Term() || l.env.Stopping() {
		markLeaseAskedElse.Hit()
		return // the client retries with the next leader
	}
	a := l.askers[from]
	if a == nil || a.incarnation < r.incarnation {
		a = &leaseAsker{incarnation: r.incarnation, work: make(map[uint64]*leaseWork)}
		l.askers[from] = a
	}
	if r.incarnation < a.incarnation ||
		r.Sequence < a.floor || r.Sequence >= r.floor+core.LeaseWindow {
		markLeaseAskedOld.Hit()
		return
	}
	for ; a.floor < r.floor && len(a.work) > 0; a.floor++ {
		delete(a.work, a.floor)
	}
	a.floor = max(a.floor, r.floor)
	w := a.work[r.Sequence]
	switch {
	case w == nil:
		w = &leaseWork{
			from:        from,
			incarnation: r.incarnation,
			sequence:    r.Sequence,
			items:       r.items,
			times:       make([]TTL, len(r.items)),
			left:        len(r.items),
		}
		a.work[r.Sequence] = w
		l.queue = append(l.queue, w)
		l.holdAll(w)
	case w.left == 0:
		markLeaseAskedTwice.Hit()
		l.send(w) // the response was lost
	}
}

// hold keeps a lease alive from the moment its renewal reaches the leader. The response waits for a
// quorum and the expiry does not, so a short quorum loss would otherwise expire the lease.
func (l *Leader) hold(item leaseItem) {
	if l.lessor != nil && item.op == opRenew {
		l.lessor.Hold(l.env.Now(), item.id)
	}
}

func (l *Leader) holdAll(w *leaseWork) {
	for _, item := range w.items {
		l.hold(item)
	}
}

// answerItem executes one operation, after leadership has been confirmed. A renewal may first have
// to wait for a checkpoint reset.
func (l *Leader) answerItem(s leaseSlot) {
	item := s.work.items[s.at]
	now := l.env.Now()
	if l.resting {
		// Leases do not age in a shadow, and its API rejects renewals before they get here.
		held, found := l.env.Machine().Lease(item.id)
		if item.op == opRenew {
			held = statemachine.Lease{}
			found = false
		}
		l.answerSlot(s, TTL{Granted: held.TTL, Remaining: held.TTL, Found: found})
		return
	}
	if item.op == opTime {
		granted, remaining, found := l.lessor.Time(now, item.id)
		l.answerSlot(s, TTL{Granted: granted, Remaining: remaining, Found: found})
		return
	}
	ttl, renewal := l.lessor.Renew(now, item.id)
	switch renewal {
	case lessor.Unknown:
		l.answerSlot(s, TTL{})
	case lessor.Renewed:
		l.counts.Renewed++
		l.answerSlot(s, TTL{Granted: ttl, Found: true})
	case lessor.Clear:
		// The next leader would resume from the checkpoint. So the checkpoint must be reset before
		// the client is promised the full TTL.
		l.clearing[item.id] = append(l.clearing[item.id], s)
		l.maybeClear(item.id)
	}
}

// answerSlot records the result of an operation, and responds once its request is complete.
func (l *Leader) answerSlot(s leaseSlot, t TTL) {
	w := s.work
	w.times[s.at] = t
	w.left--
	if w.left == 0 {
		w.items = nil // only the response is cached
		l.send(w)
	}
}

// send delivers the response to a request.
func (l *Leader) send(w *leaseWork) {
	if w.from == l.env.ID() {
		l.own.answer(w.sequence, w.times)
		return
	}
	reply := leaseReply{incarnation: w.incarnation, sequence: w.sequence, times: w.times}
	l.ports.Network.Send(w.from, port.Normal, reply.encode())
}

// forgetWork discards a request for which leadership could not be confirmed in time, so that its
// retry is not taken for a duplicate.
func (l *Leader) forgetWork(w *leaseWork) {
	if a := l.askers[w.from]; a != nil && a.work[w.sequence] == w {
		delete(a.work, w.sequence)
	}
	if w.from == l.env.ID() {
		l.own.askAgain(w.sequence)
	}
}
