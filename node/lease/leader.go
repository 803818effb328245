package lease

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

var (
	markDuplicateRequest = mark.New("a lease request is retransmitted after its response was lost")
	markObsoleteRequest  = mark.Rare(
		"a lease request is from an earlier incarnation, or outside its sender's window")
	markWrongLeader = mark.New(
		"a lease request reaches a member that does not lead in the request's term")
	markDeposed = mark.New(
		"a leader is deposed while it confirms its leadership for lease requests")
	markConfirmFailed = mark.Rare("a leader fails to confirm its leadership for lease requests")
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
	// client is this member's Client, which gets its responses without the network.
	client *Client
	counts Counts
	termState
}

var _ core.Task = (*Leader)(nil)

// termState is the state that a Leader discards at the end of a term.
type termState struct {
	// lessor holds the deadlines. It is nil until the leader has applied an entry of its term. By
	// then, it has applied every entry of earlier leaders that will ever be committed.
	lessor *Lessor
	// shadow is set if the lessor is empty because the leases belong to a shadow's source cluster.
	shadow bool
	// queue has the requests that wait for the next ConfirmLeadership.
	queue []*call
	// sessions has the members that have sent a request in this term.
	sessions map[port.MemberID]*session // looked up and counted; nothing depends on its order
	// awaitingReset has, by lease, the renewals that wait for a checkpoint reset to be applied.
	awaitingReset map[int64][]slot // looked up, never ranged over
	// queuedResets has the resets for the next ResetCheckpoints to propose.
	queuedResets []checkpointReset
	// failedResets has the leases whose reset has failed. The next tick retries their renewals.
	failedResets []int64
}

// checkpointReset is a checkpoint of 0, which gives a lease its full TTL.
type checkpointReset struct {
	id    int64
	token uint64 // from Lessor.BeginReset
}

// session deduplicates the requests of one member. A retransmitted request gets the same
// response, and renews nothing.
type session struct {
	incarnation uint64
	// floor is the lowest sequence number that the member still waits for.
	floor uint64
	// calls has the pending and the answered requests from floor on, by sequence number.
	calls map[uint64]*call
}

// call is a request that the leader has accepted, and its response.
type call struct {
	from        port.MemberID
	incarnation uint64
	sequence    uint64
	ops         []operation
	results     []TTL
	pending     int // the number of operations without a result
}

