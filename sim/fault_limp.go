package sim

import (
	"reflect"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
)

// limps make members slow at one thing only: at the work of one lane, or in the messages of one class, or of all, that one of them sends to another.
func (r *Run) limps(f *strike) bool {
	s, to := f.victim("who"), f.anybody("to")
	disk, lane, percent := f.yes("disk", 500), f.below("lane", len(lanes)), int(f.between("percent", 1_000, 200_000))
	d, late := f.duration(), f.time("late", 20*time.Millisecond, 3*time.Second)
	one, class := f.yes("one", 700), port.Class(f.below("class", int(port.Bulk)+1))
	if s == nil || !disk && s == to {
		return false
	}
	if disk {
		r.story.say("the %s of %s is %d times slower for %v", lanes[lane], s.name, percent/100, d)
		s.host.Limp(lane, percent)
	} else {
		r.story.say("messages from %s to %s are %v late for %v (class %d only: %v)", s.name, to.name, late, d, class, one)
		for c := port.Urgent; c <= port.Bulk; c++ {
			if c == class || !one {
				r.world.Net().SetDrag(s.host, to.host, c, late)
			}
		}
	}
	r.faultAfter(d, r.endLimps)
	return true
}

func (r *Run) endLimps() {
	for _, a := range r.seats {
		a.host.Heal()
		for _, b := range r.seats {
			for class := port.Urgent; class <= port.Bulk; class++ {
				r.world.Net().SetDrag(a.host, b.host, class, 0)
			}
		}
	}
}

// lanes names the lanes of a member: the fields of its ports that are such. A life makes them in
// this order.
var lanes = func() (names []string) {
	for field := range reflect.TypeFor[node.Ports]().Fields() {
		if field.Type == reflect.TypeFor[port.Lane]() {
			names = append(names, field.Name)
		}
	}
	return names
}()
