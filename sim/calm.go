package sim

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/requests"
)

// calm is a time, after all trouble, in which clients go on and nothing goes wrong: no fault, no lost message, a leader that stands. So whatever is asked
// then, or owed, has to come within a bound. Nothing else in a run can tell an answer that never comes from one that a fault has cost.
type calm struct {
	linearizability.Calm
	on      bool
	opsMost int // of the whole history
	waits   []requests.Wait
	// stalls is until when a member is to stand still for a moment; 0: none is.
	stalls int64
}

const (
	// calmWithin is the bound. A lost message is not sent again before an election timeout, but none is lost. What takes longest is a log's write on a slow
	// disk, several of them in a row, on two members.
	calmWithin = 3 * time.Second
	// calmOps is how many requests clients make in that time, at most.
	calmOps = 80
)

// calms lets clients go on for a while without any trouble, in some runs.
func (r *Run) calms() {
	chance := r.world.Stream("calm")
	if r.failure != nil || !chance.Permille(500) {
		return
	}
	fair := r.setup.Fair
	defer func() {
		r.setup.Fair = fair
		r.world.Net().SetWeather(fair)
	}()
	r.setup.Fair.Loss = 0 // also for what sets the weather anew, such as the end of a storm
	r.world.Net().SetWeather(r.setup.Fair)
	if r.setup.DiskMost > r.electionTimeout()/16 {
		// One write of the log is up to a dozen accesses of the disk. Where it takes an election timeout, the member takes its disk for stalled, and sends readers elsewhere.
		r.pace(50)
		defer r.pace(100)
	}
	if !r.settles() {
		return
	}
	c := &r.calm
	c.on, c.opsMost, c.From, c.Within = true, len(r.history)+calmOps, r.now(), int64(calmWithin)
	r.quiet = false
	r.story.say("a calm time begins")
	r.goOn()
	r.stallsBriefly()
	leaders := r.counts.Leaders
	r.advance(r.world.Now()+chance.Duration(8*time.Second, 16*time.Second), func() bool { return r.counts.Leaders != leaders })
	c.on, c.To, r.quiet = false, r.now(), true
	r.counts.Calm += uint64(c.To-c.From) / uint64(time.Second)
	r.story.say("the calm time ends")
	r.posts.rest()
}

// stallsBriefly has one member, or its disks, stand still for a moment of some calm times: too short for
// an election. From then on it is well again, and owes what any other does.
func (r *Run) stallsBriefly() {
	chance := r.world.Stream("brief stalls")
	if !chance.Permille(500) {
		return
	}
	s, most := r.seats[chance.Intn(len(r.seats))], r.electionTimeout()/4
	wait, d, disks := chance.Duration(time.Second, 4*time.Second), chance.Duration(most/4, most), chance.Permille(400)
	r.calm.stalls = r.now() + int64(wait+d)
	r.faultAfter(wait, func() {
		if s.now == nil || !r.calm.on {
			return
		}
		r.story.say("%s stands still for %v (only its disks: %v)", s.name, d, disks)
		epoch, slow := s.host.Epoch(), s.host.Slowness()
		if disks {
			s.host.SetSlowness(max(slow, int(25*d/r.setup.DiskMost)))
		} else {
			s.host.Pause()
		}
		r.faultAfter(d, func() {
			s.resume(epoch)
			if disks {
				s.host.SetSlowness(slow)
			}
			r.calm.Stalled = r.now()
		})
	})
}

// pace has all disks take so many hundredths of their usual time.
func (r *Run) pace(percent int) {
	for _, s := range r.seats {
		s.host.SetSlowness(percent)
	}
}

// settles waits until a leader has stood for some election timeouts.
func (r *Run) settles() bool {
	election := r.setup.Node.TickInterval * time.Duration(r.setup.Node.ElectionTicks)
	for range 5 {
		leaders := r.counts.Leaders
		if !r.advance(r.world.Now()+4*election, func() bool { return r.counts.Leaders != leaders }) {
			return r.failure == nil && r.leader() != nil
		}
	}
	return false
}

// goOn has clients of each kind do in the calm time what they did while there was trouble.
func (r *Run) goOn() {
	if !r.has(calmClients) {
		return
	}
	r.adding = calmClients
	for range 2 {
		r.addClient().think()
	}
	for _, w := range r.watchers {
		w.actSoon()
	}
	r.addStranger(1)
	r.addHolder(10)
	r.addCrowds()
	for i := range 2 {
		r.addLocker(10 + i)
		r.addCandidate(10 + i)
	}
	r.addSharer(2, lockName)
	r.addSharer(3, electionName)
}

// ended says whether clients are to begin nothing more, as trouble is over.
func (r *Run) ended() bool { return r.healed && !r.calm.on }

// full says whether the history is as long as it may be.
func (r *Run) full() bool {
	if r.calm.on {
		return len(r.history) >= r.calm.opsMost
	}
	return len(r.history) >= r.setup.OpsMost
}

// patience is how long a client waits, from now on, that wanted to wait for d. In calm times it waits at
// least until the answer has to be there, which may be later where a member stands still.
func (c *calm) patience(now int64, d time.Duration) time.Duration {
	if !c.on {
		return d
	}
	return max(d, time.Duration(max(c.stalls-now, 0))+calmWithin+time.Second)
}

// came notes what came of a call.
func (c *calm) came(e *errand, p reply, now int64) {
	if !c.on || e.asked < c.From || e.forOthers || e.hasty {
		return
	}
	w := requests.Wait{What: fmt.Sprintf("a call of client %d at %s", e.conn.id, e.to.name), Asked: e.asked, Ended: now, Came: p.got || p.refused}
	switch v := p.value.(type) {
	case error:
		w.Refuse = v
	case answer:
		w.Refuse = v.err
	}
	if p.stalled {
		w.Refuse = nil // a disk can be that slow without a fault. Then the member refuses reads soon, so that clients ask another one
	}
	c.waits = append(c.waits, w)
}
