// Package actor defines the behaviour of simulated clients. Each file has one kind, which keeps its
// own state and calls the members through package client. Kinds maps the names in plans to them.
//
// All code runs on the simulator's goroutine, and draws only from seeded streams.
package actor

import (
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/client/rawhttp2"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/world/prng"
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
	// HasQuotaOperator lets the quota operator clear alarms while the other clients are quiet.
	HasQuotaOperator bool
}

// New returns an empty set of actors.
func New(c *client.Clients) *Actors {
	c.On.RoleChanged.Add(recordStepDown)
	return &Actors{Clients: c}
}

// Kind is a kind of actor. Each is an optional part of a run (sim.Part), which a plan enables by
// Name. Most Add functions draw whether to add the actor.
type Kind struct {
	Name string
	Add  func(*Actors)
	// Silent marks a kind that sends no requests.
	Silent bool
}

// Plan names that other packages need. WaiterRevokerPart is waiterRevoker, MembershipChangePart is
// membershipOperator, and FaultFreeClients are the clients of JoinFaultFree. The shrinker treats
// them specially, as they have state that their requests do not capture.
const WaiterRevokerPart, MembershipChangePart, FaultFreeClients = "executioner", "turnover",
	"clients in calm"

// Kinds lists the actors. They run beside the Setup.Clients clients, which send random requests
// from a workload.Mix. Stored plans contain the names, which therefore must not change. Append new
// kinds at the end, as the order decides client ids and random streams.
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
	{Name: WaiterRevokerPart, Add: addWaiterRevoker},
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
	{Name: MembershipChangePart, Add: startMembershipChanges},
	{Name: "inquirers", Add: addInspectors},
	{Name: "laggard", Add: addSlowCompactor},
	{Name: "repeats", Add: allowRepeats, Silent: true},
	{Name: "load", Add: (*Actors).AddLoad},
	{Name: "exchanges", Add: func(a *Actors) { rawhttp2.Start(a.Clients) }},
	{Name: "nested lockers", Add: addNestedLockers},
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
		if client.IsMaintenance(e.Request) {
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

// JoinFaultFree repeats the fault phase's main activities in the steady-state phase, where their
// responses have deadlines. It reactivates the watchers, and adds clients for keys, leases, locks
// and elections.
func JoinFaultFree(a *Actors) {
	if !a.Plan.Has(FaultFreeClients) {
		return
	}
	a.Part = FaultFreeClients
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
