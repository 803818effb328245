package node

import (
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// duties are a member's, in their order.
type duties []core.Duty

func (l duties) beginTerm(term uint64) {
	for _, d := range l {
		d.BeginTerm(term)
	}
}

func (l duties) tick(now port.Instant) {
	for _, d := range l {
		d.Tick(now)
	}
}

// appliers returns those that are such, in their order.
func (l duties) appliers() (some []core.Applier) {
	for _, d := range l {
		if a, is := d.(core.Applier); is {
			some = append(some, a)
		}
	}
	return some
}

func (l duties) end() {
	for _, d := range l {
		d.End()
	}
}

// listDuties lists the member's duties. A new duty is a file of its own, a field of Member, and a line here. The order matters where a line says so.
func (m *Member) listDuties() duties {
	store := m.storage.Tasks()
	return duties{
		m.leases,
		m.heartbeats,
		m.writer.CatchUpTask(),
		store.Offers,
		store.Transfers,
		m.points,
		store.Compactions, // after offers: a view that is in use holds on to what is to be removed
		store.Past,
		m.shipper,
		m.shadow,
		m.sourceReads,
		store.Retention, // after transfers, which may have given up followers that the log is kept for
		store.Collector, // before snapshots: else it would never come between two of them
		store.Snapshots,
		store.Values,
		m.mending,
		m.standstill,
		&m.stop,
		m.removed,
		m.departures,
		m.hints,
		m.handOvers,
		m.versions,
		m.writer.StallTask(),
		m.promotions,
		m.compactor,
		m.relief,
		m.shortage,
		m.joining,
		m.tokenKeys,
		store.Budget,
		store.FileNames,
		m.scrubs,
		m.mending.ScrubTask(),
		m.comparisons,
		m.leaderless,
		&m.lately,
	}
}
