package node

import (
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// tasks are a member's, in their order.
type tasks []core.Task

func (l tasks) beginTerm(term uint64) {
	for _, d := range l {
		d.BeginTerm(term)
	}
}

func (l tasks) tick(now port.Instant) {
	for _, d := range l {
		d.Tick(now)
	}
}

// appliers returns those that are such, in their order.
func (l tasks) appliers() (some []core.Applier) {
	for _, d := range l {
		if a, is := d.(core.Applier); is {
			some = append(some, a)
		}
	}
	return some
}

func (l tasks) stop() {
	for _, d := range l {
		d.Stop()
	}
}

// listTasks lists the member's duties. A new duty is a file of its own, a field of Member, and a line here. The order matters where a line says so.
func (m *Member) listTasks() tasks {
	store := m.storage.Tasks()
	return tasks{
		m.leaseLeader,
		m.heartbeats,
		m.log.CatchUpTask(),
		store.Offers,
		store.Transfers,
		m.compactionHashes,
		store.Compactions, // after offers: a view that is in use holds on to what is to be removed
		store.Past,
		m.shipper,
		m.shadow,
		m.sourceReads,
		store.Retention, // after transfers, which may have given up followers that the log is kept for
		store.Collector, // before snapshots: else it would never come between two of them
		store.Snapshots,
		store.Values,
		m.valueRepair,
		m.pause,
		&m.shutdown,
		m.removal,
		m.departures,
		m.hints,
		m.leaderTransfers,
		m.formats,
		m.log.StallTask(),
		m.promotions,
		m.autoCompactor,
		m.alarmClearer,
		m.spaceMonitor,
		m.startup,
		m.tokenKeys,
		store.Budget,
		store.FileNames,
		m.scrubber,
		m.valueRepair.ScrubTask(),
		m.hashCheck,
		m.leaderWait,
		&m.revisions,
	}
}
