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

// pickOlder draws what the older build reads. Most do not know users, and many are the last release.
func pickOlder(r *Injector) {
	r.checks.Older = format.Newest - 1
	switch prng.New(r.Setup.Seed, "how old").Weighted([]int{5, 3, 1}) {
	case 0:
		r.checks.Older = format.Users - 1
	case 1:
		r.checks.Older = format.Authors
	}
}

// PickMixed has some clusters begin with members of two builds, of which the older one reads fewer format versions.
func PickMixed(r *Injector, force bool) {
	chance := prng.New(r.Setup.Seed, "mixed")
	if mixed := chance.Permille(250) && r.Setup.OlderBuilds; !mixed && !force ||
		max(len(r.Seats), r.Setup.GrowTo) < 2 || format.Newest == format.Oldest {
		return
	}
	r.Setup.Faults["upgrade"] = r.Setup.Trouble / 12
	pickOlder(r)
	for _, s := range r.Seats {
		if chance.Permille(700) {
			s.Reads = r.checks.Older
			r.Story.Say("%s is of the older build", s.Name)
		}
	}
}

// upgrades start a member with the other build: as a rule with the newer one, now and then with the
// older one again.
func upgrades(r *Injector, f *strike) bool {
	s, back := f.anybody("who"), f.yes("back", 300)
	if older := s.Reads != 0; !sound(s) || older == back {
		return false
	}
	r.ChangeBuild(s, back)
	s.StartSoon()
	return true
}

// ChangeBuild ends a member, and gives its seat the newer build, or with back the older one.
func (r *Injector) ChangeBuild(s *cluster.Seat, back bool) {
	if back {
		stepBack(r, s)
	} else {
		upgrade(s)
	}
	s.Crash(false)
}

// upgradeAll ends the trouble with builds: in most runs all members are of the newer one then.
func upgradeAll(r *Injector) {
	if r.World.Stream("upgrade all").Permille(300) {
		return
	}
	for _, s := range r.Seats {
		if s.Reads != 0 {
			upgrade(s)
			s.Crash(false)
		}
	}
}

// stepBack gives the seat the older build, for its next start.
func stepBack(r *Injector, s *cluster.Seat) {
	r.Counts.SteppedBack++
	s.Reads, *steppedBack(s) = r.checks.Older, true
	r.Story.Highlight("%s is rolled back to the older build", s.Name)
}

// upgrade gives it the newer one.
func upgrade(s *cluster.Seat) {
	s.Cluster.Counts.Upgraded++
	s.Reads, *steppedBack(s) = 0, false
	s.Cluster.Story.Highlight("%s is upgraded", s.Name)
}

// stepped says that a seat's build is an older one than it had before. Such a member may find that
// its cluster has gone on meanwhile.
type stepped bool

func steppedBack(s *cluster.Seat) *stepped { return cluster.Local[stepped](s) }

// handshakes has the peers that have told a process which formats they read.
type handshakes []port.MemberID

// listenToBootstrap notes the members of the older build that a new cluster's founders or leader
// have not heard from. The format is raised without them, as if they had stepped back.
func listenToBootstrap(r *Injector) {
	r.On.Greeted.Add(func(p *cluster.Process, from port.MemberID) {
		heard := cluster.Local[handshakes](p)
		*heard = append(*heard, from)
	})
	r.On.Elected.Add(func(p *cluster.Process) {
		if r.checks.Serving() || p.Seat.Reads != 0 {
			return
		}
		for _, s := range r.Seats {
			if s.Reads != 0 && !slices.Contains(*cluster.Local[handshakes](p), s.Peer.ID) {
				*steppedBack(s) = true
			}
		}
	})
	// Founders cannot withdraw their pledges for an older build that responds too late.
	r.On.Reconfigured.Add(func(p *cluster.Process, _ cluster.Change) {
		if r.checks.Serving() || p.Member == nil || p.Member.Status().HistoryID == 0 {
			return
		}
		for _, s := range r.Seats {
			if s.Reads != 0 {
				*steppedBack(s) = true
			}
		}
	})
}

var olderBuild = cluster.Excuse{
	Why:     verdict.OlderBuild.Name,
	Applies: func(s *cluster.Seat, err error, _ bool) bool { return tooOld(s, err) },
}

// tooOld says whether a member may end like this: its cluster has gone on, and it was started with an older build than before, or was removed and has not heard of that yet. Its
// operator starts the newer one.
func tooOld(s *cluster.Seat, err error) bool {
	if !errors.Is(err, node.ErrOutdated) || !bool(*steppedBack(s)) && !s.Removed {
		return false
	}
	s.Cluster.Counts.TooOld++
	upgrade(s)
	return true
}
