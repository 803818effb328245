package fault

import (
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
