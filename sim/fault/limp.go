package fault

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
)

// limps make members slow at one thing only: at the work of one lane, or in the messages of one class, or of all, that one of them sends to another.
func limps(r *Injector, f *strike) bool {
	s, to := f.victim("who"), f.anybody("to")
	disk, lane, percent := f.yes("disk", 500), f.below("lane", len(cluster.Lanes)), int(f.between("percent", 1_000, 200_000))
	d, late := f.duration(), f.time("late", 20*time.Millisecond, 3*time.Second)
	one, class := f.yes("one", 700), port.Class(f.below("class", int(port.Bulk)+1))
	if s == nil || !disk && s == to {
		return false
	}
	if disk {
		r.Story.Highlight("%s's %s I/O is %dx slower for %v",
			s.Name, laneName(lane), percent/100, d)
		s.Host.Limp(lane, percent)
	} else {
		r.Story.Highlight("%s messages from %s to %s are delayed by %v for %v",
			allOrSome(!one), s.Name, to.Name, late, d)
		if one {
			r.Story.Say("only messages of class %d are delayed", class)
		}
		for c := port.Urgent; c <= port.Bulk; c++ {
			if c == class || !one {
				r.World.Net().SetDrag(s.Host, to.Host, c, late)
			}
		}
	}
	r.After(d, func() { endLimps(r) })
	return true
}

// slowWALs make one member's WAL slow, so that it applies entries long before it fsyncs them. Then
// that member, or all members, lose power.
func slowWALs(r *Injector, f *strike) bool {
	s, percent, d := f.victim("who"), int(f.between("percent", 1_000, 20_000)), f.duration()
	all := f.yes("all", 600)
	if s == nil {
		return false
	}
	r.Story.Highlight("%s's WAL is %dx slower for %v", s.Name, percent/100, d)
	s.Host.Limp(slices.Index(cluster.Lanes, "WALLane"), percent)
	r.After(d, func() {
		s.Host.Heal()
		for _, other := range r.Seats {
			if !r.Healed && other.Host.Up() && (all || other == s) {
				r.Story.Highlight("%s loses power", other.Name)
				other.Crash(true)
				other.StartSoon()
			}
		}
	})
	return true
}

func endLimps(r *Injector) {
	for _, a := range r.Seats {
		a.Host.Heal()
		for _, b := range r.Seats {
			for class := port.Urgent; class <= port.Bulk; class++ {
				r.World.Net().SetDrag(a.Host, b.Host, class, 0)
			}
		}
	}
}
