package core

import "github.com/detcd/detcd/node/port"

// A duty is what a member does beyond answering those who ask: keep leases, take snapshots, remove what compactions left, and so on. The
// member goes through all its duties, in the order of its list (see listDuties). A duty has a file and a type of its own. The type holds the core and
// the few other parts that it needs.
//
// A newborn's duties get ticks only: there is no state yet.
type Duty interface {
	// BeginTerm tells of a new term, or of another leader in the same term. What was done for the former one is over. core.leads says
	// whether this member leads now.
	BeginTerm(term uint64)
	// Tick tells that Config.TickInterval has passed.
	Tick(now port.Instant)
	// End tells that the member stops, or can't go on: whoever waits is answered, and what is held is given back. Ticks may follow.
	End()
}

// An applier is a duty with work in each turn. There are few: a turn goes through these alone.
type Applier interface {
	Duty
	// Applied is called near the end of each turn: the published state holds all entries up to
	// index. The index may be that of the turn before.
	Applied(index uint64)
}

// Idle does nothing. A duty that embeds it writes only the methods that it needs.
type Idle struct{}

var _ Duty = Idle{}

func (Idle) BeginTerm(uint64)  {}
func (Idle) Tick(port.Instant) {}
func (Idle) End()              {}
