// Package fault injects the random faults of a simulated run. Each kind is a row of the table in
// kinds.go, and only chooses a target and a time. sim/fault/effect owns and heals reversible
// faults. sim/fault/damage records the irreversible ones, and chooses the expected outcome.
//
// All code runs on the cluster's goroutine.
package fault

import (
	"strconv"
	"time"

	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world/prng"
)

// Injector injects the faults of one run.
type Injector struct {
	*cluster.Cluster
	checks  *check.Checks
	clients *client.Clients
	// Routes routes the members' peer URLs. It is nil if messages are routed by member id.
	Routes    *Routes
	ledger    *damage.Ledger
	earlyWipe bool            // see PickEarlyWipe
	midChange *midChangeCrash // nil unless that fault is armed
}

// New returns an Injector for a cluster that has no members yet. Scripts and the playground inject
// some faults manually, so every run gets their checks and allowed exits.
func New(c *client.Clients) *Injector {
	in := &Injector{Cluster: c.Cluster, checks: c.Checks, clients: c, ledger: c.Damage}
	in.AllowedExits = append(in.AllowedExits, olderBuildExit, diskErrorExit, in.damageExit(skips.Wiped, isWiped),
		in.damageExit(skips.OldCopy, isOldCopy), in.damageExit(skips.Corrupt, isCorrupt),
		spooledSnapshotExit, operatorErrorExit)
	in.On.Started.Add(func(p *cluster.Process) { DisksOf(p.Replica).mistake = nil })
	in.On.Sending.Add(func(m cluster.Message) bool { return in.midChange.shouldDrop(m) })
	addEvidenceChecks(in)
	addStaleDiskChecks(in)
	in.On.Removed.Add(listCurrentPeers)
	trackMissedOlderBuilds(in)
	addDamageChecks(in)
	enableAddressing(in)
	return in
}

// actions implements a kind of fault for one run.
type actions struct {
	// inject injects the fault once, and schedules its end. It returns false if it finds no target.
	// It is nil if the fault is incompatible with the run's setup.
	inject func(*injection) bool
	// begin, unless nil, is called once, when the first injection is scheduled.
	begin func(*activeKind)
	// alwaysInPlan makes plans name the kind even if it is never injected.
	alwaysInPlan bool
}

// stateless returns the constructor of a kind that keeps no state between injections.
func stateless(do func(*Injector, *injection) bool) func(*Injector) actions {
	return func(in *Injector) actions {
		return actions{inject: func(f *injection) bool { return do(in, f) }}
	}
}

// persistent returns the actions of a kind that changes a run even if it is never injected.
func persistent(in *Injector, do func(*Injector, *injection) bool) actions {
	return actions{alwaysInPlan: true, inject: func(f *injection) bool { return do(in, f) }}
}

// activeKind is a kind of fault that is enabled in this run.
type activeKind struct {
	kind
	actions
	meanInterval time.Duration
	kindRNG      *prng.Source // draws the times and parameters of its injections

}

// Begin schedules all faults that the run enables.
func (in *Injector) Begin() {
	for _, k := range kinds {
		mean := in.Setup.Faults[k.name]
		if mean == 0 || max(len(in.Replicas), in.Setup.GrowTo) < k.minMembers {
			continue
		}
		active := &activeKind{kind: k, actions: k.new(in), meanInterval: mean, kindRNG: in.World.Stream("fault " + k.name)}
		if active.inject == nil {
			continue
		}
		if in.clients.Plan == nil {
			in.scheduleNext(active)
		} else {
			in.schedulePlanned(active)
		}
		if active.alwaysInPlan && in.clients.Notes != nil {
			// A plan has only the kinds that it names.
			in.clients.Notes.Note(&plan.Event{At: plan.Never, What: active.name})
		}
		if active.begin != nil {
			active.begin(active)
		}
	}
}

