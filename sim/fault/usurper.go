package fault

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
)

type usurper struct {
	*Injector
	onLeader func(*cluster.Process) // nil: leaders are left alone
}

func newUsurpers(r *Injector) actions {
	u := &usurper{Injector: r}
	r.On.Elected.Add(func(p *cluster.Process) {
		if u.onLeader != nil {
			u.onLeader(p)
		}
	})
	return actions{strike: u.usurpers, mend: u.endUsurpers}
}

// usurpers crash leaders as soon as they are elected, one after the other. So terms grow, votes are given and lost, and logs come to differ.
func (r *usurper) usurpers(f *strike) bool {
	kills, cutOff := 1+f.below("more", 3), f.yes("cut-off", 600)
	if f.yes("slow", 400) {
		// It may be elected before its own vote is durable.
		slow := f.anybody("who")
		percent, d := int(f.between("percent", 500, 5000)), f.time("slow-for", 2*time.Second, 8*time.Second)
		r.Story.Highlight("%s's disk is %dx slower for %v", slow.Name, percent/100, d)
		slow.Host.SetSlowness(percent)
		r.After(d, func() { slow.Host.SetSlowness(100) })
	}
	if l := r.Leader(); l != nil && cutOff && len(r.Seats) > 1 {
		d := f.time("cut-off-for", time.Second, 6*time.Second)
		r.Story.Highlight("leader %s is isolated for %v", l.Name, d)
		r.Counts.Partitions++
		l.Isolate(true)
		r.After(d, func() {
			r.Story.Say("%s is back on the network", l.Name)
			l.Isolate(false)
		})
	}
	r.onLeader = func(res *cluster.Process) {
		s, power := res.Seat, f.rest().Permille(500)
		wait := f.rest().Duration(0, 20*time.Millisecond)
		if f.rest().Permille(300) {
			wait = f.rest().Duration(0, 200*time.Millisecond)
		}
		if kills--; kills == 0 {
			r.endUsurpers()
		}
		r.After(wait, func() {
			if s.Process == res && !r.Healed {
				r.Story.Highlight("%s %s just after winning an election", s.Name, dies(power))
				s.Crash(power)
				s.StartSoon()
			}
		})
	}
	return true
}

func (r *usurper) endUsurpers() { r.onLeader = nil }
