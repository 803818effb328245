package lease

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/lessor"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Leader is the duty of a leader towards leases: it keeps their deadlines by its clock, proposes the end of those that pass it, writes down
// what remains of the long-lived, and answers questions. What it knows is of one term: nothing of that outlives the term, and nothing that it
// proposes is proposed in another (see bound).
type Leader struct {
	env      *core.Env
	ports    *Ports
	proposer core.Proposer
	hooks    Hooks
	// own are this member's own questions.
	own    *Client
	counts Counts
	leaseTerm
}

var _ core.Task = (*Leader)(nil)

// Counts returns what has happened to leases in this run.
func (l *Leader) Counts() Counts { return l.counts }

// Active reports whether this member keeps the leases' deadlines.
func (l *Leader) Active() bool { return l.lessor != nil }

// ResettingCheckpoint reports whether a renewal waits for its checkpoint to be reset.
func (l *Leader) ResettingCheckpoint() bool { return len(l.clearing) > 0 }

// leaseTerm is what a leader knows about leases in its term.
type leaseTerm struct {
	// lessor holds the deadlines, once an entry of the term is applied; nil otherwise. Everything that former leaders had done about leases
	// and that will ever count is applied then.
	lessor *lessor.Lessor
	// resting says that the lessor is empty, as the leases belong to a shadow's source.
	resting bool
	// queue are questions that came since the last turn; they are answered after a round of reads has shown that this member still leads.
	queue []*leaseWork
	// askers are the members that asked in this term.
	askers map[port.MemberID]*leaseAsker // looked up, and counted; nothing depends on its order
	// clearing are the questions that wait for a checkpoint of 0 to be applied, by lease.
	clearing map[int64][]leaseSlot // looked up, never ranged over
	// toClear are those checkpoints that this turn is to propose.
	toClear []clearance
	// again are leases for which that failed. The next tick goes on with them.
	again []int64
}

// clearance is a checkpoint of 0 to be made, as the lessor names it.
type clearance struct {
	id    int64
	token uint64
}

// leaseAsker is what the leader remembers of one member's questions, to answer a repeated message alike and renew nothing by it.
type leaseAsker struct {
	incarnation uint64
	floor       uint64
	// work is by sequence, from floor on: in progress, or answered.
	work map[uint64]*leaseWork
}

// leaseWork is one message's questions on their way to an answer.
type leaseWork struct {
	from                  port.MemberID
	incarnation, sequence uint64
	items                 []leaseItem
	times                 []TTL
	left                  int // questions without an answer
}

// leaseSlot is one question of a message.
type leaseSlot struct {
	work *leaseWork
	at   int
}

// BeginTerm drops what was known in another term, or under another leader.
func (l *Leader) BeginTerm(uint64) { l.forget() }

// Stop implements duty.
func (l *Leader) Stop() { l.forget() }

func (l *Leader) forget() {
	l.leaseTerm = leaseTerm{askers: make(map[port.MemberID]*leaseAsker), clearing: make(map[int64][]leaseSlot)}
}

