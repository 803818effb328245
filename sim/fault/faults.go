// Package fault injects the random faults of a simulated run. Each kind is a row of the table in
// kinds.go, and only decides what to hit and when. It neither undoes its work nor judges what the
// cluster survives: sim/internal/effect owns reversible faults, and sim/internal/damage the others.
package fault

import (
	"strconv"
	"time"

	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/damage"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/prng"
)

// Injector brings the faults of one run about.
type Injector struct {
	*cluster.Cluster
	checks  *check.Checks
	clients *client.Clients
	// Ways are the members' addresses; nil: messages find members by their ids.
	Ways      *Ways
	ledger    *damage.Ledger
	earlyWipe bool       // see PickInfancy
	midChange *midChange // nil: no leader is to die within a change
}

// New prepares faults for a cluster that has no seats yet. Scripts and the playground do by hand
// what some kinds do, so their checks and excuses are there in each run.
func New(c *client.Clients) *Injector {
	r := &Injector{Cluster: c.Cluster, checks: c.Checks, clients: c, ledger: c.Damage}
	r.Excuses = append(r.Excuses, olderBuild, diskError, r.damageExcuse(verdict.Wiped, isWiped),
		r.damageExcuse(verdict.OldCopy, isOldCopy), r.damageExcuse(verdict.Corrupt, isCorrupt),
		hurriedOperator)
	r.On.Started.Add(func(p *cluster.Process) { DisksOf(p.Seat).mess = nil })
	r.On.Sending.Add(func(m cluster.Message) bool { return r.midChange.loses(m) })
	listenToEvidence(r)
	listenToVerdicts(r)
	listenToBootstrap(r)
	listenToDamage(r)
	addWays(r)
	return r
}

// actions are what a kind of fault does in one run.
type actions struct {
	// strike does it once, and schedules its own end. It says whether it did: there may be nobody to
	// strike. Nil: the fault does not go together with what else the run has.
	strike func(*strike) bool
	// begin, unless nil, is called once, when the first strike is scheduled.
	begin func(*active)
	// standing makes plans name the kind, whether it strikes or not.
	standing bool
}

// stateless makes the actions of a kind that keeps nothing between its strikes.
func stateless(do func(*Injector, *strike) bool) func(*Injector) actions {
	return func(r *Injector) actions {
		return actions{strike: func(f *strike) bool { return do(r, f) }}
	}
}

// standing returns the actions of a kind that changes a run even if it never strikes.
func standing(r *Injector, do func(*Injector, *strike) bool) actions {
	return actions{standing: true, strike: func(f *strike) bool { return do(r, f) }}
}

// active is a kind of fault in a run that has it.
type active struct {
	kind
	actions
	mean    time.Duration
	strikes *prng.Source // draws when it strikes, and all that it does

}

// Begin begins all faults that the run has.
func (r *Injector) Begin() {
	for _, k := range kinds {
		mean := r.Setup.Faults[k.name]
		if mean == 0 || max(len(r.Seats), r.Setup.GrowTo) < k.members {
			continue
		}
		f := &active{kind: k, actions: k.new(r), mean: mean, strikes: r.World.Stream("fault " + k.name)}
		if f.strike == nil {
			continue
		}
		if r.clients.Plan == nil {
			r.next(f)
		} else {
			r.followFault(f)
		}
		if f.standing && r.clients.Notes != nil {
			// A plan has only the kinds that it names. This time is never reached.
			r.clients.Notes.Note(&plan.Event{At: time.Hour, What: f.name})
		}
		if f.begin != nil {
			f.begin(f)
		}
	}
}

func (r *Injector) next(f *active) {
	least, most := f.mean/10, 2*f.mean
	if f.steady {
		least, most = f.mean*3/4, f.mean*5/4
	}
	var due func()
	due = func() {
		if r.outageLasts() {
			r.Effects.After(f.mean, due) // without a draw, which a plan could not repeat
			return
		}
		r.strike(f, nil)
		r.next(f)
	}
	r.Effects.After(f.strikes.Duration(least, most), due)
}

// outageLasts reports whether nothing has been committed for several seconds. New faults then wait
// for the active ones to end, as a cluster that is down tests little.
func (r *Injector) outageLasts() bool {
	log := r.checks.First
	return len(log) > 0 && len(r.clients.History) > 0 && r.Leader() == nil &&
		r.Now()-log[len(log)-1].Time > int64(r.Setup.FaultTime(8*sec))
}

// StayDown names the part that checks liveness while the faults outside a core quorum last.
const StayDown = "stay down"

// strike is one time that a fault strikes.
type strike struct {
	*active
	choices
}

// duration draws how long the fault lasts.
func (f *strike) duration() time.Duration {
	return f.time("for", f.lasts.Least, max(f.lasts.Least, f.run.Setup.FaultTime(f.lasts.Most)))
}

// strike has a fault strike once: as its plan says, or as its stream does.
func (r *Injector) strike(f *active, told *plan.Event) {
	s := &strike{f, choices{run: r, source: f.strikes, plan: told, begun: f.strikes.State()}}
	if r.clients.Notes != nil {
		s.notes = &plan.Event{At: r.World.Now(), What: f.name}
	}
	if !f.strike(s) {
		return
	}
	r.Counts.Struck.Add(f.name, 1)
	r.clients.Notes.Note(s.notes)
}

// Freeze ends the injection of faults. The active ones stay as they are.
func (r *Injector) Freeze() {
	r.Healed = true
	r.Effects.Freeze()
	r.EndMidChange()
	for _, s := range r.Seats {
		s.Host.Disarm()
		for _, name := range cluster.DiskNames {
			s.Host.Disk(name).Direct()
		}
	}
}

// Heal ends all reversible faults, and starts the members that are down. Damage stays.
func (r *Injector) Heal() {
	r.Story.Say("all faults end")
	r.Freeze()
	r.Effects.Heal(r.World.Hosts())
	upgradeAll(r)
	r.StartAll()
}

// victim picks a member that lives: often the leader, for whom there is the most to go wrong. nil
// if none lives.
func victim(r *Injector, chance *prng.Source) *cluster.Seat {
	preferLeader, n := chance.Permille(400), chance.Intn(len(r.Seats))
	if l := r.Leader(); preferLeader && l != nil {
		return l
	}
	for i := range r.Seats {
		if s := r.Seats[(n+i)%len(r.Seats)]; s.Process != nil {
			return s
		}
	}
	return nil
}

// followFault has a fault strike when the plan says so.
func (r *Injector) followFault(f *active) {
	for i := range r.clients.Plan.Events {
		e := &r.clients.Plan.Events[i]
		if e.What != f.name {
			continue
		}
		r.Effects.After(e.At-r.World.Now(), func() {
			// What a strike draws late may come after the next one has begun, and from where
			// that one stands. So all strikes of a kind draw from one source.
			if state, err := strconv.ParseUint(e.Value(plan.RestName), 16, 64); err == nil {
				*f.strikes = *prng.At(state)
			} else if r.Setup.Chance != 0 {
				*f.strikes = *prng.New(r.Setup.Seed, f.name+e.At.String())
			}
			r.strike(f, e)
			// A seed draws here when the fault strikes next. What follows later from this
			// strike is drawn after that.
			f.strikes.Uint64()
		})
	}
}
