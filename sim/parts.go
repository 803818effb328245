package sim

import (
	"cmp"
	"io"
	"slices"

	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/internal/liveness"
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
	// weight is how much a seed prefers a scenario to the others that it could play.
	weight uint64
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
	return Part{Name: name, Kind: kind, Later: true, do: func(r *run) {
		r.played = append(r.played, name) // first, as a panic must not drop it from the noted plan
		if !r.Play(name, do) {
			r.played = r.played[:len(r.played)-1]
		}
	}}
}

func drawn(weight uint64, name string, kind PartKind, do func(*scenario.Run)) Part {
	p := later(name, kind, do)
	p.weight = weight
	return p
}

var livenessMode = []Part{
	{Name: fault.StayDown, Kind: Strikes, Later: true,
		do: func(r *run) { liveness.Check(r.Clients) }},
}

// steadyChecks observe the repaired cluster, without faults.
var steadyChecks = []Part{
	later("calm", Looks, scenario.Calm),
	later("expiries", Looks, scenario.AwaitExpiries),
	later("ships", Asks, scenario.Ships),
	later("remains", Looks, scenario.Remains),
}

// scenarios leave a healthy cluster behind. A seed plays one. Those that need a rare setup weigh
// the most.
var scenarios = []Part{
	drawn(100, "travels", Strikes, scenario.Travels),
	drawn(1, "without some", Strikes, scenario.WithoutSome),
	drawn(4, "dies within a change", Strikes, scenario.DiesWithinChange),
	drawn(3, "replaced", Strikes, scenario.Replaced),
	drawn(3, "removed under load", Strikes, scenario.RemovedUnderLoad),
	drawn(3, "reverted disk", Strikes, scenario.RevertedDisk),
	drawn(3, "unsafe changes", Strikes, scenario.UnsafeChanges),
	drawn(2, "learners", Strikes, scenario.Learners),
	drawn(4, "emptied bucket", Strikes, scenario.EmptiesBucket),
	drawn(10, "scrubs", Strikes, scenario.Scrub),
	drawn(2, "unproved", Strikes, scenario.Unproved),
	drawn(2, "late renewal", Strikes, scenario.LateRenewal),
	drawn(5, "failover", Strikes, scenario.Failover),
	drawn(3, "hung leader", Strikes, scenario.HungLeader),
	drawn(300, "flood", Asks, scenario.Flood),
	drawn(100, "lag", Asks, scenario.Lag),
	drawn(5, "clean stop", Strikes, scenario.StopsCleanly),
}

// dataChecks examine what the disks and the bucket hold.
var dataChecks = []Part{
	later("power loss", Strikes, scenario.LosesPower),
	later("past", Looks, scenario.PastLeads),
	later("shipped", Looks, scenario.ShippedLeads),
	later("salvage", Strikes, scenario.Salvage),
	later("anew", Strikes, scenario.BeginsAnew),
	later("rest", Asks, scenario.Rest),
}

// disasters exceed what a cluster survives, and each states its own outcome. A seed ends with one.
var disasters = []Part{
	drawn(8, "lost value", Strikes, scenario.LosesValue),
	drawn(3, "stretches", Strikes, scenario.LosesStretches),
	drawn(3, "second history", Strikes, scenario.SecondHistory),
	drawn(4, "first member", Strikes, scenario.FirstMember),
	drawn(3, "last ones", Strikes, scenario.TwistsOrLoses),
	drawn(2, "wiped majority", Strikes, scenario.WipedMajority),
	drawn(6, "sequel", Strikes, scenario.Sequel),
}

// migrations run on clusters of their own.
var migrations = []Part{later("move", Strikes, shadow.Move)}

// Parts are all that there are. The calm clients belong to another, which looks whether the plan
// has them.
var Parts = slices.Concat(beginnings, actors(), livenessMode,
	[]Part{later(actor.CalmClients, Asks, nil)},
	steadyChecks, scenarios, dataChecks, disasters, migrations)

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
		if r.Failure == nil && r.Clients.Plan.Has(p.Name) {
			r.Clients.Part = p.Name
			p.do(r)
			r.Clients.Part = ""
		}
	}
}

// passOne plays one of the scenarios whose precondition holds. A plan plays all that it names.
func (r *run) passOne(parts []Part) {
	if r.Clients.Plan != nil {
		r.pass(parts)
		return
	}
	rank := func(p Part) uint64 { return r.World.Stream("rank of "+p.Name).Uint64() / p.weight }
	parts = slices.Clone(parts)
	slices.SortFunc(parts, func(a, b Part) int { return cmp.Compare(rank(a), rank(b)) })
	for before := len(r.played); len(parts) > 0 && len(r.played) == before; parts = parts[1:] {
		r.pass(parts[:1])
	}
}

// leftOut reports whether a part is a scenario that the run has not played.
func (r *run) leftOut(name string) bool {
	return !slices.Contains(r.played, name) &&
		slices.ContainsFunc(Parts, func(p Part) bool { return p.Name == name && p.weight > 0 })
}
