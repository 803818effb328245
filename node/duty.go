package node

import "github.com/detcd/detcd/node/port"

// A duty is what a member does beyond answering those who ask: keep leases, take snapshots, remove what compactions left, and so on. The
// member goes through all its duties, in the order of its list (see listDuties). A duty has a file and a type of its own. The type holds the core and
// the few other parts that it needs.
//
// A newborn's duties get ticks only: there is no state yet.
type duty interface {
	// beginTerm tells of a new term, or of another leader in the same term. What was done for the former one is over. core.leads says
	// whether this member leads now.
	beginTerm(term uint64)
	// tick tells that Config.TickInterval has passed.
	tick(now port.Instant)
	// end tells that the member stops, or can't go on: whoever waits is answered, and what is held is given back. Ticks may follow.
	end()
}

// An applier is a duty with work in each turn. There are few: a turn goes through these alone.
type applier interface {
	duty
	// applied is called near the end of each turn: the published state holds all entries up to
	// index. The index may be that of the turn before.
	applied(index uint64)
}

// idle does nothing. A duty that embeds it writes only the methods that it needs.
type idle struct{}

var _ duty = idle{}

func (idle) beginTerm(uint64)      {}
func (idle) tick(port.Instant) {}
func (idle) end()              {}
