// Package scenario puts a simulated run together, and has what follows its time of trouble: each file
// brings about one situation while all else is well, and holds the cluster to what it promises then.
package scenario

import (
	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
)

// Run is one run.
type Run struct {
	*cluster.Cluster
	Checks  *check.Checks
	Clients *client.Clients
	Actors  *actor.Actors
	Faults  *fault.Injector
}

// New returns a run whose founders have seats, and have not started. With telling it has a story.
func New(s setup.Setup, tracer *world.Tracer, telling bool) *Run {
	r := &Run{Cluster: cluster.New(s, tracer)}
	if telling {
		r.Story.Begin()
	}
	r.Checks = check.New(r.Cluster)
	r.Clients = client.New(r.Checks)
	r.Actors, r.Faults = actor.New(r.Clients), fault.New(r.Clients)
	r.Excuses = append(r.Excuses, wrongState, damagedSurvivor)
	r.On.Receiving.Add(mishears)
	r.AddSeats()
	return r
}
