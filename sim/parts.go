package sim

import (
	"cmp"
	"io"
	"slices"

	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/internal/liveness"
	"github.com/detcd/detcd/sim/internal/rehearsal"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/shadow"
)

// Part is an optional element of a run: a kind of actor, a scenario or a check. Members, the
// Setup.Clients clients and random faults are not parts. Most parts draw whether they take place.
// Stored plans refer to parts by Name, so the names must not change.
type Part struct {
	Name string
	Kind PartKind
	// Later is set for parts that belong after the fault phase.
	Later bool
	do    func(*run)
	// weight is a seed's preference for this scenario over the other eligible ones.
	weight uint64
}

// PartKind classifies a part for measuring the size of a plan.
type PartKind int

// The kinds of parts.
const (
	Asks    PartKind = iota // sends requests that the plan does not list
	Strikes                 // injects one fault
	Looks                   // only waits or observes
)

// bootstrapFaults affect a cluster as it bootstraps.
var bootstrapFaults = []Part{
	{Name: "two builds", Kind: Strikes, do: func(r *run) { fault.PickMixed(r.Faults, r.mixed) }},
	{Name: "late starts", Kind: Strikes, do: func(r *run) { fault.PickLate(r.Faults) }},
	{Name: "infancy", Kind: Strikes, do: func(r *run) { fault.PickInfancy(r.Faults) }},
}

func actorParts() (all []Part) {
	for _, k := range actor.Kinds {
		p := Part{Name: k.Name, do: func(r *run) { k.Add(r.Actors) }}
		if k.Silent {
			p.Kind = Looks
		}
		all = append(all, p)
	}
	return all
}

func recoveryPart(name string, kind PartKind, do func(*scenario.Run)) Part {
	return Part{Name: name, Kind: kind, Later: true, do: func(r *run) {
		r.played = append(r.played, name) // first, as a panic must not drop it from the noted plan
		if !r.Play(name, do) {
			r.played = r.played[:len(r.played)-1]
		}
	}}
}

func weightedPart(weight uint64, name string, kind PartKind, do func(*scenario.Run)) Part {
	p := recoveryPart(name, kind, do)
	p.weight = weight
	return p
}

var livenessPhase = []Part{
	{Name: fault.StayDown, Kind: Strikes, Later: true,
		do: func(r *run) { liveness.Check(r.Clients) }},
}

// steadyChecks observe the repaired cluster, without faults.
var steadyChecks = []Part{
	recoveryPart("calm", Looks, scenario.Calm),
	recoveryPart("expiries", Looks, scenario.AwaitExpiries),
	recoveryPart("ships", Asks, scenario.Ships),
	recoveryPart("invalid requests", Asks, (*scenario.Run).InvalidRequests),
}

// catchUpEnding and clientsEnding end the focused runs of those kinds.
var (
	catchUpEnding = []Part{weightedPart(1, "damaged stream", Looks, (*scenario.Run).DamagesStream),
		weightedPart(1, "queued renewals", Strikes, (*scenario.Run).QueuedRenewals)}
	clientsEnding = []Part{weightedPart(1, "revoked watch", Asks, (*scenario.Run).RevokedWatch)}
)

// restChecks end every kind of run. No member restarts before them, as that would reset whatever a
// fault has left stuck.
var restChecks = []Part{
	recoveryPart("background work", Asks, scenario.BackgroundWork),
	recoveryPart("latency", Asks, scenario.Latency),
	recoveryPart("remains", Looks, scenario.Remains),
	recoveryPart("idle state", Looks, scenario.IdleState),
}

// bucketChecks restore what the cluster has uploaded.
var bucketChecks = []Part{recoveryPart("shipped", Looks, scenario.ShippedLeads)}

// bucketDamage ends a backup run, as the bucket then no longer has all that was uploaded.
var bucketDamage = []Part{weightedPart(1, "damaged bucket", Strikes, scenario.DamagesBucket)}

// rehearsals end the focused runs of some kinds. They work on a copy of a member's files.
var rehearsals = []Part{{Name: string(verdict.Rehearsal), Kind: Looks, Later: true,
	do: func(r *run) { rehearsal.Play(r.Checks) }}}

// lastParts end the focused runs of each kind.
var lastParts = map[string][]Part{
	setup.KindBackup:     bucketDamage,
	setup.KindCatchUp:    catchUpEnding,
	setup.KindClients:    clientsEnding,
	setup.KindDisk:       rehearsals,
	setup.KindMembership: rehearsals,
}

