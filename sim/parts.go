package sim

import (
	"io"
	"slices"

	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/shadow"
)

// Part is something that a run has beside its members, the clients of its mix and its faults. A plan
// names those that it has. Most draw for themselves whether they come.
type Part struct {
	Name string
	Kind PartKind
	// Later: it comes when trouble is over, or belongs to what does.
	Later bool
	do    func(*run)
}

// PartKind is what a part adds to the size of a plan.
type PartKind int

// The kinds of parts.
const (
	Asks    PartKind = iota // it makes requests, of which the plan does not tell how many
	Strikes                 // it is one fault
	Looks                   // it lets time pass, or looks at what there is
)

// beginnings are what befalls a cluster as it begins.
var beginnings = []Part{
	{Name: "two builds", Kind: Strikes, do: func(r *run) { fault.PickMixed(r.Faults, r.mixed) }},
	{Name: "late starts", Kind: Strikes, do: func(r *run) { fault.PickLate(r.Faults) }},
	{Name: "infancy", Kind: Strikes, do: func(r *run) { fault.PickInfancy(r.Faults) }},
}

func actors() (all []Part) {
	for _, k := range actor.Kinds {
		p := Part{Name: k.Name, do: func(r *run) { k.Add(r.Actors) }}
		if k.Silent {
			p.Kind = Looks
		}
		all = append(all, p)
	}
	return all
}

func later(name string, kind PartKind, do func(*scenario.Run)) Part {
	return Part{Name: name, Kind: kind, Later: true, do: func(r *run) { do(r.Run) }}
}

// afterTrouble is what comes when the cluster has recovered.
var afterTrouble = []Part{
	later("travels", Strikes, scenario.Travels),
	later("without some", Strikes, scenario.WithoutSome),
	later("dies within a change", Strikes, scenario.DiesWithinChange),
	later("replaced", Strikes, scenario.Replaced),
	later("calm", Looks, scenario.Calm),
	later("ships", Asks, scenario.Ships),
	later("emptied bucket", Strikes, scenario.EmptiesBucket),
	later("remains", Looks, scenario.Remains),
	later("scrubs", Strikes, scenario.Scrub),
	later("lost value", Strikes, scenario.LosesValue),
	later("stretches", Strikes, scenario.LosesStretches),
	later("unproved", Strikes, scenario.Unproved),
	later("late renewal", Strikes, scenario.LateRenewal),
	later("failover", Strikes, scenario.Failover),
	later("hung leader", Strikes, scenario.HungLeader),
	later("flood", Asks, scenario.Flood),
	later("lag", Asks, scenario.Lag),
}

// atTheEnd is what comes last. Each of them leaves less of the cluster.
var atTheEnd = []Part{
	later("clean stop", Strikes, scenario.StopsCleanly),
	later("power loss", Strikes, scenario.LosesPower),
	later("past", Looks, scenario.PastLeads),
	later("shipped", Looks, scenario.ShippedLeads),
	later("salvage", Strikes, scenario.Salvage),
	later("anew", Strikes, scenario.BeginsAnew),
	later("rest", Asks, scenario.Rest),
	later("second history", Strikes, scenario.SecondHistory),
	later("first member", Strikes, scenario.FirstMember),
	later("last ones", Strikes, scenario.TwistsOrLoses),
	later("sequel", Strikes, scenario.Sequel),
	later("move", Strikes, shadow.Move),
}

// Parts are all that there are. Two of them belong to others, which look whether the plan has them.
var Parts = slices.Concat(beginnings, actors(),
	[]Part{later(fault.StayDown, Strikes, nil), later(actor.CalmClients, Asks, nil)},
	afterTrouble, atTheEnd)

// names are the words that plans may use.
func names() (known plan.Names) {
	for _, p := range Parts {
		known.Parts = append(known.Parts, p.Name)
	}
	for _, f := range fault.Rates() {
		known.Faults = append(known.Faults, f.Name)
	}
	return known
}

// ReadPlan reads a plan's text.
func ReadPlan(from io.Reader) (*plan.Plan, error) { return plan.Read(from, names()) }

// pass does parts of the run one after the other, as far as it has them.
func (r *run) pass(parts []Part) {
	for _, p := range parts {
		if r.Clients.Plan.Has(p.Name) {
			r.Clients.Part = p.Name
			p.do(r)
			r.Clients.Part = ""
		}
	}
}
