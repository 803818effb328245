package fault

import (
	"errors"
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

var markOldCopy = mark.New("the disks of a member are replaced by an old copy, while all members are down")

// oldCopy is what the disks of a seat held at one time.
type oldCopy struct {
	seat   *cluster.Seat
	wiped  uint64 // how often the seat had lost its disks then
	images []*world.Image
	// restorePromises resets the seat's promises to those of the copy.
	restorePromises func()
}

// aged is what an old copy lacks.
type aged struct {
	// lost is the newest incarnation of which the copy knows nothing. A run with this number or a lower one is one that was lived before.
	lost uint64
	// behind is where the others' logs ended when the copy was put there. Until the member has the log up to there, it lacks what it had
	// acknowledged. 0: it lacks nothing.
	behind uint64
}

// messagesGone is the longest time that messages are under way. An old copy is put back only after it. Otherwise a late message of a run that the copy
// knows nothing of would reach the run that takes its place: members do not tell two runs of one incarnation apart, and do not promise to.
const messagesGone = 6 * time.Second

// oldCopies copy a member's disks while it is down, and put the copy back later, while all members are down. No member remembers then what that
// one had acknowledged. The others are level at that time, so nothing that the copy has forgotten was promised by this member alone, neither entries
// nor votes: see fits. What is left is for the member to find out: that it lives a part of its life twice. It may end because of that. Its
// next start is refused; then the verdict is erased, and it starts with what it has.
func oldCopies(r *Injector, f *strike) bool {
	s, later := f.anybody("who"), f.time("back", 2*time.Second, 15*time.Second)
	course := f.course("old copy")
	if !sound(s) {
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
	c := &oldCopy{seat: s, wiped: DisksOf(s).wiped, restorePromises: check.SavePromises(s)}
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

// returnTo waits until all members are level, stops them all, and puts a copy back.
func returnTo(r *Injector, c *oldCopy, chance *prng.Source) {
	r.clients.QuietUntil = max(r.clients.QuietUntil, r.Now()+int64(levelTries*levelPause))
	tries := levelTries
	var wait func()
	wait = func() {
		tries--
		switch {
		case r.Healed || c.wiped != DisksOf(c.seat).wiped:
		case allLevel(r):
			stopAll(r, chance)
			r.After(messagesGone+chance.Duration(0, 3*time.Second), func() { putBack(r, c, chance) })
		case tries > 0:
			r.After(levelPause, wait)
		}
	}
	r.After(2*levelPause, wait)
}

// allLevel says whether all members live and know of the same, as far as they say.
func allLevel(r *Injector) bool {
	var first node.Status
	for i, s := range r.Seats {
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

// stopAll ends all members. They stay down until putBack.
func stopAll(r *Injector, chance *prng.Source) {
	r.Story.Say("all members are stopped, for an old copy to be put back")
	for _, s := range r.Seats {
		s.Crash(chance.Permille(500))
		s.StartPlanned = true
	}
}

// putBack puts a copy in the place of what its member has, where that fits, and starts all members. Its member comes first, and is asked for
// something before it hears of a leader. What it had may be put back later in the same way, as from an operator who sees the mistake.
func putBack(r *Injector, c *oldCopy, chance *prng.Source) {
	again, later := chance.Permille(400), chance.Duration(2*time.Second, 15*time.Second)
	if r.Healed {
		return // all come back anyway
	}
	if at := fits(r, c.seat); at != nil {
		s := c.seat
		r.Story.Highlight("%s's disks revert to an old copy; it had reached incarnation %d",
			s.Name, at.lost)
		markOldCopy.Hit()
		newest := copyDisks(s)
		for i, name := range cluster.DiskNames {
			s.Host.Disk(name).Restore(c.images[i])
		}
		c.restorePromises()
		DisksOf(s).forgot, s.Behind, DisksOf(s).older = max(DisksOf(s).forgot, at.lost), at.behind, nil
		DisksOf(s).owed, s.LacksUpTo = nil, r.checks.Next
		keepValues(r.Cluster)
		if again {
			r.After(later, func() { returnTo(r, newest, chance) })
		}
	}
	c.seat.StartPlanned = false
	c.seat.Start(false)
	for _, s := range r.Seats {
		if s != c.seat {
			s.StartPlanned = false
			s.StartSoon()
		}
	}
}

// fits says whether an old copy may take the place of a seat's disks, so that raft can still keep all that was promised; nil: it may not.
//
// Entries: all other members have the same log, durably. A majority has one of them in it, so whatever may be committed is in all of them, and the
// seat is one that lags. Votes: all members are in the same term, durably, and the others' logs end with an entry of it. So nobody campaigns in
// that term or an earlier one but the seat, which gets no vote in it with a log that ends before that term.
func fits(r *Injector, s *cluster.Seat) *aged {
	var first *wal.Summary
	var at aged
	for _, o := range r.Seats {
		if o.Host.Up() || o.Unready() || DisksOf(o).Harm != nil {
			return nil
		}
		sum, err := wal.Verify(o.Host.Disk("wal").Durable())
		if err != nil {
			return nil
		}
		if first == nil {
			first = sum
		}
		if sum.Term != first.Term {
			return nil
		}
		if o == s {
			at.lost = sum.Incarnation
			continue
		}
		if at.behind == 0 {
			at.behind = sum.LastIndex
		}
		if sum.LastTerm != sum.Term || sum.LastIndex != at.behind || sum.LastIndex+1 < r.checks.Next {
			return nil
		}
	}
	return &at
}

// outdated says whether a member may end with this error: its disks are an old copy, and this run of it is one that was lived before.
func outdated(s *cluster.Seat, err error) bool {
	if DisksOf(s).forgot == 0 || !errors.Is(err, node.ErrStaleData) || !strings.Contains(err.Error(), "its data directory is an old copy") {
		return false
	}
	sum, unread := wal.Verify(s.Host.Disk("wal").Durable())
	return unread == nil && sum.Incarnation <= DisksOf(s).forgot
}

var markFoundOut = mark.New("a member finds out that its disks are an old copy, and ends")

var anOldCopy = cluster.Excuse{
	Why: "its disks are an old copy, and it lives a run twice",
	Applies: func(s *cluster.Seat, err error, starting bool) bool {
		is := outdated(s, err) && DisksOf(s).condemned
		if is && (starting || s.Cluster.Healed) {
			eraseVerdict(s) // safe here: see fits
		}
		markFoundOut.HitIf(is)
		return is
	},
}
