package fault

import (
	"errors"
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/statemachine/format"
)

func listenToWipes(r *Injector) {
	r.On.Committed.Add(func(p *cluster.Process, e node.LogEntry) {
		applies(p.Seat, e.Index, e.Term > firstTerm)
	})
	r.On.Installed.Add(func(p *cluster.Process, s node.StateMark) { applies(p.Seat, s.Index, true) })
	r.On.Removed.Add(func(*cluster.Seat) {
		keepValues(r.Cluster)
		if r.Healed && !r.ByHand && r.wipesCostQuorum() { // a removal that was still under way
			r.After(0, func() { restoreQuorum(r) })
		}
	})
	r.On.Sending.Add(func(m cluster.Message) bool {
		s := m.From.Seat
		if !s.Began && node.MessageKind(m.Payload) == "raft" {
			participates(s)
		}
		return false
	})
}

// hasDiskIDs reports whether the cluster was bootstrapped in format 13 or later, so that all the
// properties of node/members.md hold. Otherwise wipes stay within what the older rules promise.
func (r *Injector) hasDiskIDs() bool {
	return format.Newest >= format.Admission && r.checks.Older == 0
}

var emptyDisks = cluster.Excuse{
	Why: "its disks were emptied, and others know it",
	Applies: func(s *cluster.Seat, err error, starting bool) bool {
		is := s.PutBack != nil && errors.Is(err, node.ErrBootstrapped)
		if is && starting && !s.Cluster.ByHand {
			refused(s, DisksOf(s).losses)
		}
		return is
	},
	Exited: func(s *cluster.Seat) {
		if !s.Cluster.ByHand {
			refused(s, DisksOf(s).losses)
		}
		s.StartSoon()
	},
}

// newWipes has a member lose its disks in the first seconds of some runs, too.
func newWipes(r *Injector) actions {
	return actions{strike: func(f *strike) bool { return wipes(r, f) }, begin: func(f *active) {
		if r.clients.Plan == nil && f.strikes.Permille(600) {
			r.After(f.strikes.Duration(time.Second, 8*time.Second), func() { r.strike(f, nil) })
		}
	}}
}

// wipes empty the disks of members, mostly of a minority. Such a member must not come back as if
// it were new. Often another member lags at that time and the leader goes down for a while, so that
// the members that are there lack what was acknowledged. Some wipes come very early, when no
// request of the member is in the log by which the others could know it.
func wipes(r *Injector, f *strike) bool {
	power, alone, stranger := f.yes("power", 700), f.yes("alone", 400), f.yes("stranger", 500)
	lag, away := f.time("lag", 200*time.Millisecond, 4*time.Second), f.time("away", time.Second, 15*time.Second)
	seats := r.Voters()
	if len(seats) < 3 {
		return false
	}
	n, next := f.below("who", len(seats)), f.below("next", len(seats)-1)
	if stranger || r.Setup.Asked > 0 {
		n = firstUnknown(r, seats, n)
	}
	s, laggard := seats[n], seats[(n+1+next)%len(seats)]
	if more := f.beside("quorum wipes"); more.yes("quorum", 200) && r.hasDiskIDs() {
		return wipeQuorum(r, more, laggard, power)
	}
	if alone {
		return r.Wipe(s, power)
	}
	r.Story.Highlight("%s is isolated, before an attempt to wipe %s", laggard.Name, s.Name)
	laggard.Isolate(true)
	r.After(lag, func() {
		if l := r.Leader(); l != nil && l != s && l != laggard && !r.Healed && r.Wipe(s, power) {
			r.Story.Highlight("leader %s is down for %v", l.Name, away)
			l.Crash(power)
			l.StartAfter(away)
		}
		laggard.Isolate(false)
	})
	return true
}

// firstUnknown returns the first of some members, from n on, of whom no request is in the log, n if there is none.
func firstUnknown(r *Injector, seats []*cluster.Seat, n int) int {
	for i := range seats {
		if at := (n + i) % len(seats); r.checks.Newest[uint64(seats[at].Peer.ID)] == 0 {
			return at
		}
	}
	return n
}

// Wipe empties a seat's disks, if all that was promised is on the disks of a majority without them. It says whether it did.
func (r *Injector) Wipe(s *cluster.Seat, power bool) bool {
	may := r.mayWipe(s)
	if may {
		r.Empty(s, power)
	}
	return may
}