// AfterApply begins to keep deadlines when this member leads and knows all that former leaders did. Leases get an election timeout more
// than what was left of them: for that long there may have been nobody to renew them.
func (l *Leader) AfterApply(uint64) {
	follows := l.env.Machine().Phase().Follows()
	if l.lessor != nil && l.resting == follows || l.env.Role() != core.Leader || !l.env.AppliedOwnTerm() {
		return
	}
	l.lessor = lessor.New(lessor.Options{CheckpointInterval: l.env.Config().LeaseCheckpointInterval, Retry: l.env.ElectionTimeout()})
	if l.resting = follows; !follows {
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

// StillExpired says whether these leases, whose end this leader is about to propose, are there still, and nobody else is ending them.
func (l *Leader) StillExpired(leases []int64) bool {
	for _, id := range leases {
		if l.lessor == nil || !l.lessor.Ending(id) || l.hooks.Revoking(id) {
			return false
		}
	}
	return true
}

var markCheckpointOutrun = mark.Rare("a lease ends while its checkpoint is about to be proposed")

// TrimCheckpoints takes checkpoints out of requests that this leader is about to append, where their
// lease has ended or will have ended at that place in the log. A checkpoint names its lease by the
// id alone, and that may be another lease's by then. It reports whether it took any out.
//
// A checkpoint of 0 stays: it gives any lease its own TTL.
func (l *Leader) TrimCheckpoints(requests []*pb.InternalRaftRequest) (trimmed bool) {
	outrun := func(c *pb.LeaseCheckpoint) bool {
		// A lease that was granted since has no checkpoint: tick makes none while these wait.
		gone := l.lessor == nil || l.lessor.Noted(c.GetID()) == 0
		return c.GetRemaining_TTL() > 0 && (gone || l.hooks.Revoking(c.GetID()))
	}
	for _, r := range requests {
		if all := r.GetLeaseCheckpoint(); slices.ContainsFunc(all.GetCheckpoints(), outrun) {
			markCheckpointOutrun.Hit()
			all.Checkpoints, trimmed = slices.DeleteFunc(all.Checkpoints, outrun), true
		}
	}
	return trimmed
}

// assertNoted looks at the leases of a checkpoint request of this term that was applied.
//
// Invariant: the lessor knows of each checkpoint in the state, so a renewal takes it back. And a
// checkpoint is less than its lease's TTL. Only the leader that made a checkpoint can demand this:
// logs of older builds have others.
func (l *Leader) assertNoted(request *pb.LeaseCheckpointRequest) {
	for _, c := range request.GetCheckpoints() {
		held, _ := l.env.Machine().Lease(c.GetID())
		noted := l.lessor.Noted(c.GetID())
		if held.Remaining > 0 && (noted <= 0 || noted > held.Remaining || held.Remaining >= held.TTL) {
			l.env.Panicf("lease %x of %d s has a checkpoint of %d s, and the leader has noted %d s",
				held.ID, held.TTL, held.Remaining, noted)
		}
	}
}

// Len is how many leases' deadlines are kept here.
func (l *Leader) Len() int {
	if l.lessor == nil {
		return 0
	}
	return l.lessor.Len()
}

// ForgetMember forgets what a member asked that is none any more.
func (l *Leader) ForgetMember(id port.MemberID) { delete(l.askers, id) }

// CachedResponses is how many messages with questions are kept here, with their answers.
func (l *Leader) CachedResponses() (n int) {
	for _, a := range l.askers {
		n += len(a.work)
	}
	return n
}

// Deadlines lists the deadlines that are kept here.
func (l *Leader) Deadlines() []lessor.End {
	if l.lessor == nil {
		return nil
	}
	return l.lessor.Ends()
}

// BatchApplied follows what the requests of an applied batch did to leases.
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

// Affects says whether what came of a batch is to be known for the sake of leases.
func Affects(requests []*pb.InternalRaftRequest) bool {
	for _, r := range requests {
		if r.GetLeaseGrant() != nil || r.GetLeaseRevoke() != nil {
			return true
		}
	}
	return false
}

// Receive takes another member's questions.
func (l *Leader) Receive(from port.MemberID, payload []byte) error {
	r, err := DecodeRequest(payload)
	if err != nil {
		return err
	}
	l.take(from, r)
	return nil
}

var (
	markLeaseAskedTwice = mark.New("a question about leases comes again after it was answered: the answer was lost")
	markLeaseAskedOld   = mark.Rare("a question about leases comes of a member's former life, or of one that it has given up")
	markLeaseAskedElse  = mark.New("a question about leases comes to a member that leads no more, or not in that term")
)

// take queues questions, unless they are of the past, for another leader, or here already.
func (l *Leader) take(from port.MemberID, r leaseRequest) {
	if l.env.Role() != core.Leader || r.Term != l.env.Term() || l.env.Stopping() {
		markLeaseAskedElse.Hit()
		return // sent again, to whoever leads then
	}
	a := l.askers[from]
	if a == nil || a.incarnation < r.incarnation {
		a = &leaseAsker{incarnation: r.incarnation, work: make(map[uint64]*leaseWork)}
		l.askers[from] = a
	}
	if r.incarnation < a.incarnation || r.Sequence < a.floor || r.Sequence >= r.floor+core.LeaseWindow {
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
		w = &leaseWork{from: from, incarnation: r.incarnation, sequence: r.Sequence, items: r.items, left: len(r.items)}
		w.times = make([]TTL, len(r.items))
		a.work[r.Sequence] = w
		l.queue = append(l.queue, w)
		l.holdAll(w)
	case w.left == 0:
		markLeaseAskedTwice.Hit()
		l.send(w) // the answer was lost
	}
}

var (
	markProofLate   = mark.New("a leader is deposed while it proves that it leads, to renew leases")
	markProofFailed = mark.Rare("a leader can't prove in time that it leads, to renew leases")
)

// ConfirmLeadership begins to answer what was asked: once a round of reads that begins now is confirmed, this member is known to have led after
// all these questions were asked. (A leader that may be deposed must not acknowledge a renewal: its successor knows nothing of it.)
func (l *Leader) ConfirmLeadership() {
	if l.lessor == nil || len(l.queue) == 0 || l.env.Stopping() {
		return
	}
	work, term := l.queue, l.env.Term()
	l.queue = nil
	l.hooks.Linearize(core.InternalRank, func(v *statemachine.View, err error) {
		if v != nil {
			v.Release()
		}
		if l.lessor == nil || l.env.Term() != term || !l.env.IsLeaderIn(term) {
			markProofLate.Hit()
			return // asked again of the next leader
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

// answerItem answers one question, if it can be at once. The member is proved to lead.
func (l *Leader) answerItem(s leaseSlot) {
	item, now := s.work.items[s.at], l.env.Now()
	if l.resting { // no time passes; the gate refuses renewals
		held, found := l.env.Machine().Lease(item.id)
		if item.op == opRenew {
			held, found = statemachine.Lease{}, false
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
		// A leader after this one would go on from the checkpoint: it has to be undone before the client is told that it has the full
		// TTL.
		l.clearing[item.id] = append(l.clearing[item.id], s)
		l.maybeClear(item.id)
	}
}

// maybeClear has a checkpoint of 0 proposed, which means the full TTL, unless one is on its way.
func (l *Leader) maybeClear(id int64) {
	if token := l.lessor.Clearing(id); token != 0 {
		l.toClear = append(l.toClear, clearance{id, token})
		l.env.RequestTurn()
	}
}

var (
	markClearOther  = mark.Rare("a checkpoint is taken back, and its leader has been deposed meanwhile")
	markClearFailed = mark.Rare("raft does not take the request that takes a checkpoint back")
)

// ResetCheckpoints proposes the checkpoints of 0 that came up since the last turn, many in one request: where all leases are renewed at once,
// they take no room from what clients propose.
func (l *Leader) ResetCheckpoints() {
	of := l.lessor
	for len(l.toClear) > 0 {
		n := min(len(l.toClear), l.env.Config().Limits.CheckpointsPerRequest)
		part := l.toClear[:n:n]
		l.toClear = l.toClear[n:]
		request := &pb.LeaseCheckpointRequest{Checkpoints: make([]*pb.LeaseCheckpoint, n)}
		for i, c := range part {
			request.Checkpoints[i] = &pb.LeaseCheckpoint{ID: c.id}
		}
		l.proposer.ProposeInTerm(&pb.InternalRaftRequest{LeaseCheckpoint: request}, func(_ core.Applied, err error) {
			if l.lessor != of {
				markClearOther.Hit()
				return // of another term
			}
			for _, c := range part {
				of.Cleared(l.env.Now(), c.id, c.token, err == nil)
				if err != nil {
					// Raft may take no proposals for a while, as when leadership is handed over.
					markClearFailed.Hit()
					l.again = append(l.again, c.id)
				} else {
					l.answerCleared(c.id)
				}
			}
		})
	}
	l.toClear = nil
}

// answerCleared goes on with the questions that waited for a checkpoint of 0.
func (l *Leader) answerCleared(id int64) {
	slots := l.clearing[id]
	delete(l.clearing, id)
	for _, s := range slots {
		l.answerItem(s)
	}
}

func (l *Leader) answerSlot(s leaseSlot, t TTL) {
	w := s.work
	w.times[s.at] = t
	if w.left--; w.left == 0 {
		w.items = nil // only the answer is remembered
		l.send(w)
	}
}

func (l *Leader) send(w *leaseWork) {
	if w.from == l.env.ID() {
		l.own.answer(w.sequence, w.times)
		return
	}
	reply := leaseReply{incarnation: w.incarnation, sequence: w.sequence, times: w.times}
	l.ports.Network.Send(w.from, port.Normal, reply.encode())
}

// forgetWork lets questions be asked again: this leader could not prove itself in time.
func (l *Leader) forgetWork(w *leaseWork) {
	if a := l.askers[w.from]; a != nil && a.work[w.sequence] == w {
		delete(a.work, w.sequence)
	}
	if w.from == l.env.ID() {
		l.own.askAgain(w.sequence)
	}
}

// Tick proposes what the time makes due: the end of leases, and checkpoints.
func (l *Leader) Tick(now port.Instant) {
	if l.lessor == nil || l.env.Stopping() || !l.env.IsLeaderIn(l.env.Term()) || l.hooks.ProposalsQueued() {
		return
	}
	again := l.again
	l.again = nil
	for _, id := range again {
		l.answerCleared(id)
	}
	for _, id := range l.lessor.Expired(now, l.env.Config().Limits.ExpiriesPerTick, l.hooks.Revoking) {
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
		l.proposer.ProposeInTerm(&pb.InternalRaftRequest{LeaseCheckpoint: request}, func(_ core.Applied, err error) {
			if err == nil && l.lessor == of {
				l.assertNoted(request)
			}
		})
	}
}
