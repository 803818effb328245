package sim

import (
	"cmp"
	"io"
	"slices"

	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/check/liveness"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/scenario/migration"
	"github.com/detcd/detcd/sim/scenario/recoveries"
	"github.com/detcd/detcd/sim/scenario/rehearsal"
	"github.com/detcd/detcd/sim/setup"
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
	RequestPart PartKind = iota // sends requests that the plan does not list
	FaultPart                   // injects one fault
	CheckPart                   // only waits or observes
)

// bootstrapFaults affect a cluster as it bootstraps.
var bootstrapFaults = []Part{
	{Name: "two builds", Kind: FaultPart, do: func(r *run) { fault.PickMixed(r.Faults, r.mixed) }},
	{Name: "old data", Kind: FaultPart, do: func(r *run) { fault.PickOldData(r.Faults) }},
	{Name: "late starts", Kind: FaultPart, do: func(r *run) { fault.PickLate(r.Faults) }},
	{Name: "infancy", Kind: FaultPart, do: func(r *run) { fault.PickEarlyWipe(r.Faults) }},
}

func actorParts() (all []Part) {
	for _, k := range actor.Kinds {
		p := Part{Name: k.Name, do: func(r *run) { k.Add(r.Actors) }}
		if k.Silent {
			p.Kind = CheckPart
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
	{Name: fault.StayDown, Kind: FaultPart, Later: true,
		do: func(r *run) { liveness.Check(r.Clients) }},
}

// steadyChecks observe the repaired cluster, without faults.
var steadyChecks = []Part{
	recoveryPart("calm", CheckPart, scenario.FaultFree),
	recoveryPart("expiries", CheckPart, scenario.AwaitExpiries),
	recoveryPart("ships", RequestPart, scenario.BackupUploads),
	recoveryPart("invalid requests", RequestPart, (*scenario.Run).InvalidRequests),
}

// catchUpEnding and clientsEnding end the focused runs of those kinds.
var (
	catchUpEnding = []Part{weightedPart(1, "damaged stream", CheckPart,
		(*scenario.Run).DamagesStream),
		weightedPart(1, "queued renewals", FaultPart, (*scenario.Run).QueuedRenewals)}
	clientsEnding = []Part{weightedPart(1, "revoked watch", RequestPart,
		(*scenario.Run).RevokedWatch)}
)

// restChecks end every kind of run. No member restarts before them, as that would reset whatever a
// fault has left stuck.
var restChecks = []Part{
	recoveryPart("background work", RequestPart, scenario.BackgroundWork),
	recoveryPart("latency", RequestPart, scenario.Latency),
	recoveryPart("remains", CheckPart, scenario.CheckLeaks),
	recoveryPart("idle state", CheckPart, scenario.IdleState),
}

// bucketChecks restore what the cluster has uploaded.
var bucketChecks = []Part{recoveryPart("shipped", CheckPart, scenario.RestoreFromBucket)}

// bucketDamage ends a backup run, as the bucket then no longer has all that was uploaded. The run
// may be a clone's by then.
var bucketDamage = []Part{weightedPart(1, "clone", FaultPart, scenario.Clones),
	weightedPart(1, "damaged bucket", FaultPart, scenario.DamagesBucket)}

// rehearsals end the focused runs of some kinds. They work on a copy of a member's files.
var rehearsals = []Part{{Name: string(skips.Rehearsal), Kind: CheckPart, Later: true,
	do: func(r *run) { rehearsal.Play(r.Checks) }}}

// recoveryDrills run --recover, on a cluster of their own.
var recoveryDrills = []Part{{Name: string(skips.RecoveryDrill), Kind: CheckPart, Later: true,
	do: func(r *run) { recoveries.Play(r.Checks) }}}

// lastParts end the focused runs of each kind.
var lastParts = map[string][]Part{
	setup.KindBackup:     bucketDamage,
	setup.KindCatchUp:    catchUpEnding,
	setup.KindClients:    clientsEnding,
	setup.KindDisk:       rehearsals,
	setup.KindMembership: slices.Concat(rehearsals, recoveryDrills),
}

// scenarios leave a healthy cluster behind. A seed plays one. Those that need a rare setup weigh
// the most.
var scenarios = []Part{
	weightedPart(100, "travels", FaultPart, scenario.PeerConnectivity),
	weightedPart(1, "without some", FaultPart, scenario.MinorityDown),
	weightedPart(4, "dies within a change", FaultPart, scenario.DiesWithinChange),
	weightedPart(3, "replaced", FaultPart, scenario.Replaced),
	weightedPart(3, "removed under load", FaultPart, scenario.RemovedUnderLoad),
	weightedPart(3, "reverted disk", FaultPart, scenario.RevertedDisk),
	weightedPart(3, "unsafe changes", FaultPart, scenario.UnsafeChanges),
	weightedPart(2, "learners", FaultPart, scenario.Learners),
	weightedPart(4, "emptied bucket", FaultPart, scenario.EmptiesBucket),
	weightedPart(10, "scrubs", FaultPart, scenario.Scrub),
	weightedPart(2, "unproved", FaultPart, scenario.UnconfirmedLeader),
	weightedPart(2, "late renewal", FaultPart, scenario.LateRenewal),
	weightedPart(5, "failover", FaultPart, scenario.Failover),
	weightedPart(3, "hung leader", FaultPart, scenario.HungLeader),
	weightedPart(3, "hung catch-up", FaultPart, scenario.HungCatchUp),
	weightedPart(300, "flood", RequestPart, scenario.Flood),
	weightedPart(100, "lag", RequestPart, scenario.Lag),
	weightedPart(5, "clean stop", FaultPart, scenario.StopsCleanly),
}

// dataChecks examine the contents of the disks and the bucket.
var dataChecks = []Part{
	recoveryPart("volume snapshot", FaultPart, scenario.VolumeSnapshot),
	recoveryPart("power loss", FaultPart, scenario.LosesPower),
	recoveryPart("past", CheckPart, scenario.PointInTime),
	bucketChecks[0],
	recoveryPart("salvage", FaultPart, scenario.Salvage),
	recoveryPart("anew", FaultPart, scenario.OfflineRestore),
	recoveryPart("rest", RequestPart, scenario.IdleSpace),
}

// disasters exceed a cluster's fault tolerance. Each has its own outcome. A seed ends with one.
var disasters = []Part{
	weightedPart(40, "lost value", FaultPart, scenario.LosesValue),
	weightedPart(3, "stretches", FaultPart, scenario.LosesExtents),
	weightedPart(3, "second history", FaultPart, scenario.SecondHistory),
	weightedPart(4, "first member", FaultPart, scenario.FirstMember),
	weightedPart(3, "last ones", FaultPart, scenario.CorruptsMemoryOrLosesValue),
	weightedPart(2, "free damage", FaultPart, scenario.FreeDamage),
	weightedPart(6, "sequel", FaultPart, scenario.SuccessorCluster),
}

// migrations run on clusters of their own.
var migrations = []Part{recoveryPart("move", FaultPart, migration.Migrate)}

// Parts lists all parts. The steady-state clients are run by another part, which checks whether the
// plan has them.
var Parts = slices.Concat(bootstrapFaults, actorParts(), livenessPhase,
	[]Part{recoveryPart(actor.FaultFreeClients, RequestPart, nil)},
	steadyChecks, restChecks, scenarios, dataChecks, bucketDamage, catchUpEnding, clientsEnding,
	rehearsals, recoveryDrills, disasters, migrations)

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
		if r.Failure == nil && r.Clients.Plan.Has(p.Name) && !r.excludes(p) {
			r.Clients.Part = p.Name
			p.do(r)
			r.Clients.Part = ""
		}
	}
}

// excludes reports whether a part would add faults to a run that must have only the selected ones.
// The setup turns off the faults of the earlier parts.
func (r *run) excludes(p Part) bool {
	return r.selected && p.Later && (p.Kind == FaultPart || p.weight > 0)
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
	return !slices.Contains(r.played, name) && slices.ContainsFunc(Parts,
		func(p Part) bool { return p.Name == name && (p.weight > 0 || r.excludes(p)) })
}
