package core

import "github.com/detcd/detcd/node/port"

// A duty is what a member does beyond answering those who ask: keep leases, take snapshots, remove what compactions left, and so on. The
// member goes through all its duties, in the order of its list (see listDuties). A duty has a file and a type of its own. The type holds the core and
// the few other parts that it needs.
//
// A newborn's duties get ticks only: there is no state yet.
type Task interface {
	// BeginTerm tells of a new term, or of another leader in the same term. What was done for the former one is over. core.leads says
	// whether this member leads now.
	BeginTerm(term uint64)
	// Tick tells that Config.TickInterval has passed.
	Tick(now port.Instant)
	// Stop tells that the member stops, or can't go on: whoever waits is answered, and what is held is given back. Ticks may follow.
	Stop()
}

// An applier is a duty with work in each turn. There are few: a turn goes through these alone.
type Applier interface {
	Task
	// AfterApply is called near the end of each turn: the published state holds all entries up to
	// index. The index may be that of the turn before.
	AfterApply(index uint64)
}

// NopTask does nothing. A duty that embeds it writes only the methods that it needs.
type NopTask struct{}

var _ Task = NopTask{}

func (NopTask) BeginTerm(uint64)  {}

func (NopTask) Tick(port.Instant) {}

func (NopTask) Stop()             {}
