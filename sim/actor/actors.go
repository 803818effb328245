// Package actor defines the behaviour of simulated clients. Each file has one kind, which keeps its
// own state and calls the members through package client. Kinds maps the names in plans to them.
//
// All code runs on the simulator's goroutine, and draws only from seeded streams.
package actor

import (
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/prng"
)

// Actors holds the actors of one run.
type Actors struct {
	*client.Clients
	// State that several actors share.
	bulkRenewers     int
	lockers          []*locker
	waiterRevoker    *waiterRevoker
	hasQuotaOperator bool
	// repeatRNG draws when operators repeat a request; nil: never.
	repeatRNG *prng.Source
	// OperatorOnCall lets the operator clear alarms while the other clients are quiet.
	OperatorOnCall bool
}

// New returns an empty set of actors.
func New(c *client.Clients) *Actors {
	c.On.RoleChanged.Add(recordStepDown)
	return &Actors{Clients: c}
}

// Kind is a kind of actor, which a plan enables by name. Most Add functions draw whether to add it.
type Kind struct {
	Name string
	Add  func(*Actors)
	// Silent marks a kind that sends no requests.
	Silent bool
}

// Names of the parts with state that their requests do not capture. CalmClients are added by
// JoinCalm.
const ExecutionerPart, TurnoverPart, CalmClients = "executioner", "turnover", "clients in calm"

// Kinds lists the clients besides those of the mix. Append new ones at the end.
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

// allowRepeats makes operators send repeated, redundant requests in half of the runs.
func allowRepeats(a *Actors) {
	if prng.New(a.Setup.Seed, "operators repeat").Permille(500) {
		a.repeatRNG = a.World.Stream("repeats")
	}
}

// shouldRepeat draws whether an operator repeats its request.
func (a *Actors) shouldRepeat() bool {
	return a.repeatRNG != nil && !a.Healed && a.repeatRNG.Permille(400)
}

// FollowPlan schedules all requests of the plan, if there is one.
func FollowPlan(a *Actors) {
	maintenance := &planMaintenance{actors: a}
	var membership *membershipOperator
	a.Follow(func(e *plan.Event) func() {
		if client.IsUpkeep(e.Request) {
			return func() { maintenance.send(e) }
		}
		if membership == nil {
			a.AllowChanges()
			membership = newMembershipOperator(a)
			membership.followsPlan = true
		}
		return func() { membership.sendPlanned(e) }
	})
}

// JoinCalm adds clients of each kind for the steady-state phase.
func JoinCalm(a *Actors) {
	if !a.Plan.Has(CalmClients) {
		return
	}
	a.Part = CalmClients
	for range 2 {
		a.Add().Think()
	}
	for _, w := range a.Watchers {
		w.ActSoon()
	}
	addLeaseProber(a, 1)
	addLeaseHolder(a, 10)
	maybeAddBulkRenewer(a)
	for i := range 2 {
		addLocker(a, 10+i)
		addCandidate(a, 10+i)
	}
	addSharedLeaseClient(a, 2, client.LockName)
	addSharedLeaseClient(a, 3, client.ElectionName)
}
