// Package actor is what the clients of a simulated run want: each file has one kind, which keeps its
// own state and reaches the members through package client.
package actor

import (
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/prng"
)

// Actors are those of one run.
type Actors struct {
	*client.Clients
	// What several of them know of each other.
	crowds      int
	lockers     []*locker
	executioner *executioner
	operated    bool // somebody looks after the space
	// repeats draws when operators ask for what is done already; nil: they never do.
	repeats *prng.Source
	// OperatorOnCall has the operator clear alarms although the other clients are quiet.
	OperatorOnCall bool
}

// New returns a run's actors. None is there yet.
func New(c *client.Clients) *Actors {
	c.On.RoleChanged.Add(noteLeading)
	return &Actors{Clients: c}
}

// Kind is a row of Kinds. A plan names those that it has. Most draw for themselves whether they come.
type Kind struct {
	Name string
	Add  func(*Actors)
	// Silent: it makes no requests.
	Silent bool
}

// Names of parts that know more than their requests say. CalmClients are those of JoinCalm.
const ExecutionerPart, TurnoverPart, CalmClients = "executioner", "turnover", "clients in calm"

// Kinds are the clients beside those of the mix. A new one goes to the end.
var Kinds = []Kind{
	{Name: "watchers", Add: (*Actors).AddWatchers},
	{Name: "holders", Add: addHolders},
	{Name: "crowd", Add: addCrowds},
	{Name: "lockers", Add: addLockers},
	{Name: "candidates", Add: addCandidates},
	{Name: "guessers", Add: addGuessers},
	{Name: "operator", Add: addOperator},
	{Name: "echoes", Add: addEchoes},
	{Name: "reapers", Add: addReapers},
	{Name: ExecutionerPart, Add: addExecutioner},
	{Name: "strangers", Add: addStrangers},
	{Name: "sharers", Add: addSharers},
	{Name: "downgrader", Add: addDowngrader},
	{Name: "administrator", Add: addAdministrator},
	{Name: "snoop", Add: addSnoop},
	{Name: "coowners", Add: addCoowners},
	{Name: "tidier", Add: addTidier},
	{Name: "archivist", Add: addArchivist},
	{Name: "rivals", Add: addRivals},
	{Name: "twins", Add: addTwins},
	{Name: "rowdies", Add: addRowdies},
	{Name: "slow readers", Add: func(r *Actors) { r.Checks.AddSlowReaders() }, Silent: true},
	{Name: TurnoverPart, Add: beginTurnover},
	{Name: "inquirers", Add: addInquirers},
	{Name: "laggard", Add: addLaggard},
	{Name: "repeats", Add: allowRepeats, Silent: true},
	{Name: "load", Add: (*Actors).AddLoad},
}

// allowRepeats has the operators of half of the runs ask twice, and where there is nothing to do.
func allowRepeats(r *Actors) {
	if prng.New(r.Setup.Seed, "operators repeat").Permille(500) {
		r.repeats = r.World.Stream("repeats")
	}
}

// needless draws whether an operator's next request is such a one.
func (r *Actors) needless() bool { return r.repeats != nil && !r.Healed && r.repeats.Permille(400) }

// FollowPlan has all requests made that the plan tells, if there is one.
func FollowPlan(r *Actors) {
	upkeep := &planUpkeep{run: r}
	var changes *steward
	r.Follow(func(e *plan.Event) func() {
		if client.IsUpkeep(e.Request) {
			return func() { upkeep.make(e) }
		}
		if changes == nil {
			r.AllowChanges()
			changes = newSteward(r)
			changes.follows = true
		}
		return func() { changes.follow(e) }
	})
}

// JoinCalm has clients of each kind do in the calm time what they did while there was trouble.
func JoinCalm(r *Actors) {
	if !r.Plan.Has(CalmClients) {
		return
	}
	r.Part = CalmClients
	for range 2 {
		r.Add().Think()
	}
	for _, w := range r.Watchers {
		w.ActSoon()
	}
	addStranger(r, 1)
	addHolder(r, 10)
	addCrowds(r)
	for i := range 2 {
		addLocker(r, 10+i)
		addCandidate(r, 10+i)
	}
	addSharer(r, 2, client.LockName)
	addSharer(r, 3, client.ElectionName)
}
