package fault

import (
	"errors"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine/format"
)

// PickMixed starts some clusters with two builds, of which the older lacks the newest format.
func PickMixed(in *Injector, force bool) {
	rng := prng.New(in.Setup.Seed, "mixed")
	permille := 250
	if in.Setup.Kind == setup.KindMembership {
		permille = 500
	}
	if mixed := rng.Permille(permille) && in.Setup.OlderBuilds; !mixed && !force ||
		max(len(in.Replicas), in.Setup.GrowTo) < 2 || format.Newest == format.Floor {
		return
	}
	in.Setup.Faults["upgrade"] = in.Setup.FaultPhase / 12
	in.checks.Older = format.Newest - 1
	for _, s := range in.Replicas {
		if rng.Permille(700) {
			s.Reads = in.checks.Older
			in.Story.Say("%s runs the older build", s.Name)
		}
	}
}

// injectBuildChange restarts a member with the other build: usually an upgrade, sometimes a
// rollback.
func injectBuildChange(in *Injector, f *injection) bool {
	s, rollback := f.anyMember("who"), f.boolean("back", 300)
	graceful := f.boolean("graceful", 500)
	if older := s.Reads != 0; !isHealthy(s) || older == rollback {
		return false
	}
	if graceful {
		in.Stop(s, func() {
			if !in.Healed { // or the final upgrade would miss this member
				in.ChangeBuild(s, rollback)
			}
			s.StartSoon()
		})
		return true
	}
	in.ChangeBuild(s, rollback)
	s.StartSoon()
	return true
}

// ChangeBuild kills a member, and selects the newer build for its next start, or with rollback the
// older one.
func (in *Injector) ChangeBuild(s *cluster.Replica, rollback bool) {
	if rollback {
		downgrade(in, s)
	} else {
		upgrade(s)
	}
	s.Crash(false)
}

// upgradeAll upgrades the remaining older members, in most runs.
func upgradeAll(in *Injector) {
	if in.World.Stream("upgrade all").Permille(300) {
		return
	}
	for _, s := range in.Replicas {
		if s.Reads != 0 {
			upgrade(s)
			s.Crash(false)
		}
	}
}

// downgrade selects the older build for a member's next start.
func downgrade(in *Injector, s *cluster.Replica) {
	in.Counts.RolledBack++
	s.Reads, *downgraded(s) = in.checks.Older, true
	in.Story.Highlight("%s is rolled back to the older build", s.Name)
}

// upgrade selects the newer build for a member's next start.
func upgrade(s *cluster.Replica) {
	s.Cluster.Counts.Upgraded++
	s.Reads, *downgraded(s) = 0, false
	s.Cluster.Story.Highlight("%s is upgraded", s.Name)
}

// downgradedFlag records that a member was rolled back. Its cluster may have upgraded the format
// meanwhile.
type downgradedFlag bool

func downgraded(s *cluster.Replica) *downgradedFlag { return cluster.Local[downgradedFlag](s) }

// trackMissedOlderBuilds marks older members that a new cluster's initial members or leader have
// not heard from. The format is upgraded without them, as if they were rolled back. A second
// cluster history hears from none of them.
func trackMissedOlderBuilds(in *Injector) {
	in.On.Rival.Add(func(*cluster.Cluster) {
		for _, s := range in.Replicas {
			*downgraded(s) = s.Reads != 0
		}
	})
	in.On.Elected.Add(func(p *cluster.Process) {
		if in.checks.Serving() || p.Replica.Reads != 0 {
			return
		}
		for _, s := range in.Replicas {
			if _, heard := p.Handshakes[s.Peer.ID]; s.Reads != 0 && !heard {
				*downgraded(s) = true
			}
		}
	})
}

var olderBuildExit = cluster.AllowedExit{
	Exemption: skips.OlderBuild.Name,
	Applies:   func(s *cluster.Replica, err error, _ bool) bool { return upgradeIfOutdated(s, err) },
}

// upgradeIfOutdated reports whether a member may exit with ErrOutdated: its cluster has upgraded
// the data format, and it was rolled back, or removed without knowing it. If so, the operator
// upgrades it.
func upgradeIfOutdated(s *cluster.Replica, err error) bool {
	if !errors.Is(err, core.ErrOutdated) || !bool(*downgraded(s)) && !s.Removed {
		return false
	}
	s.Cluster.Counts.TooOld++
	upgrade(s)
	return true
}
