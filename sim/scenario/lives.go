package scenario

import (
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/life"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/setup"
)

// AnotherLife has another cluster live, in some runs, when the members of the first one are gone.
func AnotherLife(r *Run) {
	chance := prng.New(r.Setup.Seed, "a life")
	if r.Failure != nil || r.Faults.Ways != nil || !chance.Permille(15) { // a life takes long; ways are those of one cluster
		return
	}
	r.Succeeded = true // nothing starts the members. They are not absent, as clients look for one that is not
	for _, s := range r.Seats {
		s.Crash(false)
	}
	n := &r.Setup.Node
	life.Live(life.Stage{
		World: r.World, Chance: chance, Weather: r.Setup.Fair, DiskLeast: r.Setup.DiskLeast, DiskMost: r.Setup.DiskMost, Drift: setup.DriftMost,
		Node: node.Config{TickInterval: n.TickInterval, ElectionTicks: n.ElectionTicks, SegmentBytes: n.SegmentBytes, SnapshotBytes: n.SnapshotBytes,
			SnapshotEntries: n.SnapshotEntries, CatchUpEntries: n.CatchUpEntries, RequestTimeout: n.RequestTimeout, ChunkBytes: n.ChunkBytes, HealthyAfter: life.HealthyAfter},
		Advance: r.Advance,
		Broken:  func(promise, story string) { r.Fail(&cluster.Failure{Promise: promise, Story: story}) },
		Over:    func() bool { return r.Failure != nil },
		Say:     r.Story.Say,
		Log: func(name string, level port.Level, msg string, kv []any) {
			if r.Story.Telling {
				r.Story.Log(name, level, msg, kv)
			}
		},
	})
}
