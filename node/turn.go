package node

import (
	"github.com/detcd/detcd/node/core"
)

// endOfTurn lists the steps that end a turn, each with the reason for its position. An
// uninitialized member runs Bootstrap.EndTurn instead.
var endOfTurn = []func(*Member){
	// Before the proposals: the lease checkpoints go into this turn's batches.
	func(m *Member) { m.leaseLeader.ResetCheckpoints() },
	// Before the proposals: an unblocked membership change is proposed in this turn.
	func(m *Member) {
		m.appender.AppendNextConfChange()
		m.changes.Flush()
	},
	// Before Raft: one Ready then takes all requests of the turn. Otherwise they would wait for a
	// next turn that is not scheduled.
	func(m *Member) { m.proposals.Flush() },
	// Before ConfirmLeadership: a leader's own lease requests share one confirmation with the
	// forwarded ones.
	func(m *Member) { m.leaseClient.Flush() },
	// Before the reads: the confirmation is a read, and joins this turn's ReadIndex request.
	func(m *Member) { m.leaseLeader.ConfirmLeadership() },
	// Before Raft, which sends the ReadIndex request. After all steps that read, so they share it.
	func(m *Member) { m.reads.Flush() },
	// Earlier steps give Raft work, and later steps act on its results. This one sends Raft's
	// messages and applies committed entries.
	(*Member).handleReady,
	// After Raft: the cluster version is proposed once an entry of the leader's term is applied.
	(*Member).decideVersion,
	// After Raft: applied entries determine the membership. Once a turn: a member that is briefly
	// omitted would count as removed.
	(*Member).maybeSetPeers,
	// After Raft: all entries of the turn share one write. Before the remaining steps: they run
	// while the disk writes.
	func(m *Member) { m.log.Flush() },
	// After Raft: the view has all applied entries. Responses follow this step, so a client finds
	// its write in the view.
	func(m *Member) { m.views.Publish() },
	// After publishing: read sets are computed from the newest state.
	func(m *Member) { m.proposals.StartValueReads() },
	// After publishing: a read gets the published view, which must have reached its read index.
	func(m *Member) { m.reads.Serve() },
	// After all steps that respond: they may have unblocked queued requests, and no message may
	// arrive to start another turn.
	func(m *Member) {
		if !m.env.TurnRequested() &&
			(m.reads.CanFlush() || m.proposals.CanFlush() || m.appender.ConfChangeDue()) {
			m.env.RequestTurn()
		}
	},
	// After publishing: tasks use the published state. Last: client requests have priority.
	func(m *Member) {
		index, _ := m.machine.Applied()
		for _, applier := range m.appliers {
			applier.AfterApply(index)
		}
	},
}

// atTick lists the steps of a tick. Their order does not matter.
var atTick = []func(*Member){
	(*Member).tickRaft,
	func(m *Member) { m.outbox.Tick() },
	func(m *Member) { m.proposals.Tick() },
	func(m *Member) { m.changes.Tick() },
	func(m *Member) { m.proposals.TickValueReads() },
	func(m *Member) { m.reads.Tick() },
	func(m *Member) { m.leaseClient.Tick() },
	func(m *Member) { m.backlog.Update(m.proposals, m.reads) },
	func(m *Member) { m.tasks.tick(m.env.Now()) },
	func(m *Member) { m.log.Settle() },
	func(m *Member) {
		for follower := range m.health.WantingSnapshot {
			m.storage.Transfers().Offer(follower)
		}
	},
}

// EndTurn does the work that this turn's calls have queued. It sends messages, writes the WAL,
// applies committed entries and responds. The driver calls it once after each batch of calls.
func (m *Member) EndTurn() { m.env.EndTurn(m.turnSteps) }

func (m *Member) runTurnSteps() {
	if m.bootstrap != nil {
		m.bootstrap.EndTurn()
		return
	}
	for _, step := range endOfTurn {
		step(m)
		if m.env.Err() != nil {
			return
		}
	}
}

// tick runs once per Config.TickInterval.
func (m *Member) tick() {
	if m.env.Err() != nil || m.log.Closed() {
		return
	}
	m.env.Clock().After(m.env.Config().TickInterval, m.nextTick)
	m.env.Tick()
	for _, step := range atTick {
		step(m)
	}
}

// tickRaft ticks Raft, or the bootstrap of an uninitialized member.
func (m *Member) tickRaft() {
	if m.bootstrap != nil {
		m.bootstrap.Tick()
		return
	}
	if !m.pause.Active() && m.electionTimer.Runs() && !m.census.StopsTimer() {
		m.raft.Tick()
		if !m.census.DefersCampaign() {
			m.failover.Tick()
		}
	}
	m.campaignAlone()
}

// campaignAlone starts a sole voter's election without waiting for the timeout.
func (m *Member) campaignAlone() {
	if m.env.Leader() != 0 || m.env.Role() != core.Follower || !m.env.SoleVoter() ||
		m.env.Stopping() {
		return
	}
	m.raft.StartElection(m.env.Logger())
}