// mayWipe reports whether a quorum is left without a member's disks.
func (r *Injector) mayWipe(s *cluster.Seat) bool {
	voters := r.Voters()
	if !canBeWiped(s) || !slices.Contains(voters, s) {
		return false
	}
	unready := 1
	for _, o := range voters {
		if o != s && o.Unready() {
			unready++
		}
	}
	if r.hasDiskIDs() {
		return unready <= (len(voters)-1)/2
	}
	for _, o := range r.Seats {
		if o.Removed && o.Joins == nil && !o.Gone && o.PutBack != nil {
			unready++ // it would found the cluster anew, together with another one that has nothing
		}
	}
	return unready <= (len(voters)-1)/2 && !couldFoundAnew(r, s)
}

// canBeWiped reports whether a seat has disks of its own, with which no other fault is busy.
func canBeWiped(s *cluster.Seat) bool {
	return s.PutBack == nil && s.Starts > 0 && !DisksOf(s).DiskFault && DisksOf(s).mess == nil
}

// couldFoundAnew reports whether a majority of the initial members could bootstrap a second history
// if s lost its disks. In a cluster that has grown, they may be a minority of the voters.
func couldFoundAnew(r *Injector, s *cluster.Seat) bool {
	candidates := 0
	for _, o := range r.Seats {
		empty := o == s || !o.Began
		if r.hasDiskIDs() {
			empty = (o == s || !DisksOf(o).initialized) && !o.Flags.JoinExisting
		}
		if o.Joins == nil && !o.Gone && empty {
			candidates++
		}
	}
	return s.Joins == nil && candidates > r.Setup.Members/2
}

// Empty takes a seat's disks away, and starts the member again with empty ones.
func (r *Injector) Empty(s *cluster.Seat, power bool) {
	r.Story.Highlight("%s's disks are wiped", s.Name)
	s.Crash(power)
	r.loses(s, s.Host.Wipe())
	s.StartSoon()
}

// loses notes that a seat's data is taken away, and what puts it back.
func (r *Injector) loses(s *cluster.Seat, restore func()) {
	d := DisksOf(s)
	r.Counts.Wiped++
	adjustFlagsToWipe(r, s)
	d.Harm = nil
	d.older = nil
	d.era++
	condemned := d.condemned
	d.condemned = false
	d.Known = s.Admitted || r.checks.Newest[uint64(s.Peer.ID)] != 0 ||
		d.initialized && r.hasDiskIDs()
	began := s.Began
	initialized := d.initialized
	restorePromises := check.SavePromises(s)
	s.PutBack = func() {
		restore()
		restorePromises()
		s.Began = began
		d.initialized = initialized
		d.condemned = condemned
	}
	check.ForgetPromises(s)
	s.Began = false
	d.initialized = false
	s.LacksUpTo = r.checks.Next
	keepValues(r.Cluster)
}

// refused is what follows when a member does not start because others know it: its operator has it
// repaired, tries again with the empty disks, or puts back the old ones.
func refused(s *cluster.Seat, chance *prng.Source) {
	s.Cluster.Counts.Barred++
	often := 300
	if s.Cluster.Setup.Asked > 0 {
		often = 850 // until nobody remembers
	}
	again := chance.Permille(often)
	if again && chance.Permille(600) {
		eraseVerdict(s)
	}
	if again && !s.Cluster.Healed || repairs(s, nil) {
		return
	}
	PutDisksBack(s)
}

// PutDisksBack undoes a wipe. The member must be down.
func PutDisksBack(s *cluster.Seat) {
	s.Cluster.Story.Say("%s gets its disks back", s.Name)
	s.PutBack()
	s.PutBack, DisksOf(s).Known, s.LacksUpTo = nil, false, 0
	keepValues(s.Cluster)
}

// participates notes that a member sends a Raft message or applies an entry.
func participates(s *cluster.Seat) {
	DisksOf(s).initialized = true
	if s.PutBack != nil && DisksOf(s).Known {
		s.Cluster.Failf("no member comes back without its data", "%s has lost its disks, and "+
			"takes part in Raft again under the same id", s.Name)
	}
}

// applies notes that a member of this seat applies an entry, or one that bootstraps the cluster.
func applies(s *cluster.Seat, index uint64, afterBootstrap bool) {
	if !s.Began {
		participates(s)
	}
	if s.PutBack != nil {
		s.Cluster.Story.Say("%s has begun anew", s.Name)
		s.Cluster.Counts.LetIn++
		s.PutBack = nil
	}
	s.Began = s.Began || afterBootstrap
	if index >= s.Behind {
		s.Behind = 0
	}
	if index >= s.LacksUpTo {
		s.LacksUpTo = 0
	}
}