// slot identifies one operation of a request.
type slot struct {
	call  *call
	index int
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
func (l *Leader) Deadlines() []Deadline {
	if l.lessor == nil {
		return nil
	}
	return l.lessor.Deadlines()
}

// CachedResponses counts the requests that are kept, with their responses, for deduplication.
func (l *Leader) CachedResponses() (n int) {
	for _, s := range l.sessions {
		n += len(s.calls)
	}
	return n
}

// ForgetMember discards the cached responses of a removed member.
func (l *Leader) ForgetMember(id port.MemberID) { delete(l.sessions, id) }

// BeginTerm implements core.Task. It discards the state of the previous term or leader.
func (l *Leader) BeginTerm(uint64) { l.resetTerm() }

// Stop implements core.Task.
func (l *Leader) Stop() { l.resetTerm() }

// AfterApply implements core.Applier. It loads the deadlines once this member leads and has applied
// an entry of its term. Each lease is extended by an election timeout, because there may have been
// no leader to renew it for that long.
func (l *Leader) AfterApply(uint64) {
	follows := l.env.Machine().Phase().Follows()
	loaded := l.lessor != nil && l.shadow == follows
	if loaded || l.env.Role() != core.Leader || !l.env.AppliedOwnTerm() {
		return
	}
	l.lessor = NewLessor(Options{
		CheckpointInterval: l.env.Config().LeaseCheckpointInterval,
		Retry:              l.env.ElectionTimeout(),
	})
	l.shadow = follows
	if !follows {
		view := l.env.Machine().Published()
		l.lessor.Load(l.env.Now(), l.env.ElectionTimeout(), view.LeaseCount(), view.Leases)
	}
	if len(l.queue) > 0 {
		l.env.RequestTurn()
	}
	for _, c := range l.queue {
		l.holdAll(c)
	}
}

// Tick implements core.Task. It proposes the expiries and the checkpoints that are due. A draining
// leader leaves them to the next, as a live client may be unable to connect and renew.
func (l *Leader) Tick(now port.Instant) {
	if l.lessor == nil || l.env.Draining() || !l.env.IsLeaderIn(l.env.Term()) ||
		l.hooks.ProposalsQueued() {
		return
	}
	failed := l.failedResets
	l.failedResets = nil
	for _, id := range failed {
		l.resumeRenewals(id)
	}
	expired := l.lessor.Expired(now, l.env.Config().Limits.ExpiriesPerTick, l.hooks.Revoking)
	for _, id := range expired {
		req := &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: id}}
		l.proposer.ProposeInTerm(req, func(_ core.Applied, err error) {
			if err == nil {
				l.counts.Expired++
			}
		})
	}
	termLessor := l.lessor
	due := l.lessor.Checkpoints(now, l.env.Config().Limits.CheckpointsPerTick)
	for len(due) > 0 {
		n := min(len(due), l.env.Config().Limits.CheckpointsPerRequest)
		req := &pb.LeaseCheckpointRequest{Checkpoints: make([]*pb.LeaseCheckpoint, n)}
		for i, c := range due[:n] {
			req.Checkpoints[i] = &pb.LeaseCheckpoint{ID: c.ID, Remaining_TTL: c.Remaining}
		}
		due = due[n:]
		proposal := &pb.InternalRaftRequest{LeaseCheckpoint: req}
		l.proposer.ProposeInTerm(proposal, func(_ core.Applied, err error) {
			if err == nil && l.lessor == termLessor {
				l.assertCheckpoints(req)
			}
		})
	}
}

