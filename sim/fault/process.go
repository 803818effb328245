package fault

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/damage"
	"github.com/detcd/detcd/sim/internal/effect"
	"github.com/detcd/detcd/sim/world"
)

// crashes kills a member: the process alone, or the machine with what its disks had not synced.
func crashes(r *Injector, f *strike) bool {
	power, where, far := f.yes("power", 700), f.oneOf("where", 2, 3, 5, 1), f.below("far", 30)
	near, named := f.oneOf("near", 4, 4, 2, 1), f.oneOf("named", 1, 4, 4, 2)
	s := f.victim("who")
	if s == nil {
		return false
	}
	die := func() { crash(s, power, "") }
	// Most crashes come in the middle of disk work: it is rare that work is going on, and that is
	// when there is something to lose.
	switch where {
	case 0:
		die()
	case 1:
		s.Host.ArmFuse(named, true, die)
	case 2:
		s.Host.ArmFuse(near, false, die)
	case 3:
		s.Host.ArmFuse(far, false, die)
	}
	return true
}

// crash kills a member or cuts its power, and schedules its restart.
func crash(s *cluster.Seat, power bool, when string) {
	if s.Host.Up() {
		s.Cluster.Story.Highlight("%s %s"+when, s.Name, dies(power))
		s.Restart(power)
	}
}

// blackouts crash all members, or some of them, within a moment.
func blackouts(r *Injector, f *strike) bool {
	all := f.yes("all", 600)
	for _, s := range r.Seats {
		hit, power := f.yes(nameIf(!all, "hits."+s.Name), 700), f.yes("power."+s.Name, 900)
		if after := f.time("after."+s.Name, 0, 20*ms); all || hit {
			r.Effects.After(after, func() { crash(s, power, " in a correlated failure") })
		}
	}
	return true
}

// dies is the verb for a crash. Only a power loss affects unsynced writes.
func dies(power bool) string {
	if power {
		return "loses power"
	}
	return "is killed"
}

// restarts stops a member in good order and starts it again, as an upgrade does.
func restarts(r *Injector, f *strike) bool {
	s := f.victim("who")
	if s == nil || s.Stopping || s.Host.Paused() {
		return false
	}
	r.Stop(s, s.StartSoon)
	return true
}

// Stop has a member end in good order, and calls then when it has.
func (r *Injector) Stop(s *cluster.Seat, then func()) {
	r.Story.Highlight("%s shuts down gracefully", s.Name)
	s.Stopping = true
	r.Counts.Stops++
	res := s.Process
	s.Host.Do(0, world.Fault, func() {
		res.Member.Stop(func() {
			r.After(0, func() {
				if s.Process != res {
					return
				}
				r.Story.Say("%s has stopped", s.Name)
				r.clients.CloseDoor(res, then)
			})
		})
	})
}

// pauses holds a member still for a while: it keeps all it knows, and learns late how old it is.
func pauses(r *Injector, f *strike) bool {
	d := f.duration()
	if f.yes("long", 200) {
		d = f.time("long-for", 3*time.Second, 20*time.Second)
	}
	s := f.victim("who")
	if s == nil || s.Host.Paused() {
		return false
	}
	r.Story.Highlight("%s is paused for %v", s.Name, d)
	r.Effects.Pause(s.Host).For(d)
	return true
}

// dozes suspend members, as when a virtual machine is stopped: nothing happens there for a while, and the monotonic clock stands still, too. (Where the clock goes on, it
// is a pause.) A leader that wakes up believes that it leads, and that its leases have all their time left.
func dozes(r *Injector, f *strike) bool {
	d, s := f.duration(), f.victim("who")
	if s == nil || s.Host.Paused() {
		return false
	}
	r.Story.Highlight("%s is suspended for %v, with its clock stopped", s.Name, d)
	// As after an election, leases may then have more time left than before.
	r.Effects.Suspend(s.Host, func() { r.checks.Begun = append(r.checks.Begun, r.Now()) }).For(d)
	return true
}

func takeDown(s *cluster.Seat, power bool, d time.Duration) {
	s.Cluster.Story.Highlight("%s is down for %v", s.Name, d)
	s.Crash(power)
	s.StartAfter(d)
}

// sound reports whether a member runs, and nothing is wrong with it or with its disks.
func sound(s *cluster.Seat) bool {
	return s.Process != nil && !s.Process.Failed && !s.Host.Paused() && !s.Stopping &&
		s.Began && !damage.Damaged(s) &&
		!s.Cluster.Effects.Has(s.Host, effect.FullDisk, effect.FailingDisk)
}
