// Package fault is what goes wrong in a simulated run while trouble lasts. A kind of fault is one
// file, and one row of the table in kinds.go. It keeps its own state, and says itself which failures
// of members it excuses.
package fault

import (
	"strconv"
	"time"

	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// Injector brings the faults of one run about.
type Injector struct {
	*cluster.Cluster
	checks  *check.Checks
	clients *client.Clients
	// Ways are the members' addresses; nil: messages find members by their ids.
	Ways   *Ways
	active []*active

	// The rest is what several kinds share, so that they keep out of each other's way.

	// keepsLetter, unless nil, sees each of raft's messages, and says whether it is kept.
	keepsLetter func(letter) bool
	// rigsVotes: members are held still for an election. perilous: see infancy.
	rigsVotes, perilous bool
	midChange           *midChange // nil: no leader is to die within a change
	// quorumWiped: the members with disks may have lost their quorum.
	quorumWiped bool
}

// New prepares faults for a cluster that has no seats yet. Scripts and the playground do by hand
// what some kinds do, so their checks and excuses are there in each run.
func New(c *client.Clients) *Injector {
	r := &Injector{Cluster: c.Cluster, checks: c.Checks, clients: c}
	r.Excuses = append(r.Excuses, emptyDisks, anOldCopy, olderBuild, unreadSnapshot, refusingDisk, hurriedOperator)
	r.On.Started.Add(tidy)
	if r.Setup.Faults["old copy"] > 0 {
		listenToEvidence(r)
		listenToForgotten(r) // before any fault keeps a message, to send it past all listeners
	}
	r.On.Sending.Add(func(m cluster.Message) bool { return r.midChange.loses(m) || r.keeps(m) })
	listenToWipes(r)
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
	// mend, unless nil, ends whatever of it is still going on when trouble is over.
	mend func()
	// begin, unless nil, is called once, when the first strike is scheduled.
	begin func(*active)
}

// stateless makes the actions of a kind that keeps nothing between its strikes.
func stateless(do func(*Injector, *strike) bool, mend func(*Injector)) func(*Injector) actions {
	return func(r *Injector) actions {
		a := actions{strike: func(f *strike) bool { return do(r, f) }}
		if mend != nil {
			a.mend = func() { mend(r) }
		}
		return a
	}
}

// active is a kind of fault in a run that has it.
type active struct {
	kind
	actions
	mean    time.Duration
	strikes *prng.Source // draws when it strikes, and all that it does
	more    *prng.Source // see strike.beside
}

// Begin begins all faults that the run has.
func (r *Injector) Begin() {
	for _, k := range kinds {
		mean := r.Setup.Faults[k.name]
		if mean == 0 || len(r.Seats) < k.members {
			continue
		}
		f := &active{kind: k, actions: k.new(r), mean: mean, strikes: r.World.Stream("fault " + k.name)}
		if f.strike == nil {
			continue
		}
		if r.active = append(r.active, f); r.clients.Plan == nil {
			r.next(f)
		} else {
			r.followFault(f)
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
	r.After(f.strikes.Duration(least, most), func() {
		if !r.Healed {
			r.strike(f, nil)
			r.next(f)
		}
	})
}

// StayDown is the part that has some members stay down for a while when trouble is over.
const StayDown = "stay down"

// strike is one time that a fault strikes.
type strike struct {
	*active
	choices
}

// duration draws how long the fault lasts.
func (f *strike) duration() time.Duration { return f.time("for", f.lasts.Least, f.lasts.Most) }

// beside returns choices from a stream of that name: they shift nothing of what the fault drew
// before it had them.
func (f *strike) beside(name string) *choices {
	if f.more == nil {
		f.more = f.run.World.Stream(name)
	}
	return &choices{run: f.run, source: f.more, plan: f.plan, notes: f.notes}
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

// Heal ends all trouble: from now on nothing breaks, and everyone who is down comes back.
func (r *Injector) Heal() {
	r.Story.Say("all faults end")
	r.Healed = true
	for _, f := range r.active {
		if f.mend != nil {
			f.mend()
		}
	}
	for _, s := range r.Seats {
		if s.Host.Slowness() != 100 { // several kinds slow a disk as a side effect
			s.Host.SetSlowness(100)
		}
	}
	restoreQuorum(r)
	r.World.Net().SetWeather(r.Setup.Fair)
	r.leaveOut()
	r.StartAll()
}

// leaveOut keeps a minority down, in some runs: the others must serve without them.
func (r *Injector) leaveOut() {
	if !r.clients.Plan.Has(StayDown) {
		return
	}
	chance := r.World.Stream("leave out")
	absent := 0
	if chance.Permille(600) && !r.MembersChange() {
		absent = chance.Intn((len(r.Seats)+1)/2 + 1)
		absent = min(absent, (len(r.Seats)-1)/2)
		// A member that has yet to get its disks back, or to begin at all, may need all the others.
		for _, s := range r.Seats {
			if s.Unready() || s.Pending || check.LacksValues(s) {
				absent = max(0, absent-1)
			}
		}
	}
	leave := func(s *cluster.Seat) {
		if absent > 0 && !s.Absent {
			r.Story.Highlight("%s stays down", s.Name)
			absent--
			s.Absent = true
			s.Crash(false)
		}
	}
	// A member that has just died may know what the others do not, so it is left out first.
	for _, s := range r.Seats {
		if s.Process == nil {
			leave(s)
		}
	}
	for absent > 0 {
		leave(r.Seats[chance.Intn(len(r.Seats))])
	}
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
		r.World.At(e.At, world.Fault, func() {
			if r.Healed {
				return
			}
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