// StillExpired reports whether the leader may still propose the expiry of these leases: all of them
// exist and have expired, and no unapplied entry revokes one.
func (l *Leader) StillExpired(leases []int64) bool {
	for _, id := range leases {
		if l.lessor == nil || !l.lessor.Expiring(id) || l.hooks.Revoking(id) {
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
				l.lessor.Remove(r.GetLeaseRevoke().GetID())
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
	l.handleRequest(from, r)
	return nil
}

// ConfirmLeadership starts a linearizable read, and serves the queued requests when it succeeds.
// The read proves that this member was the leader after they arrived. A deposed leader must not
// acknowledge a renewal, because its successor would not know of it.
func (l *Leader) ConfirmLeadership() {
	if l.lessor == nil || len(l.queue) == 0 || l.env.Stopping() {
		return
	}
	calls := l.queue
	term := l.env.Term()
	l.queue = nil
	rank := core.InternalPriority
	rank.Retries = true
	l.hooks.Linearize(rank, func(v *statemachine.View, err error) {
		if v != nil {
			v.Release()
		}
		if l.lessor == nil || l.env.Term() != term || !l.env.IsLeaderIn(term) {
			markDeposed.Hit()
			return // the clients retry with the next leader
		}
		for _, c := range calls {
			if err != nil {
				markConfirmFailed.Hit()
				l.dropCall(c)
				continue
			}
			for i := range c.ops {
				l.execute(slot{c, i})
			}
		}
	})
}

func (l *Leader) resetTerm() {
	l.termState = termState{
		sessions:      make(map[port.MemberID]*session),
		awaitingReset: make(map[int64][]slot),
	}
}

// handleRequest queues a request, unless it is for another leader, obsolete or a duplicate.
func (l *Leader) handleRequest(from port.MemberID, r request) {
	if l.env.Role() != core.Leader || r.Term != l.env.Term() || l.env.Stopping() {
		markWrongLeader.Hit()
		return // the client retries with the next leader
	}
	s := l.sessions[from]
	if s == nil || s.incarnation < r.incarnation {
		s = &session{incarnation: r.incarnation, calls: make(map[uint64]*call)}
		l.sessions[from] = s
	}
	if r.incarnation < s.incarnation ||
		r.Sequence < s.floor || r.Sequence >= r.floor+core.LeaseWindow {
		markObsoleteRequest.Hit()
		return
	}
	for ; s.floor < r.floor && len(s.calls) > 0; s.floor++ {
		delete(s.calls, s.floor)
	}
	s.floor = max(s.floor, r.floor)
	c := s.calls[r.Sequence]
	switch {
	case c == nil:
		c = &call{
			from:        from,
			incarnation: r.incarnation,
			sequence:    r.Sequence,
			ops:         r.ops,
			results:     make([]TTL, len(r.ops)),
			pending:     len(r.ops),
		}
		s.calls[r.Sequence] = c
		l.queue = append(l.queue, c)
		l.holdAll(c)
	case c.pending == 0:
		markDuplicateRequest.Hit()
		l.respond(c) // the response was lost
	}
}

// hold keeps a lease alive from the moment its renewal reaches the leader. The response waits for a
// quorum and the expiry does not, so a short quorum loss would otherwise expire the lease.
func (l *Leader) hold(op operation) {
	if l.lessor != nil && op.typ == opRenew {
		l.lessor.Hold(l.env.Now(), op.id)
	}
}

func (l *Leader) holdAll(c *call) {
	for _, op := range c.ops {
		l.hold(op)
	}
}

// execute performs one operation, after leadership has been confirmed. A renewal may first have
// to wait for a checkpoint reset.
func (l *Leader) execute(s slot) {
	op := s.call.ops[s.index]
	now := l.env.Now()
	if l.shadow {
		// Leases do not age in a shadow, and its API rejects renewals before they get here.
		lease, found := l.env.Machine().Lease(op.id)
		if op.typ == opRenew {
			lease = logentry.Lease{}
			found = false
		}
		l.setResult(s, TTL{Granted: lease.TTL, Remaining: lease.TTL, Found: found})
		return
	}
	if op.typ == opTimeToLive {
		granted, remaining, found := l.lessor.TimeToLive(now, op.id)
		l.setResult(s, TTL{Granted: granted, Remaining: remaining, Found: found})
		return
	}
	ttl, renewal := l.lessor.Renew(now, op.id)
	switch renewal {
	case Unknown:
		l.setResult(s, TTL{})
	case Renewed:
		l.counts.Renewed++
		l.setResult(s, TTL{Granted: ttl, Found: true})
	case Clear:
		// The next leader would resume from the checkpoint. So the checkpoint must be reset before
		// the client is promised the full TTL.
		l.awaitingReset[op.id] = append(l.awaitingReset[op.id], s)
		l.maybeQueueReset(op.id)
	}
}

// setResult records the result of an operation, and responds once its request is complete.
func (l *Leader) setResult(s slot, t TTL) {
	c := s.call
	c.results[s.index] = t
	c.pending--
	if c.pending == 0 {
		c.ops = nil // only the response is cached
		l.respond(c)
	}
}

// respond delivers the response to a request.
func (l *Leader) respond(c *call) {
	if c.from == l.env.ID() {
		l.client.complete(c.sequence, c.results)
		return
	}
	resp := response{incarnation: c.incarnation, sequence: c.sequence, results: c.results}
	l.ports.Network.Send(c.from, port.Urgent, resp.encode())
}

// dropCall discards a request for which leadership could not be confirmed in time, so that its
// retry is not taken for a duplicate.
func (l *Leader) dropCall(c *call) {
	if s := l.sessions[c.from]; s != nil && s.calls[c.sequence] == c {
		delete(s.calls, c.sequence)
	}
	if c.from == l.env.ID() {
		l.client.retry(c.sequence)
	}
}