// scenarios leave a healthy cluster behind. A seed plays one. Those that need a rare setup weigh
// the most.
var scenarios = []Part{
	weightedPart(100, "travels", Strikes, scenario.Travels),
	weightedPart(1, "without some", Strikes, scenario.WithoutSome),
	weightedPart(4, "dies within a change", Strikes, scenario.DiesWithinChange),
	weightedPart(3, "replaced", Strikes, scenario.Replaced),
	weightedPart(3, "removed under load", Strikes, scenario.RemovedUnderLoad),
	weightedPart(3, "reverted disk", Strikes, scenario.RevertedDisk),
	weightedPart(3, "unsafe changes", Strikes, scenario.UnsafeChanges),
	weightedPart(2, "learners", Strikes, scenario.Learners),
	weightedPart(4, "emptied bucket", Strikes, scenario.EmptiesBucket),
	weightedPart(10, "scrubs", Strikes, scenario.Scrub),
	weightedPart(2, "unproved", Strikes, scenario.Unproved),
	weightedPart(2, "late renewal", Strikes, scenario.LateRenewal),
	weightedPart(5, "failover", Strikes, scenario.Failover),
	weightedPart(3, "hung leader", Strikes, scenario.HungLeader),
	weightedPart(3, "hung catch-up", Strikes, scenario.HungCatchUp),
	weightedPart(300, "flood", Asks, scenario.Flood),
	weightedPart(100, "lag", Asks, scenario.Lag),
	weightedPart(5, "clean stop", Strikes, scenario.StopsCleanly),
}

// dataChecks examine the contents of the disks and the bucket.
var dataChecks = []Part{
	recoveryPart("power loss", Strikes, scenario.LosesPower),
	recoveryPart("past", Looks, scenario.PastLeads),
	bucketChecks[0],
	recoveryPart("salvage", Strikes, scenario.Salvage),
	recoveryPart("anew", Strikes, scenario.BeginsAnew),
	recoveryPart("rest", Asks, scenario.Rest),
}

// disasters exceed a cluster's fault tolerance. Each has its own outcome. A seed ends with one.
var disasters = []Part{
	weightedPart(40, "lost value", Strikes, scenario.LosesValue),
	weightedPart(3, "stretches", Strikes, scenario.LosesStretches),
	weightedPart(3, "second history", Strikes, scenario.SecondHistory),
	weightedPart(4, "first member", Strikes, scenario.FirstMember),
	weightedPart(3, "last ones", Strikes, scenario.TwistsOrLoses),
	weightedPart(2, "wiped majority", Strikes, scenario.WipedMajority),
	weightedPart(6, "sequel", Strikes, scenario.Sequel),
}

// migrations run on clusters of their own.
var migrations = []Part{recoveryPart("move", Strikes, shadow.Move)}

// Parts lists all parts. The calm clients are run by another part, which checks whether the plan
// has them.
var Parts = slices.Concat(bootstrapFaults, actorParts(), livenessPhase,
	[]Part{recoveryPart(actor.CalmClients, Asks, nil)},
	steadyChecks, restChecks, scenarios, dataChecks, bucketDamage, catchUpEnding, clientsEnding,
	rehearsals, disasters, migrations)

// planNames returns the names that plans may use.
func planNames() (known plan.Names) {
	for _, p := range Parts {
		known.Parts = append(known.Parts, p.Name)
	}
	for _, f := range fault.Rates() {
		known.Faults = append(known.Faults, f.Name)
	}
	return known
}

// ReadPlan parses a plan.
func ReadPlan(from io.Reader) (*plan.Plan, error) { return plan.Read(from, planNames()) }

// runParts runs the enabled parts in order.
func (r *run) runParts(parts []Part) {
	for _, p := range parts {
		r.reached = append(r.reached, p.Name)
		if r.Failure == nil && r.Clients.Plan.Has(p.Name) {
			r.Clients.Part = p.Name
			p.do(r)
			r.Clients.Part = ""
		}
	}
}

// runOnePart plays one of the scenarios whose precondition holds. A plan plays all that it names.
func (r *run) runOnePart(parts []Part) {
	if r.Clients.Plan != nil {
		r.runParts(parts)
		return
	}
	rank := func(p Part) uint64 { return r.World.Stream("rank of "+p.Name).Uint64() / p.weight }
	parts = slices.Clone(parts)
	slices.SortFunc(parts, func(a, b Part) int { return cmp.Compare(rank(a), rank(b)) })
	for before := len(r.played); len(parts) > 0 && len(r.played) == before; parts = parts[1:] {
		r.runParts(parts[:1])
	}
}

// skipped reports whether a part is a scenario that the run has not played, or is no part of its
// kind.
func (r *run) skipped(name string) bool {
	if r.Setup.Kind != "" {
		return !slices.Contains(r.reached, name)
	}
	return !slices.Contains(r.played, name) &&
		slices.ContainsFunc(Parts, func(p Part) bool { return p.Name == name && p.weight > 0 })
}
