package fault

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// fatalErrors lists the operations whose failure may end a running member. After any other, it must
// go on. No read is among them.
var fatalErrors = []struct {
	lane, filePrefix string
	// ops is nil for all that change the disk. during is part of the member's error message.
	ops    []string
	during string
	// noSpace is set if a full disk is fatal too.
	noSpace bool
}{
	{lane: "WALLane", noSpace: true},
	{lane: "WatermarkLane", noSpace: true},
	// A value file's state is unknown afterwards, and the next snapshot would reference it.
	{lane: "SnapshotLane", filePrefix: check.ValuePrefix, ops: []string{"create", "write", "sync"}},
	{lane: "SnapshotLane", during: "value", ops: []string{"syncdir"}},
	// The member has no other way to catch up.
	{lane: "SnapshotLane", during: "receive a snapshot"},
}

// mayEndMember reports whether fatalErrors allows an exit with err, which the site has caused.
func mayEndMember(site world.Site, err error) bool {
	if site.Lane == world.NoLane || site.Lane >= len(cluster.Lanes) ||
		slices.Contains([]string{"read", "open", "list"}, site.Op) {
		return false
	}
	for _, f := range fatalErrors {
		if f.lane == cluster.Lanes[site.Lane] && strings.HasPrefix(site.File, f.filePrefix) &&
			(f.ops == nil || slices.Contains(f.ops, site.Op)) &&
			strings.Contains(err.Error(), f.during) && (f.noSpace || !errors.Is(err, port.ErrNoSpace)) {
			return true
		}
	}
	return false
}

// isDiskError reports whether err wraps an error that the member's disk has returned to this
// process.
func isDiskError(s *cluster.Replica, err error) bool {
	_, injected := world.SiteOf(err)
	return injected && s.Refusals() > s.RefusalsAtStart && !errors.Is(err, wal.ErrCorrupt)
}

var diskErrorExit = cluster.AllowedExit{
	Exemption: skips.DiskError.Name,
	Applies: func(s *cluster.Replica, err error, starting bool) bool {
		cause, _ := world.SiteOf(err)
		switch {
		case !isDiskError(s, err):
			return false
		case starting: // a start needs no space for value files
			return !errors.Is(err, port.ErrNoSpace) || !strings.HasPrefix(cause.File, check.ValuePrefix)
		case mayEndMember(cause, err):
			s.Cluster.Counts.Failed++
			return true
		}
		s.Cluster.Story.Say("%s must survive an error in its %s", s.Name, describeSite(cause))
		return false
	},
}

func describeSite(s world.Site) string {
	lane := "other"
	if s.Lane >= 0 && s.Lane < len(cluster.Lanes) {
		lane = laneName(s.Lane)
	}
	return strings.TrimSpace(fmt.Sprintf("%s lane: %s %s", lane, s.Op, s.File))
}

// injectSiteErrors fails a share of a member's sites: always, sometimes or once. It mostly spares
// those that end the member, as a restart would reset whatever the other errors have left behind.
func injectSiteErrors(in *Injector, f *injection) bool {
	s, share, d := f.runningMember("who"), 50<<f.intn("share", 4), f.duration()
	fatal, once, permille := f.boolean("fatal", 200), f.boolean("once", 500), 1000>>f.intn("rarely", 3)
	rng := f.forkRNG("sites")
	if s == nil {
		return false
	}
	in.Story.Highlight("%d%% of the kinds of %s's disk operations fail for %v", share/10, s.Name, d)
	salt, failing := rng.Uint64(), map[world.Site]bool{} // never iterated
	fails := func(site world.Site) bool {
		selected, known := failing[site]
		if !known {
			selected = prng.New(salt, fmt.Sprint(site)).Permille(share) &&
				(fatal || !mayEndMember(site, errors.New("")))
		}
		hit := selected && rng.Permille(permille)
		failing[site] = selected && !(hit && once)
		if hit {
			in.Counts.SiteErrors++
			in.Story.Say("%s gets an I/O error in its %s", s.Name, describeSite(site))
		}
		return hit
	}
	for _, disk := range cluster.DiskNames {
		in.Effects.FailSites(s.Host, disk, fails).For(d)
	}
	return true
}
