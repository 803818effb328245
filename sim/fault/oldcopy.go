package fault

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

var (
	markOldCopy = mark.New(
		"the disks of a member are replaced by an old copy, while all members are down")
	markOldCopyLive = mark.New("the disks of a member are replaced by an old copy, while others run")
)

// oldCopy is what the disks of a seat held at one time.
type oldCopy struct {
	seat   *cluster.Seat
	era    uint64 // Disks.era at that time
	images []*world.Image
	// restorePromises resets the seat's promises to those of the copy.
	restorePromises func()
}

// messagesGone is the longest time that messages are under way. A member stays down that long before
// it gets an old copy: that repeats an incarnation, and would take a late response for its own.
const messagesGone = 6 * time.Second

// oldCopies copies a member's disks while it is down, and puts the copy back later. forgotten.go
// has what a run excuses then, and evidence.go what the members still owe.
func oldCopies(r *Injector, f *strike) bool {
	s, later := f.anybody("who"), f.time("back", 2*time.Second, 15*time.Second)
	course := f.course("old copy")
	if !sound(s) || len(r.Voters()) < 3 {
		return false
	}
	r.Story.Highlight("%s is killed, and its disks are copied", s.Name)
	s.Crash(false)
	c := copyDisks(s)
	s.StartSoon()
	r.After(later, func() { returnTo(r, c, course) })
	return true
}

// sound says whether a member lives, and nothing is wrong with it or with its disks.
func sound(s *cluster.Seat) bool {
	return s.Process != nil && !s.Process.Failed && !s.Host.Paused() && !s.Stopping && !DisksOf(s).DiskFault && DisksOf(s).Harm == nil && !s.Unready()
}

func copyDisks(s *cluster.Seat) *oldCopy {
	c := &oldCopy{seat: s, era: DisksOf(s).era, restorePromises: check.SavePromises(s)}
	for _, name := range cluster.DiskNames {
		c.images = append(c.images, s.Host.Disk(name).Image())
	}
	return c
}

// levelTries and levelPause bound the wait until all members are level, while clients are quiet.
const (
	levelTries = 20
	levelPause = 200 * time.Millisecond
)

// returnTo stops the copy's member, or all members, and then puts the copy back. Either another
// member lags, so that the old copy could elect it, or all are level, so that none notices a gap.
func returnTo(r *Injector, c *oldCopy, chance *prng.Source) {
	if r.Healed {
		return
	}
	all := chance.Permille(600)
	if all && chance.Permille(600) {
		whenLevel(r, func() { stopForCopy(r, c, true, chance) })
		return
	}
	laggard := r.Seats[chance.Intn(len(r.Seats))]
	laggard.Isolate(true)
	r.After(chance.Duration(0, 2*time.Second), func() {
		laggard.Isolate(false)
		stopForCopy(r, c, all, chance)
	})
}

// whenLevel has clients pause, and calls then once all members are level, or after levelTries.
func whenLevel(r *Injector, then func()) {
	r.clients.QuietUntil = max(r.clients.QuietUntil, r.Now()+int64(levelTries*levelPause))
	tries := levelTries
	var wait func()
	wait = func() {
		tries--
		if tries == 0 || allLevel(r) {
			then()
			return
		}
		r.After(levelPause, wait)
	}
	r.After(2*levelPause, wait)
}

// allLevel says whether all members live and know of the same, as far as they say.
func allLevel(r *Injector) bool {
	var first node.Status
	for i, s := range r.Present() {
		if !sound(s) {
			return false
		}
		st := s.Process.Member.Status()
		if i == 0 {
			first = st
		}
		if st.Leader == 0 || st.Term != first.Term || st.Applied != first.Applied || st.Committed != st.Applied {
			return false
		}
	}
	return true
}

