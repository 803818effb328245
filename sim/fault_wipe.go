package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/prng"
)

// diskState is what the run knows of a seat's disks. No member is asked for it.
type diskState struct {
	// restore puts the disks back that a wipe has taken away. It is nil where none was taken away, or where a member has begun anew since, so that
	// the old disks are worthless.
	restore func()
	// known: when its disks were emptied, a request of this seat was in the log, so that every later leader knows it.
	known bool
	// took: a member has applied an entry beyond those that found the cluster, from the present disks.
	took bool
	// lost is where the log ended when its disks were lost or became an old copy. Until a member has applied
	// all up to there, it lacks something that was committed. 0: it lacks nothing.
	lost uint64
	// late: its first start comes later than the others'.
	late time.Duration
	// wiped is how often its disks were lost.
	wiped uint64
	aged  aged
}

// unready says that a seat's disks may hold less than its members have promised, or hold nothing yet.
func (d *diskState) unready() bool { return d.restore != nil || !d.took || d.aged.behind > 0 }

// pickLate has a minority of the members start for the first time when the others have begun, in some runs: soon after, or much later.
func (r *Run) pickLate() {
	chance := r.world.Stream("late starts")
	n := chance.Intn((len(r.seats)+1)/2 + 1)
	if !chance.Permille(200) || !r.setup.LateStarts {
		return
	}
	n = min(n, (len(r.seats)-1)/2)
	first := chance.Intn(len(r.seats))
	for i := range n {
		wait := chance.Duration(0, 3*time.Second)
		if chance.Permille(500) {
			wait = chance.Duration(3*time.Second, 60*time.Second)
		}
		s := r.seats[(first+i)%len(r.seats)]
		s.late = wait
		r.counts.Late++
		r.story.say("%s is to start %v late", s.name, wait)
	}
}

// pickWipes draws how often members lose their disks. In some of these runs clients know of a few
// members only.
func (c *Setup) pickWipes() {
	s := prng.New(c.Seed, "wipes")
	d := s.Duration(2*time.Second, 30*time.Second)
	if !s.Permille(300) {
		return
	}
	if c.Members >= 3 && s.Permille(400) {
		c.Asked = 1 + s.Intn(c.Members-1)
		d /= 3
	}
	c.Faults["wipe"] = d
}

// wipeEarly has a member lose its disks in the first seconds of some runs.
func (r *Run) wipeEarly(f *fault) {
	if r.follows == nil && f.strikes.Permille(600) {
		r.faultAfter(f.strikes.Duration(time.Second, 8*time.Second), func() { r.strike(f, nil) })
	}
}

// wipes empty the disks of members, of a minority at a time. Such a member must not come back as if
// it were new. Often another member lags at that time and the leader goes down for a while, so that
// the members that are there lack what was acknowledged. Some wipes come very early, when no
// request of the member is in the log by which the others could know it.
func (r *Run) wipes(f *strike) bool {
	power, alone, stranger := f.yes("power", 700), f.yes("alone", 400), f.yes("stranger", 500)
	lag, away := f.time("lag", 200*time.Millisecond, 4*time.Second), f.time("away", time.Second, 15*time.Second)
	seats := r.voters()
	if len(seats) < 3 {
		return false
	}
	n, next := f.below("who", len(seats)), f.below("next", len(seats)-1)
	if stranger || r.setup.Asked > 0 {
		n = r.stranger(seats, n)
	}
	s, laggard := seats[n], seats[(n+1+next)%len(seats)]
	if alone {
		return r.wipe(s, power)
	}
	r.story.say("%s is cut off, and then %s is to lose its disks", laggard.name, s.name)
	r.isolate(laggard, true)
	r.faultAfter(lag, func() {
		if l := r.leader(); l != nil && l != s && l != laggard && !r.healed && r.wipe(s, power) {
			r.story.say("%s, who leads, is down for %v", l.name, away)
			l.crash(power)
			l.comeback = true
			r.faultAfter(away, func() { l.boot(false) })
		}
		r.isolate(laggard, false)
	})
	return true
}

// stranger returns the first of some members, from n on, of whom no request is in the log, n if there is none.
func (r *Run) stranger(seats []*seat, n int) int {
	for i := range seats {
		if at := (n + i) % len(seats); r.checks.newest[uint64(seats[at].peer.ID)] == 0 {
			return at
		}
	}
	return n
}

// wipe empties a seat's disks, if all that was promised is on the disks of a majority without them. It says whether it did.
func (r *Run) wipe(s *seat, power bool) bool {
	unready, voters := 1, r.voters()
	for _, o := range voters {
		if o != s && o.unready() {
			unready++
		}
	}
	for _, o := range r.seats {
		if o.removed && !o.joined && !o.gone && o.restore != nil {
			unready++ // it would found the cluster anew, together with another one that has nothing
		}
	}
	if unready > (len(voters)-1)/2 || !slices.Contains(voters, s) || s.restore != nil || s.lives == 0 || s.diskFault {
		return false
	}
	if r.couldFoundAnew(s) {
		return false
	}
	r.empty(s, power)
	return true
}

// couldFoundAnew says whether a majority of the founders would have nothing, if s lost its disks.
// In a cluster that has grown they are a minority of the voters. But cut off from the others, they
// can't tell that from their first start (node/members.md).
func (r *Run) couldFoundAnew(s *seat) bool {
	empty := 0
	for _, o := range r.seats {
		if !o.joined && !o.gone && (o == s || o.restore != nil || !o.took) {
			empty++
		}
	}
	return !s.joined && empty > r.setup.Members/2
}

// empty takes a seat's disks away, and starts the member again with empty ones.
func (r *Run) empty(s *seat, power bool) {
	r.story.say("%s loses its disks", s.name)
	r.counts.Wiped++
	s.crash(power)
	s.harm, s.older = nil, nil
	s.wiped++
	restore, took := s.host.Wipe(), s.took
	s.restore = func() { restore(); s.took = took }
	s.took, s.known = false, r.checks.newest[uint64(s.peer.ID)] != 0
	s.lost = r.checks.next
	r.keepValues()
	s.bootSoon()
}

// refused is what follows when a member does not start because others know it: its operator tries again with the empty disks, or puts back
// the old ones.
func (s *seat) refused(chance *prng.Source) {
	s.run.counts.Barred++
	often := 300
	if s.run.setup.Asked > 0 {
		often = 850 // until nobody remembers
	}
	again := chance.Permille(often)
	if again && !s.run.healed {
		return
	}
	s.putDisksBack()
}

// putDisksBack undoes a wipe. The member must be down.
func (s *seat) putDisksBack() {
	s.run.story.say("%s gets its disks back", s.name)
	s.restore()
	s.restore, s.known, s.lost = nil, false, 0
	s.run.keepValues()
}

// applies notes that a member of this seat applies an entry.
func (s *seat) applies(index uint64) {
	if s.restore != nil {
		s.run.story.say("%s has begun anew", s.name)
		s.run.counts.LetIn++
		if s.known {
			s.run.fail(&Failure{Promise: "no member comes back without its data", Story: s.name +
				" has lost its disks, and serves again as if it were new, though the others know it"})
		}
		s.restore = nil
	}
	s.took = s.took || index > uint64(len(s.run.seats))
	if index >= s.aged.behind {
		s.aged.behind = 0
	}
	if index >= s.lost {
		s.lost = 0
	}
}

// forgetful says whether a member may end like this because its disks were emptied.
func (s *seat) forgetful(err error) bool {
	return s.restore != nil && errors.Is(err, node.ErrBootstrapped)
}