func (in *Injector) scheduleNext(k *activeKind) {
	lo, hi := k.meanInterval/10, 2*k.meanInterval
	if k.periodic {
		lo, hi = k.meanInterval*3/4, k.meanInterval*5/4
	}
	var fire func()
	fire = func() {
		if in.inLongOutage() {
			in.Effects.After(k.meanInterval, fire) // without a draw, which a plan could not repeat
			return
		}
		in.injectOnce(k, nil)
		in.scheduleNext(k)
	}
	in.Effects.After(k.kindRNG.Duration(lo, hi), fire)
}

// inLongOutage reports whether nothing has been committed for several seconds. New faults then wait
// for the active ones to end, as a cluster that is down tests little.
func (in *Injector) inLongOutage() bool {
	log := in.checks.First
	return len(log) > 0 && len(in.clients.History) > 0 && in.Leader() == nil &&
		in.Now()-log[len(log)-1].Time > int64(in.Setup.FaultTime(8*sec))
}

// StayDown is the name in plans of the liveness phase, in which the faults outside a core quorum
// stay active. See sim.Parts.
const StayDown = "stay down"

// injection is one occurrence of a fault.
type injection struct {
	*activeKind
	choices
}

// duration draws how long the fault lasts.
func (i *injection) duration() time.Duration {
	return i.timeBetween("for", i.lasts.Least, max(i.lasts.Least, i.injector.Setup.FaultTime(i.lasts.Most)))
}

// injectOnce injects a fault. Its parameters come from planned or, if that is nil, from its stream.
func (in *Injector) injectOnce(k *activeKind, planned *plan.Event) {
	inj := &injection{k, choices{injector: in, rng: k.kindRNG, plan: planned, initialState: k.kindRNG.State()}}
	if in.clients.Notes != nil {
		inj.record = &plan.Event{At: in.World.Now(), What: k.name}
	}
	if !k.inject(inj) {
		return
	}
	in.Counts.Injected.Add(k.name, 1)
	in.clients.Audit.Injected(planned)
	in.clients.Notes.Note(inj.record)
}

// Freeze stops injecting faults. The active ones become permanent.
func (in *Injector) Freeze() {
	in.Healed = true
	in.ledger.Sparing = setup.AlwaysSparing // a scenario states its own outcome
	in.Effects.Freeze()
	in.EndMidChange()
	for _, s := range in.Replicas {
		s.Host.Disarm()
		for _, name := range cluster.DiskNames {
			s.Host.Disk(name).Direct()
		}
	}
}

// Heal ends all reversible faults, and starts the members that are down. Damage stays.
func (in *Injector) Heal() {
	in.Story.Say("all faults end")
	in.Freeze()
	in.Effects.Heal(in.World.Hosts())
	upgradeAll(in)
	in.StartAll()
}

// pickRunningMember returns a running member, or nil. It favors the leader, whose failure tests the
// most.
func pickRunningMember(in *Injector, rng *prng.Source) *cluster.Replica {
	preferLeader, n := rng.Permille(400), rng.Intn(len(in.Replicas))
	if l := in.Leader(); preferLeader && l != nil {
		return l
	}
	for i := range in.Replicas {
		if s := in.Replicas[(n+i)%len(in.Replicas)]; s.Process != nil {
			return s
		}
	}
	return nil
}

// schedulePlanned schedules the plan's injections of a kind.
func (in *Injector) schedulePlanned(k *activeKind) {
	for i := range in.clients.Plan.Events {
		e := &in.clients.Plan.Events[i]
		if e.What != k.name || e.At == plan.Never {
			continue
		}
		in.Effects.After(e.At-in.World.Now(), func() {
			// An injection may make draws after the next one has started, and those continue from
			// the next one's state. So all injections of a kind share one source.
			if state, err := strconv.ParseUint(e.Value(plan.RestName), 16, 64); err == nil {
				*k.kindRNG = *prng.At(state)
			} else if in.Setup.Salt != 0 {
				*k.kindRNG = *prng.New(in.Setup.Seed, k.name+e.At.String())
			}
			in.clients.Audit.Reached(e, len(in.Replicas))
			in.injectOnce(k, e)
			// Without a plan, the time of the next injection is drawn here, before this injection's
			// delayed draws.
			k.kindRNG.Uint64()
		})
	}
}
