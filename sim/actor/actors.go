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
	bulkRenewers     int
	lockers          []*locker
	waiterRevoker    *waiterRevoker
	hasQuotaOperator bool // somebody looks after the space
	// repeatRNG draws when operators ask for what is done already; nil: they never do.
	repeatRNG *prng.Source
	// OperatorOnCall has the operator clear alarms although the other clients are quiet.
	OperatorOnCall bool
}

// New returns a run's actors. None is there yet.
func New(c *client.Clients) *Actors {
	c.On.RoleChanged.Add(recordStepDown)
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
	{Name: "holders", Add: addLeaseHolders},
	{Name: "crowd", Add: maybeAddBulkRenewer},
	{Name: "lockers", Add: addLockers},
	{Name: "candidates", Add: addCandidates},
	{Name: "guessers", Add: addBatchCompactor},
	{Name: "operator", Add: addQuotaOperator},
	{Name: "echoes", Add: addReadAfterWrite},
	{Name: "reapers", Add: addTombstoneCompactor},
	{Name: ExecutionerPart, Add: addWaiterRevoker},
	{Name: "strangers", Add: maybeAddLeaseProber},
	{Name: "sharers", Add: addSharedLeaseClients},
	{Name: "downgrader", Add: addDowngrader},
	{Name: "administrator", Add: addAdministrator},
	{Name: "snoop", Add: addPermissionProber},
	{Name: "coowners", Add: addLeaseCoOwners},
	{Name: "tidier", Add: addDefragmenter},
	{Name: "archivist", Add: addBackupClient},
	{Name: "rivals", Add: addHotKeyPair},
	{Name: "twins", Add: addBatchedPutPair},
	{Name: "rowdies", Add: addBurstListers},
	{Name: "slow readers", Add: func(r *Actors) { r.Checks.AddSlowReaders() }, Silent: true},
	{Name: TurnoverPart, Add: startMembershipChanges},
	{Name: "inquirers", Add: addInspectors},
	{Name: "laggard", Add: addSlowCompactor},
	{Name: "repeats", Add: allowRepeats, Silent: true},
	{Name: "load", Add: (*Actors).AddLoad},
}

// allowRepeats has the operators of half of the runs ask twice, and where there is nothing to do.
func allowRepeats(r *Actors) {
	if prng.New(r.Setup.Seed, "operators repeat").Permille(500) {
		r.repeatRNG = r.World.Stream("repeats")
	}
}

// shouldRepeat draws whether an operator's next request is such a one.
func (r *Actors) shouldRepeat() bool {
	return r.repeatRNG != nil && !r.Healed && r.repeatRNG.Permille(400)
}

// FollowPlan has all requests made that the plan tells, if there is one.
func FollowPlan(r *Actors) {
	maintenance := &planMaintenance{actors: r}
	var membership *membershipOperator
	r.Follow(func(e *plan.Event) func() {
		if client.IsUpkeep(e.Request) {
			return func() { maintenance.send(e) }
		}
		if membership == nil {
			r.AllowChanges()
			membership = newMembershipOperator(r)
			membership.followsPlan = true
		}
		return func() { membership.sendPlanned(e) }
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
	addLeaseProber(r, 1)
	addLeaseHolder(r, 10)
	maybeAddBulkRenewer(r)
	for i := range 2 {
		addLocker(r, 10+i)
		addCandidate(r, 10+i)
	}
	addSharedLeaseClient(r, 2, client.LockName)
	addSharedLeaseClient(r, 3, client.ElectionName)
}
