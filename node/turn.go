package node

// endOfTurn are the steps at the end of a turn, each with the reason for its place. A newborn has an
// end of its own (Bootstrap.EndTurn).
var endOfTurn = []func(*Member){
	// Before the proposals: its checkpoints go into this turn's batches.
	func(m *Member) { m.leaseLeader.ResetCheckpoints() },
	// Before the proposals: a change of the members that may go on is proposed in this turn.
	func(m *Member) { m.appender.AppendNextConfChange(); m.changes.Flush() },
	// Before raft: one Ready then takes all requests of the turn. After it they would wait for the
	// next turn, which nobody has asked for.
	func(m *Member) { m.proposals.Flush() },
	// Before ConfirmLeadership: a leader's own requests are confirmed in the others' round.
	func(m *Member) { m.leaseClient.Flush() },
	// Before the reads: the proof is a read, and joins this turn's round.
	func(m *Member) { m.leaseLeader.ConfirmLeadership() },
	// Before raft, which sends the question on. After all that reads in this turn: one round serves
	// it.
	func(m *Member) { m.reads.Flush() },
	// In the middle: what stands before gives raft work, what stands after carries out what raft has
	// decided. Raft's messages leave and committed entries are applied here.
	(*Member).handleReady,
	// After raft: the cluster version is asked for once an entry of the leader's term is applied.
	(*Member).decideVersion,
	// After raft: applied entries say who the members are. Once a turn: a member that is left out for
	// a moment is taken for removed.
	(*Member).maybeSetPeers,
	// After raft: all entries of the turn share one write. Before the rest: the disk works while this
	// member goes on.
	func(m *Member) { m.log.Flush() },
	// After raft: the view holds all that was applied. Answers are given only when this is done, so
	// whoever has one finds its effect in the view.
	func(m *Member) { m.views.Publish() },
	// After publish: findings are made of the newest state.
	func(m *Member) { m.proposals.StartValueReads() },
	// After publish: a read gets the published view, which must have reached the read's index.
	func(m *Member) { m.reads.Serve() },
	// After all that answers requests: they have made room for others, and no message may come that
	// begins another turn.
	func(m *Member) {
		if !m.env.TurnRequested() &&
			(m.reads.CanFlush() || m.proposals.CanFlush() || m.appender.ConfChangeDue()) {
			m.env.RequestTurn()
		}
	},
	// After publish: duties work with the published state. Last: clients' work goes first.
	func(m *Member) {
		index, _ := m.machine.Applied()
		for _, d := range m.appliers {
			d.AfterApply(index)
		}
	},
}

// atTick are the steps of a tick. They may stand in any order.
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
}

// EndTurn does the work that the calls of this turn have made necessary: messages leave, the log is written, committed entries are
// applied, answers are given. The driver calls it once after each batch of calls.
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

// tick is raft's unit of time passing.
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

// tickRaft has raft count the time, or a newborn, for which there is no raft to do that yet.
func (m *Member) tickRaft() {
	if m.bootstrap != nil {
		m.bootstrap.Tick()
		return
	}
	if !m.pause.Active() {
		m.raft.Tick()
		m.handover.ExtendTransfer()
		m.failover.Tick()
	}
	m.campaignAlone()
}

// campaignAlone has a sole voter lead at once: there is nobody to wait for.
func (m *Member) campaignAlone() {
	if m.env.Leader() != 0 || m.env.Role() != Follower || !m.env.SoleVoter() || m.env.Stopping() {
		return
	}
	m.raft.StartElection(m.env.Logger())
}
