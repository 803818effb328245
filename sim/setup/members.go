package setup

import (
	"time"

	"github.com/detcd/detcd/sim/prng"
)

// pickExitDetection draws whether members notice when another one's process ends, and how often they are told so of a leader that lives.
func (c *Setup) pickExitDetection() {
	s := prng.New(c.Seed, "ends of processes")
	if c.NoticedEnds = s.Permille(400); c.NoticedEnds && s.Permille(400) {
		c.Faults["false alarm"] = s.Duration(time.Second, 15*time.Second)
	}
}

// At the end of some runs the memory of a minority fails: they take a value that is written for another one, after all checksums were looked at. So their states are wrong, and nothing on their disks shows it.
// The members must find out by themselves within a bound, name those who are wrong and no others, and go on without them.

// pickHashChecks has members compare their states in some runs only: the questions would shift what happens in the others.
func (c *Setup) pickHashChecks() {
	c.Node.CompareInterval = time.Hour
	if s := prng.New(c.Seed, "comparison"); s.Permille(400) {
		c.Node.CompareInterval = s.Duration(100*time.Millisecond, 5*time.Second)
		if h := prng.New(c.Seed, "comparison of the history"); h.Permille(500) {
			c.Node.CompareHistory = h.Duration(100*time.Millisecond, 5*time.Second)
		}
	}
}

// pickAutoCompaction has leaders compact by themselves in some runs, and far more often than in production.
func (c *Setup) pickAutoCompaction() {
	s := prng.New(c.Seed, "history that is kept")
	age, interval := s.Duration(time.Second, 20*time.Second), s.Duration(500*time.Millisecond, 10*time.Second)
	revisions := s.Between(1, 100)
	switch s.Weighted([]int{7, 2, 1}) {
	case 1:
		c.Node.History.Time = age
		if s.Permille(500) {
			c.Node.Limits.CompactionInterval = interval
		}
	case 2:
		c.Node.History.Revisions, c.Node.Limits.CompactionCheck = revisions, interval
	}
}

// In some runs the members keep the past. At their end the state is wound back on each member's disks, to entries, revisions and times. It must be the state that there was.

// pickRetainLog draws how much of the past is kept. Where it is kept by its age, nothing takes from the disks what was written: then all of it must be there.
func (c *Setup) pickRetainLog() {
	s := prng.New(c.Seed, "past 988")
	if !s.Permille(120) {
		return
	}
	if s.Permille(300) {
		c.Node.RetainLog.Bytes = s.Between(20<<10, 500<<10) >> s.Intn(6)
		return
	}
	c.Node.RetainLog.For = s.Duration(5*time.Second, 100*time.Second)
	c.Lag.Rotten, c.TightDisks, c.Infancy, c.Turnover = false, false, false, 0
	for _, name := range []string{"wipe", "old copy", "bad disk", "crammed", "damage", "rot", "unreadable", "misdirect"} {
		delete(c.Faults, name)
	}
}

// pickPublishing has the members of half of the runs publish where clients find them, as servers do. Not where members must not be remembered.
func (c *Setup) pickPublishing() {
	c.Publishing = prng.New(c.Seed, "publishing").Permille(500) && c.Asked == 0
}

// pickMembershipChanges draws how often the members change, in most runs. It is rarer in those with old
// copies, which need a member that stays.
func (c *Setup) pickMembershipChanges() {
	s, extra := prng.New(c.Seed, "tides"), prng.New(c.Seed, "members life")
	if selected, selectedExtra := s.Permille(400), extra.Permille(700) && c.Faults["old copy"] == 0; !selected && !selectedExtra {
		return
	}
	c.Turnover = s.Duration(time.Second, 12*time.Second)
	c.Node.HealthyAfter = s.Duration(1, 5*time.Second) / 4 // members seldom live for long
	c.Node.PromoteLearners = prng.New(c.Seed, "promotions").Permille(400)
	c.Limits.StrictReconfig, c.Limits.MaxLearners = s.Permille(600), 1+s.Intn(2)
	if d := prng.New(c.Seed, "damage to repair"); c.Faults["damage"] == 0 && d.Permille(400) {
		c.Faults["damage"] = d.Duration(5*time.Second, 30*time.Second)
	}
	c.Publishing = true // else no voter could be added after the first
	// Clients look for those who vote now, and not for the first few. The one that lags must be a founder.
	c.Asked, c.Lag = 0, LagSetup{}
}

// pickGrowth makes most single members grow into a cluster. The others mostly stay alone.
func (c *Setup) pickGrowth() {
	s := prng.New(c.Seed, "growth")
	switch {
	case c.Members > 1:
	case c.Turnover > 0 && s.Permille(850):
		c.GrowTo = 3 + 2*s.Weighted([]int{4, 1})
	default:
		c.Turnover = 0
	}
}
