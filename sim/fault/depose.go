package fault

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// deposals depose the leader at even intervals, in runs where nothing else goes wrong. Each leader has the time to do what it owes; what it did not
// write down is lost with it. It crashes, or is held still until there is another leader.
func deposals(r *Injector, f *strike) bool {
	still, d := f.yes("still", 400), f.duration()
	l := r.Leader()
	for _, s := range r.Seats {
		if s.Process == nil || s.Host.Paused() {
			return false
		}
	}
	switch {
	case l == nil:
		return false
	case still:
		r.Story.Highlight("leader %s is paused for %v", l.Name, d)
		l.Host.Pause()
		epoch := l.Host.Epoch()
		r.After(d, func() { l.Resume(epoch) })
	default:
		r.Story.Highlight("leader %s is killed", l.Name)
		l.Crash(false)
		l.StartSoon()
	}
	return true
}

// deposes says whether the run is one of those.
func deposes(r *Injector) bool { return r.Setup.Faults["depose"] > 0 }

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

// falseAlarms have members believe that their leader's process has ended, though it lives: as where a firewall refuses for a moment.
func falseAlarms(r *Injector, f *strike) bool {
	all, l, struck := f.yes("all", 300), r.Leader(), false
	for _, s := range r.Seats {
		hit, after := f.yes(nameIf(!all, "hits."+s.Name), 500), f.time("after."+s.Name, 0, 20*time.Millisecond)
		if l == nil || s == l || s.Process == nil || !all && !hit {
			continue
		}
		r.Story.Highlight("%s wrongly suspects that the leader has exited", s.Name)
		res := s.Process
		s.Host.Do(after, world.Fault, func() { res.Gone(l.Peer.ID) })
		struck = true
	}
	return struck
}
