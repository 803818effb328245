package sim

import (
	"slices"
	"time"

	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// faultRow is something that goes wrong again and again while trouble lasts: a row of allFaults.
// The row is all that a run needs to know of it. Which seeds have it, what swarm.go switches off,
// what begins and is mended, and what is counted: all that follows.
type faultRow struct {
	name string
	// seeds is how many seeds of 1,000 have it, and every bounds the mean time between two strikes
	// there. Without them, other code sets Setup.Faults.
	seeds int
	every span
	// lasts bounds how long it lasts, for a strike that asks for that (strike.duration).
	lasts span
	// strike does it once, and schedules its own end. It says whether it did: there may be nobody
	// to strike.
	strike func(*Run, *strike) bool
	// mend ends whatever of it is still going on. It is called when trouble is over.
	mend func(*Run)

	// What follows is for a few kinds only.

	// members is how many there must be.
	members int
	// unless says that it does not go together with what else the run has.
	unless func(*Run) bool
	// begin is called once, when the fault begins.
	begin func(*Run, *fault)
	// steady: it comes at about even intervals.
	steady bool
	// always: swarm.go leaves it on.
	always bool
	// early: its rate is drawn from the set-up's own stream. Any other is drawn from the stream
	// `rate`, or from one with the name of the kind: so a new kind shifts no draw of a seed that is
	// kept for a bug.
	early bool
	rate  string
}

// span is a time that is drawn: it lies between the two.
type span struct{ least, most time.Duration }

// allFaults is the table of all faults. A new one goes to the end. (It is a function, as what
// strikes may look up the table.)
func allFaults() []faultRow {
	const ms, s = time.Millisecond, time.Second
	return []faultRow{
		{name: "crash", early: true, seeds: 850, every: span{4 * s, 30 * s},
			strike: (*Run).crashes, mend: (*Run).disarm},
		{name: "blackout", early: true, seeds: 350, every: span{20 * s, 60 * s},
			strike: (*Run).blackouts},
		{name: "restart", early: true, seeds: 400, every: span{10 * s, 60 * s},
			strike: (*Run).restarts},
		{name: "pause", early: true, seeds: 500, every: span{5 * s, 40 * s}, lasts: span{50 * ms, 3 * s},
			strike: (*Run).pauses, mend: (*Run).resumeAll},
		{name: "partition", early: true, seeds: 750, every: span{5 * s, 30 * s}, lasts: span{200 * ms, 15 * s},
			strike: (*Run).partitions, mend: (*Run).mendLinks},
		{name: "storm", early: true, seeds: 500, every: span{10 * s, 40 * s}, lasts: span{s, 20 * s},
			strike: (*Run).storms},
		{name: "slow disk", early: true, seeds: 400, every: span{10 * s, 60 * s}, lasts: span{s, 15 * s},
			strike: (*Run).slowDisks, mend: (*Run).speedDisksUp},
		{name: "bad disk", early: true, seeds: 350, every: span{15 * s, 60 * s}, lasts: span{10 * s, 60 * s},
			strike: (*Run).badDisks, mend: (*Run).repairDisks},
		{name: "usurper", early: true, seeds: 350, every: span{5 * s, 40 * s},
			strike: (*Run).usurpers, mend: (*Run).endUsurpers},
		{name: "damage", seeds: 400, every: span{5 * s, 30 * s},
			strike: (*Run).damages, mend: (*Run).endLull},
		// pickSuccession sets its rate.
		{name: "depose", lasts: span{2 * s, 5 * s}, steady: true,
			strike: (*Run).deposals, mend: (*Run).resumeAll},
		// pickMixed sets its rate.
		{name: "upgrade", always: true,
			strike: (*Run).upgrades, mend: (*Run).upgradeAll},
		{name: "rot", seeds: 200, every: span{3 * s, 15 * s}, lasts: span{s, 10 * s},
			strike: (*Run).rots, mend: (*Run).mendAllDisks},
		{name: "unreadable", seeds: 150, every: span{5 * s, 30 * s},
			strike: (*Run).unreadables, mend: (*Run).mendAllDisks, rate: "unreadable sectors"},
		{name: "misdirect", seeds: 150, every: span{8 * s, 40 * s},
			strike: (*Run).misdirections, mend: (*Run).mendAllDisks, rate: "misdirected writes"},
		{name: "noise", seeds: 200, every: span{5 * s, 30 * s}, lasts: span{s, 15 * s},
			strike: (*Run).noises, mend: (*Run).silence},
		{name: "stray", seeds: 200, every: span{10 * s, 40 * s}, lasts: span{s, 120 * s},
			strike: (*Run).strays, mend: (*Run).endStrays, unless: (*Run).forgets, rate: "stray messages"},
		{name: "limp", seeds: 200, every: span{5 * s, 30 * s}, lasts: span{s, 20 * s},
			strike: (*Run).limps, mend: (*Run).endLimps},
		// A shorter one would not show in when a leader was at work (see noteTenure), and several
		// of them would add up.
		{name: "doze", seeds: 150, every: span{10 * s, 40 * s}, lasts: span{1500 * ms, 15 * s},
			strike: (*Run).dozes, mend: (*Run).wakeAll},
		// pickWipes sets its rate.
		{name: "wipe", members: 3,
			strike: (*Run).wipes, begin: (*Run).wipeEarly},
		{name: "old copy", members: 3, seeds: 250, every: span{5 * s, 25 * s},
			strike: (*Run).oldCopies, mend: (*Run).endLull, rate: "old copies"},
		{name: "lost vote", members: 3, seeds: 150, every: span{8 * s, 25 * s},
			strike: (*Run).lostVotes, mend: (*Run).endLostVote, rate: "forgotten votes"},
		{name: "second vote", members: 3, seeds: 200, every: span{4 * s, 15 * s},
			strike: (*Run).secondVotes, mend: (*Run).keepNoLetters, rate: "second votes"},
		{name: "lost acknowledgement", members: 3, seeds: 200, every: span{4 * s, 15 * s},
			strike: (*Run).lostAcks, mend: (*Run).keepNoLetters, rate: "lost acknowledgements"},
		{name: "upheaval", always: true, seeds: 300, every: span{8 * s, 30 * s},
			strike: (*Run).upheavals, begin: (*Run).joinUpheavals, mend: (*Run).resumeAll,
			members: 2, unless: (*Run).deposes, rate: "upheavals"},
		// pickEnds sets its rate.
		{name: "false alarm", always: true,
			strike: (*Run).falseAlarms},
		// pickMemory sets its rate.
		{name: "shortage of memory", always: true, lasts: span{100 * ms, 4 * s},
			strike: (*Run).shortages, begin: (*Run).watchMemory, mend: (*Run).endShortage},
		// pickWays sets its rate.
		{name: "way", always: true, lasts: span{500 * ms, 20 * s},
			strike: (*Run).turnsWays, mend: (*Run).halvesWays, unless: (*Run).hasNoWays},
		{name: "second failure", always: true, members: 3, seeds: 200, every: span{8 * s, 20 * s},
			strike: (*Run).failsTwice, begin: (*Run).joinSecondFailures, unless: (*Run).deposes},
		{name: "hang", seeds: 300, every: span{5 * s, 30 * s}, lasts: span{s, 20 * s},
			strike: (*Run).hangs, mend: (*Run).endHangs},
		{name: "failed sync", seeds: 150, every: span{10 * s, 40 * s}, lasts: span{5 * s, 30 * s},
			strike: (*Run).failsSync, mend: (*Run).repairDisks},
		{name: "crammed", seeds: 200, every: span{10 * s, 40 * s}, lasts: span{5 * s, 30 * s},
			strike: (*Run).crams, mend: (*Run).repairDisks},
		{name: "death within a change", members: 3, seeds: 300, every: span{5 * s, 20 * s}, lasts: span{5 * s, 60 * s},
			strike: (*Run).awaitsChange, mend: (*Run).endMidChange, unless: (*Run).keepsMembers},
	}
}

// Rates are the mean times between strikes of each kind of fault, by its name; none: never in this
// run. It is looked up, never ranged over.
type Rates map[string]time.Duration

// pickRates draws how often each kind of fault strikes, from streams of their own. With always set
// it does so for those that are never switched off, else for the others.
func (c *Setup) pickRates(always bool) {
	for _, k := range allFaults() {
		if k.seeds == 0 || k.early || k.always != always {
			continue
		}
		name := k.rate
		if name == "" {
			name = k.name
		}
		if s := prng.New(c.Seed, name); s.Permille(k.seeds) {
			c.Faults[k.name] = s.Duration(k.every.least, k.every.most)
		}
	}
}

// pickEarlyRates draws the rates of the first kinds of faults there were.
func (c *Setup) pickEarlyRates(s *prng.Source) {
	for _, k := range allFaults() {
		if k.early {
			if d := s.Duration(k.every.least, k.every.most); s.Permille(k.seeds) {
				c.Faults[k.name] = d
			}
		}
	}
}

// switchable are the kinds of faults that swarm.go switches off in some runs.
func (c *Setup) switchable() (all []feature) {
	for _, k := range allFaults() {
		if !k.always {
			off := func() { delete(c.Faults, k.name) }
			all = append(all, feature{name: k.name, on: c.Faults[k.name] > 0, off: off})
		}
	}
	return all
}

// fault is a kind of fault in a run that has it.
type fault struct {
	faultRow
	mean    time.Duration
	strikes *prng.Source // draws when it strikes, and all that it does
	more    *prng.Source // see strike.beside
}

// strike is one time that a fault strikes.
type strike struct {
	*fault
	choices
}

// duration draws how long the fault lasts.
func (f *strike) duration() time.Duration { return f.time("for", f.lasts.least, f.lasts.most) }

// beside returns choices from a stream of that name: they shift nothing of what the fault drew
// before it had them.
func (f *strike) beside(name string) *choices {
	if f.more == nil {
		f.more = f.run.world.Stream(name)
	}
	return &choices{run: f.run, source: f.more, plan: f.plan, notes: f.notes}
}

// beginFaults begins all faults that the run has.
func (r *Run) beginFaults() {
	for _, k := range allFaults() {
		mean := r.setup.Faults[k.name]
		if mean == 0 || len(r.seats) < k.members || k.unless != nil && k.unless(r) {
			continue
		}
		f := &fault{faultRow: k, mean: mean, strikes: r.world.Stream("fault " + k.name)}
		r.faults = append(r.faults, f)
		if r.follows == nil {
			r.next(f)
		} else {
			r.followFault(f)
		}
		if k.begin != nil {
			k.begin(r, f)
		}
	}
}

func (r *Run) next(f *fault) {
	least, most := f.mean/10, 2*f.mean
	if f.steady {
		least, most = f.mean*3/4, f.mean*5/4
	}
	r.world.After(f.strikes.Duration(least, most), world.Fault, func() {
		if !r.healed {
			r.strike(f, nil)
			r.next(f)
		}
	})
}

// strike has a fault strike once: as its plan says, or as its stream does.
func (r *Run) strike(f *fault, plan *PlanEvent) {
	s := &strike{f, choices{run: r, source: f.strikes, plan: plan, begun: f.strikes.State()}}
	if r.notes != nil {
		s.notes = &PlanEvent{At: r.world.Now(), What: f.name}
	}
	if !f.strike(r, s) {
		return
	}
	r.counts.Struck.add(f.name, 1)
	r.note(s.notes)
}

// heal ends all trouble: from now on nothing breaks, and everyone who is down comes back.
func (r *Run) heal() {
	r.story.say("all faults end")
	r.healed = true
	for _, f := range r.faults {
		if f.mend != nil {
			f.mend(r)
		}
	}
	r.world.Net().SetWeather(r.setup.Fair)
	r.leaveOut()
	r.bootAll()
}

// leaveOut keeps a minority down, in some runs: the others must serve without them.
func (r *Run) leaveOut() {
	if !r.has(stayDown) {
		return
	}
	chance := r.world.Stream("leave out")
	absent := 0
	if chance.Permille(600) && r.turnover == nil {
		absent = chance.Intn((len(r.seats)+1)/2 + 1)
		absent = min(absent, (len(r.seats)-1)/2)
		// A member that has yet to get its disks back, or to begin at all, may need all the others.
		for _, s := range r.seats {
			if s.unready() || s.hurt() {
				absent = max(0, absent-1)
			}
		}
	}
	leave := func(s *seat) {
		if absent > 0 && !s.absent {
			r.story.say("%s stays down", s.name)
			absent--
			s.absent = true
			s.crash(false)
		}
	}
	// A member that has just died may know what the others do not, so it is left out first.
	for _, s := range r.seats {
		if s.now == nil {
			leave(s)
		}
	}
	for absent > 0 {
		leave(r.seats[chance.Intn(len(r.seats))])
	}
}

// bootAll starts everyone who is down and is to come back.
func (r *Run) bootAll() {
	for _, s := range r.seats {
		if !s.host.Up() && !s.absent {
			s.comeback = false
			s.bootSoon()
		}
	}
}

// present are the members that are not left out. Who was removed is no member.
func (r *Run) present() (seats []*seat) {
	for _, s := range r.seats {
		if !s.absent && !s.removed {
			seats = append(seats, s)
		}
	}
	return seats
}

// voters are the seats of the members that vote, whether they have begun or not.
func (r *Run) voters() []*seat {
	if r.turnover == nil {
		return r.seats
	}
	return slices.DeleteFunc(slices.Clone(r.seats), func(s *seat) bool { return s.removed || s.learns })
}

// victim picks a member that lives: often the leader, for whom there is the most to go wrong. nil
// if none lives.
func (r *Run) victim(chance *prng.Source) *seat {
	preferLeader, n := chance.Permille(400), chance.Intn(len(r.seats))
	if l := r.leader(); preferLeader && l != nil {
		return l
	}
	for i := range r.seats {
		if s := r.seats[(n+i)%len(r.seats)]; s.now != nil {
			return s
		}
	}
	return nil
}

const (
	faultKind  = world.Fault
	clientKind = world.Client
)

func (r *Run) faultAfter(d time.Duration, fn func()) { r.world.After(d, faultKind, fn) }
