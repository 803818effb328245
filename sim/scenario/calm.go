package scenario

import (
	"time"

	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// Calm lets clients go on for a while without any trouble, in some runs.
func Calm(r *Run) {
	chance := r.World.Stream("calm")
	if r.Failure != nil || !chance.Permille(500) {
		return
	}
	lossless := r.Setup.Fair
	lossless.Loss = 0
	defer setWeather(r, lossless)()
	if r.Setup.DiskMost > r.Setup.ElectionTimeout()/16 {
		// One write of the log is up to a dozen accesses of the disk. Where it takes an election timeout, the member takes its disk for stalled, and sends readers elsewhere.
		pace(r, 50)
		defer pace(r, 100)
	}
	if !settles(r) {
		return
	}
	c := &r.Clients.Calm
	c.On, c.OpsMost, c.From, c.Within = true, len(r.Clients.History)+client.CalmOps, r.Now(), int64(client.CalmWithin)
	r.Clients.Quiet = false
	r.Clients.WidenWindows()
	r.Story.Highlight("steady load: responses must meet their deadlines")
	actor.JoinCalm(r.Actors)
	stallsBriefly(r)
	leaders := r.Counts.Leaders
	r.Advance(r.World.Now()+chance.Duration(8*time.Second, 16*time.Second), func() bool { return r.Counts.Leaders != leaders })
	c.On, c.To, r.Clients.Quiet = false, r.Now(), true
	r.Counts.Calm += uint64(c.To-c.From) / uint64(time.Second)
	r.Story.Say("the calm time ends")
	r.Clients.RestConnections()
}

// stallsBriefly has one member, or its disks, stand still for a moment of some calm times: too short for
// an election. From then on it is well again, and owes what any other does.
func stallsBriefly(r *Run) {
	chance := r.World.Stream("brief stalls")
	if !chance.Permille(500) {
		return
	}
	s, most := r.Seats[chance.Intn(len(r.Seats))], r.Setup.ElectionTimeout()/4
	wait, d, disks := chance.Duration(time.Second, 4*time.Second), chance.Duration(most/4, most), chance.Permille(400)
	r.Clients.Calm.Stalls = r.Now() + int64(wait+d)
	r.After(wait, func() {
		if s.Process == nil || !r.Clients.Calm.On {
			return
		}
		r.Story.Say("%s stands still for %v (only its disks: %v)", s.Name, d, disks)
		epoch, slow := s.Host.Epoch(), s.Host.Slowness()
		if disks {
			s.Host.SetSlowness(max(slow, int(25*d/r.Setup.DiskMost)))
		} else {
			s.Host.Pause()
		}
		r.After(d, func() {
			s.Resume(epoch)
			if disks {
				s.Host.SetSlowness(slow)
			}
			r.Clients.Calm.Stalled = r.Now()
		})
	})
}

// setWeather gives all links a weather until undo is called. It also holds for what sets the weather
// anew, such as the end of a storm.
func setWeather(r *Run, w world.Weather) (undo func()) {
	fair := r.Setup.Fair
	r.Setup.Fair = w
	r.World.Net().SetWeather(w)
	return func() { setWeather(r, fair) }
}

// pace has all disks take so many hundredths of their usual time.
func pace(r *Run, percent int) {
	for _, s := range r.Seats {
		s.Host.SetSlowness(percent)
	}
}

// settles waits until a leader has stood for some election timeouts.
func settles(r *Run) bool {
	election := r.Setup.Node.TickInterval * time.Duration(r.Setup.Node.ElectionTicks)
	for range 5 {
		leaders := r.Counts.Leaders
		if !r.Advance(r.World.Now()+4*election, func() bool { return r.Counts.Leaders != leaders }) {
			return r.Failure == nil && r.Leader() != nil
		}
	}
	return false
}