// stopForCopy stops the copy's member, or all, until putBack.
func stopForCopy(r *Injector, c *oldCopy, all bool, chance *prng.Source) {
	if r.Healed || !fits(r, c) {
		return
	}
	stopped := []*cluster.Seat{c.seat}
	if all {
		stopped = r.Present()
	}
	r.Story.Say("%v are stopped, for an old copy of %s to be put back", stopped, c.seat.Name)
	for _, s := range stopped {
		s.Crash(chance.Permille(500))
		s.StartPlanned = true
	}
	epoch := c.seat.Host.Epoch()
	r.After(messagesGone+chance.Duration(0, 3*time.Second), func() {
		if r.Healed {
			return // all come back anyway
		}
		if c.seat.Host.Epoch() == epoch && fits(r, c) {
			putBack(r, c, chance)
		}
		// It comes first, so that it gets requests before it hears of a leader.
		c.seat.Start(false)
		for _, s := range stopped {
			if s != c.seat {
				s.StartPlanned = false
				s.StartSoon()
			}
		}
	})
}

// fits reports whether the cluster still has all committed entries if a copy is put back.
func fits(r *Injector, c *oldCopy) bool {
	s, d := c.seat, DisksOf(c.seat)
	if c.era != d.era || s.Removed || s.PutBack != nil || d.Harm != nil || d.mess != nil {
		return false
	}
	forgets := func(o *cluster.Seat) bool {
		// A wiped member that the old rules admit again has forgotten too.
		return o != s && (o.Behind > 0 || o.Unready() && !r.hasDiskIDs())
	}
	return len(r.Voters()) >= 3 && !slices.ContainsFunc(r.Present(), forgets)
}

// putBack replaces the disks of a stopped member by a copy. An operator who sees the mistake may put
// the newer ones back later, in the same way.
func putBack(r *Injector, c *oldCopy, chance *prng.Source) {
	s, d := c.seat, DisksOf(c.seat)
	had, err := wal.Verify(s.Host.Disk("wal").Durable())
	if err != nil {
		return
	}
	s.Crash(false) // a start may be waiting for its peers
	r.Story.Highlight("%s's disks revert to an old copy; it had reached incarnation %d",
		s.Name, had.Incarnation)
	live := slices.ContainsFunc(r.Seats, func(o *cluster.Seat) bool { return o.Process != nil })
	markOldCopy.HitIf(!live)
	markOldCopyLive.HitIf(live)
	newest := copyDisks(s)
	for i, name := range cluster.DiskNames {
		s.Host.Disk(name).Restore(c.images[i])
	}
	c.restorePromises()
	s.Behind = forget(r, s, had).Index
	s.LacksUpTo = r.checks.Next
	d.forgot = max(d.forgot, had.Incarnation)
	d.older = nil
	d.owed = nil
	r.quorumWiped = r.quorumWiped || r.hasDiskIDs()
	keepValues(r.Cluster)
	if chance.Permille(400) {
		r.After(chance.Duration(2*time.Second, 15*time.Second), func() { returnTo(r, newest, chance) })
	}
}

// mendOldCopies restarts the leaders if an old copy has not caught up. Raft never resends entries
// that a follower has acknowledged to the same leader.
func mendOldCopies(r *Injector) {
	endLull(r)
	if !slices.ContainsFunc(r.Seats, func(s *cluster.Seat) bool { return s.Behind > 0 }) {
		return
	}
	for _, s := range r.Seats {
		if s.Process != nil && s.Process.Role == node.Leader {
			s.Crash(false)
		}
	}
}

// outdated reports whether a member may end with this error: its disks are an old copy, and it lacks
// entries that it has acknowledged, or repeats an incarnation.
func outdated(s *cluster.Seat, err error) bool {
	switch {
	case DisksOf(s).forgot == 0 || !errors.Is(err, node.ErrStaleData):
		return false
	case strings.Contains(err.Error(), "knows that this member had acknowledged"):
		return s.Behind > 0
	case !strings.Contains(err.Error(), "its data directory is an old copy"):
		return false
	}
	sum, unread := wal.Verify(s.Host.Disk("wal").Durable())
	return unread == nil && sum.Incarnation <= DisksOf(s).forgot
}

var markFoundOut = mark.New("a member finds out that its disks are an old copy, and ends")

var anOldCopy = cluster.Excuse{
	Why: "its disks are an old copy, and it lives a run twice or lacks what it has acknowledged",
	Applies: func(s *cluster.Seat, err error, starting bool) bool {
		is := outdated(s, err) && DisksOf(s).condemned
		if is && (starting || s.Cluster.Healed) {
			eraseVerdict(s) // safe here: see forgotten.go
		}
		markFoundOut.HitIf(is)
		return is
	},
}
