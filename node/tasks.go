package node

import (
	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/health"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/quota"
	"github.com/detcd/detcd/node/shadow"
)

// tasks are a member's background tasks, in the order in which they run.
type tasks []core.Task

func (t tasks) beginTerm(term uint64) {
	for _, task := range t {
		task.BeginTerm(term)
	}
}

func (t tasks) tick(now port.Instant) {
	for _, task := range t {
		task.Tick(now)
	}
}

// appliers returns the tasks that have work in each turn.
func (t tasks) appliers() (result []core.Applier) {
	for _, task := range t {
		if a, ok := task.(core.Applier); ok {
			result = append(result, a)
		}
	}
	return result
}

func (t tasks) stop() {
	for _, task := range t {
		task.Stop()
	}
}

// spaceTask is all that passes between the quota and health layers, once per turn.
type spaceTask struct {
	core.NopTask
	space  *quota.SpaceMonitor
	health *health.Monitor
}

// AfterApply implements core.Applier. A leader's own level is part of the quorum's.
func (t spaceTask) AfterApply(uint64) {
	t.space.Measure()
	t.health.SetSpace(t.space.Level())
	t.space.Decide(t.health.Quorum())
	t.health.SetFull(t.space.Full(), t.space.WantsSnapshot())
}

// listTasks orders the background tasks. The order matters only for those with a comment.
func (m *Member) listTasks() tasks {
	store := m.storage.Tasks()
	return tasks{
		m.leaseLeader,
		m.heartbeats,
		m.log.CatchUpTask(),
		store.Offers,
		store.Transfers,
		m.compactionHashes,
		store.Compactions, // after offers: a pinned view keeps compacted data in memory
		store.History,
		m.uploader,
		m.shadow,
		m.sourceReads,
		store.Retention, // after transfers, which may drop followers that the WAL is kept for
		store.Collector, // before snapshots, or consecutive ones would starve it
		store.Snapshots,
		store.Values,
		m.valueRepair,
		m.pause,
		&m.shutdown,
		m.removal,
		m.departures,
		m.hints,
		m.census,
		m.leaderTransfers,
		m.formats,
		m.log.StallTask(),
		m.admission,
		m.promotions,
		m.autoCompactor,
		m.alarmClearer,
		spaceTask{space: m.spaceMonitor, health: m.health},
		m.health,   // after the stall task, whose result it reads
		m.handover, // after health
		m.electionTimer,
		m.startup,
		m.signingKey,
		store.Budget,
		m.scrubber,
		m.valueRepair.ScrubTask(),
		m.hashCheck,
		m.leaderWait,
		m.noQuorum,
		&m.revisions,
		&m.renewalAge,
	}
}

// Appliers are found by their method. With this list, a misspelt one does not compile.
var _ = [...]core.Applier{
	(*lease.Leader)(nil),
	(*health.Monitor)(nil),
	(*integrity.CompactionHashes)(nil),
	(*membership.Removal)(nil),
	(*membership.Startup)(nil),
	(*membership.SigningKey)(nil),
	(*shadow.SourceReads)(nil),
	(*backup.Uploader)(nil),
	spaceTask{},
}
