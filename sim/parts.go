package sim

import "slices"

// part is something that a run has beside its members, the clients of its mix and its faults. A
// plan names those that it has. Most draw for themselves whether they come.
type part struct {
	name string
	do   func(*Run)
	kind partKind
	// count is how many there are, of those clients that swarm.go switches off.
	count func(*Setup) *int
}

// partKind is what a part adds to the size of a plan.
type partKind int

const (
	asks    partKind = iota // it makes requests, of which the plan does not tell how many
	strikes                 // it is one fault
	looks                   // it lets time pass, or looks at what there is
)

// beginnings are what befalls a cluster as it begins.
func beginnings() []part {
	return []part{
		{name: "two builds", kind: strikes, do: func(r *Run) { r.pickMixed(r.forced) }},
		{name: "late starts", kind: strikes, do: (*Run).pickLate},
		{name: "infancy", kind: strikes, do: (*Run).pickInfancy},
	}
}

// allClients are the clients beside those that make the requests of the mix.
func allClients() []part {
	watchers := func(c *Setup) *int { return &c.Watchers }
	holders := func(c *Setup) *int { return &c.Holders }
	lockers := func(c *Setup) *int { return &c.Lockers }
	candidates := func(c *Setup) *int { return &c.Candidates }
	return []part{
		{name: "watchers", do: (*Run).addWatchers, count: watchers},
		{name: "holders", do: (*Run).addHolders, count: holders},
		{name: "crowd", do: (*Run).addCrowds},
		{name: "lockers", do: (*Run).addLockers, count: lockers},
		{name: "candidates", do: (*Run).addCandidates, count: candidates},
		{name: "guessers", do: (*Run).addGuessers},
		{name: "operator", do: (*Run).addOperator},
		{name: "echoes", do: (*Run).addEchoes},
		{name: "reapers", do: (*Run).addReapers},
		{name: executionerPart, do: (*Run).addExecutioner},
		{name: "strangers", do: (*Run).addStrangers},
		{name: "sharers", do: (*Run).addSharers},
		{name: "downgrader", do: (*Run).addDowngrader},
		{name: "administrator", do: (*Run).addAdministrator},
		{name: "snoop", do: (*Run).addSnoop},
		{name: "coowners", do: (*Run).addCoowners},
		{name: "tidier", do: (*Run).addTidier},
		{name: "archivist", do: (*Run).addArchivist},
		{name: "rivals", do: (*Run).addRivals},
		{name: "twins", do: (*Run).addTwins},
		{name: "rowdies", do: (*Run).addRowdies},
		{name: "slow readers", kind: looks, do: (*Run).addSlowReaders},
		{name: turnoverPart, do: (*Run).beginTurnover},
	}
}

// executionerPart takes places in queues away, and notes that. turnoverPart changes the members.
const executionerPart, turnoverPart = "executioner", "turnover"

// afterTrouble is what comes when the cluster has recovered.
func afterTrouble() []part {
	return []part{
		{name: "travels", kind: strikes, do: (*Run).travels},
		{name: "without some", kind: strikes, do: (*Run).withoutSome},
		{name: "dies within a change", kind: strikes, do: (*Run).diesWithinChange},
		{name: "calm", kind: looks, do: (*Run).calms},
		{name: "remains", kind: looks, do: (*Run).remains},
		{name: "scrubs", kind: strikes, do: (*Run).scrubs},
		{name: "lost value", kind: strikes, do: (*Run).losesValue},
		{name: "stretches", kind: strikes, do: (*Run).losesStretches},
		{name: "failover", kind: strikes, do: (*Run).failovers},
		{name: "flood", do: (*Run).floods},
		{name: "lag", do: (*Run).lags},
	}
}

// atTheEnd is what comes last. Each of them leaves less of the cluster.
func atTheEnd() []part {
	return []part{
		{name: "power loss", kind: strikes, do: (*Run).losesPower},
		{name: "past", kind: looks, do: (*Run).pastLeads},
		{name: "salvage", kind: strikes, do: (*Run).salvages},
		{name: "anew", kind: strikes, do: (*Run).beginsAnew},
		{name: "rest", do: (*Run).rests},
		{name: "last ones", kind: strikes, do: (*Run).twistsOrLoses},
		{name: "another life", do: (*Run).lives},
	}
}

// stayDown has some members stay down for a while when trouble is over.
const stayDown = "stay down"

// calmClients are those that a calm time has beside the others.
const calmClients = "clients in calm"

func allParts() (all []part) {
	return slices.Concat(beginnings(), allClients(), laterParts())
}

// laterParts come when trouble is over, or belong to what does.
func laterParts() []part {
	own := []part{{name: stayDown, kind: strikes}, {name: calmClients}}
	return slices.Concat(own, afterTrouble(), atTheEnd())
}

// has says whether the run has a part. Only a plan leaves some out.
func (r *Run) has(name string) bool {
	if r.follows == nil {
		return true
	}
	return slices.Contains(r.follows.With, name)
}

// pass does parts of the run one after the other, as far as it has them.
func (r *Run) pass(parts []part) {
	for _, p := range parts {
		if r.has(p.name) {
			r.adding = p.name
			p.do(r)
			r.adding = ""
		}
	}
}
