package fault

import (
	"errors"
	"slices"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/statemachine/format"
)

// pickOlderFormat draws what the older build reads. Most do not know users, and many are the last release.
func pickOlderFormat(in *Injector) {
	in.checks.Older = format.Newest - 1
	switch prng.New(in.Setup.Seed, "how old").Weighted([]int{5, 3, 1}) {
	case 0:
		in.checks.Older = format.Users - 1
	case 1:
		in.checks.Older = format.Authors
	}
}

// PickMixed has some clusters begin with members of two builds, of which the older one reads fewer format versions.
func PickMixed(in *Injector, force bool) {
	rng := prng.New(in.Setup.Seed, "mixed")
	if mixed := rng.Permille(250) && in.Setup.OlderBuilds; !mixed && !force ||
		max(len(in.Seats), in.Setup.GrowTo) < 2 || format.Newest == format.Oldest {
		return
	}
	in.Setup.Faults["upgrade"] = in.Setup.Trouble / 12
	pickOlderFormat(in)
	for _, s := range in.Seats {
		if rng.Permille(700) {
			s.Reads = in.checks.Older
			in.Story.Say("%s is of the older build", s.Name)
		}
	}
}

// injectBuildChange start a member with the other build: as a rule with the newer one, now and then with the
// older one again.
func injectBuildChange(in *Injector, f *injection) bool {
	s, rollback := f.anyMember("who"), f.boolean("back", 300)
	if older := s.Reads != 0; !isHealthy(s) || older == rollback {
		return false
	}
	in.ChangeBuild(s, rollback)
	s.StartSoon()
	return true
}

// ChangeBuild ends a member, and gives its seat the newer build, or with back the older one.
func (in *Injector) ChangeBuild(s *cluster.Seat, rollback bool) {
	if rollback {
		downgrade(in, s)
	} else {
		upgrade(s)
	}
	s.Crash(false)
}

// upgradeAll ends the trouble with builds: in most runs all members are of the newer one then.
func upgradeAll(in *Injector) {
	if in.World.Stream("upgrade all").Permille(300) {
		return
	}
	for _, s := range in.Seats {
		if s.Reads != 0 {
			upgrade(s)
			s.Crash(false)
		}
	}
}

// downgrade gives the seat the older build, for its next start.
func downgrade(in *Injector, s *cluster.Seat) {
	in.Counts.SteppedBack++
	s.Reads, *downgraded(s) = in.checks.Older, true
	in.Story.Highlight("%s is rolled back to the older build", s.Name)
}

// upgrade gives it the newer one.
func upgrade(s *cluster.Seat) {
	s.Cluster.Counts.Upgraded++
	s.Reads, *downgraded(s) = 0, false
	s.Cluster.Story.Highlight("%s is upgraded", s.Name)
}

// downgradedFlag says that a seat's build is an older one than it had before. Such a member may find that
// its cluster has gone on meanwhile.
type downgradedFlag bool

func downgraded(s *cluster.Seat) *downgradedFlag { return cluster.Local[downgradedFlag](s) }

// handshakes has the peers that have told a process which formats they read.
type handshakes []port.MemberID

// trackMissedOlderBuilds notes the members of the older build that a new cluster's founders or leader
// have not heard from. The format is raised without them, as if they had stepped back.
func trackMissedOlderBuilds(in *Injector) {
	in.On.Greeted.Add(func(p *cluster.Process, from port.MemberID) {
		peers := cluster.Local[handshakes](p)
		*peers = append(*peers, from)
	})
	in.On.Elected.Add(func(p *cluster.Process) {
		if in.checks.Serving() || p.Seat.Reads != 0 {
			return
		}
		for _, s := range in.Seats {
			if s.Reads != 0 && !slices.Contains(*cluster.Local[handshakes](p), s.Peer.ID) {
				*downgraded(s) = true
			}
		}
	})
	// Founders cannot withdraw their pledges for an older build that responds too late.
	in.On.Reconfigured.Add(func(p *cluster.Process, _ cluster.Change) {
		if in.checks.Serving() || p.Member == nil || p.Member.Status().HistoryID == 0 {
			return
		}
		for _, s := range in.Seats {
			if s.Reads != 0 {
				*downgraded(s) = true
			}
		}
	})
}

var olderBuildExcuse = cluster.Excuse{
	Why:     verdict.OlderBuild.Name,
	Applies: func(s *cluster.Seat, err error, _ bool) bool { return upgradeIfOutdated(s, err) },
}

// upgradeIfOutdated says whether a member may end like this: its cluster has gone on, and it was started with an older build than before, or was removed and has not heard of that yet. Its
// operator starts the newer one.
func upgradeIfOutdated(s *cluster.Seat, err error) bool {
	if !errors.Is(err, node.ErrOutdated) || !bool(*downgraded(s)) && !s.Removed {
		return false
	}
	s.Cluster.Counts.TooOld++
	upgrade(s)
	return true
}
