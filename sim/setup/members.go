package setup

import (
	"time"

	"github.com/detcd/detcd/sim/prng"
)

// pickExitDetection draws whether members notice a peer's exit, and how often a live leader is
// falsely reported as exited.
func (c *Setup) pickExitDetection() {
	s := prng.New(c.Seed, "ends of processes")
	c.NoticedEnds = s.Permille(400)
	if c.NoticedEnds && s.Permille(400) {
		c.Faults["false alarm"] = s.Duration(time.Second, 15*time.Second)
	}
}

// Some runs end with memory corruption in a minority: a written value changes after all checksums
// are verified, so the disks show no damage. The members must detect that in time, name exactly the
// corrupt members, and continue without them.

// pickHashChecks enables state hash comparisons in some runs only, as their messages perturb a run.
func (c *Setup) pickHashChecks() {
	c.Node.CompareInterval = time.Hour
	if s := prng.New(c.Seed, "comparison"); s.Permille(400) {
		c.Node.CompareInterval = s.Duration(100*time.Millisecond, 5*time.Second)
		if h := prng.New(c.Seed, "comparison of the history"); h.Permille(500) {
			c.Node.CompareHistory = h.Duration(100*time.Millisecond, 5*time.Second)
		}
	}
}

// pickAutoCompaction enables automatic compaction in some runs, far more often than in production.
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
		c.Node.History.Revisions = revisions
		c.Node.Limits.CompactionCheck = interval
	}
}

// In some runs the members retain old log. At the end, earlier states are rebuilt from each
// member's disks, by index, revision and time, and must match the real ones.

// pickRetainLog draws how much log is retained. Retention by age disables the faults that destroy
// data, so the retained log must be complete.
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
	c.Lag.Rotten = false
	c.TightDisks = false
	c.Infancy = false
	c.Turnover = 0
	for _, name := range []string{"wipe", "old copy", "bad disk", "crammed", "damage", "rot", "unreadable", "misdirect"} {
		delete(c.Faults, name)
	}
}

// pickPublishing makes members publish their client URLs in half of the runs, as servers do. With
// Asked, members must leave no such trace.
func (c *Setup) pickPublishing() {
	c.Publishing = prng.New(c.Seed, "publishing").Permille(500) && c.Asked == 0
}

// pickMembershipChanges enables membership changes in most runs. Fewer runs with old copies have
// them, as that fault needs a member that stays.
func (c *Setup) pickMembershipChanges() {
	s, extra := prng.New(c.Seed, "tides"), prng.New(c.Seed, "members life")
	if selected, selectedExtra := s.Permille(400), extra.Permille(700) && c.Faults["old copy"] == 0; !selected && !selectedExtra {
		return
	}
	c.Turnover = s.Duration(time.Second, 12*time.Second)
	c.Node.HealthyAfter = s.Duration(1, 5*time.Second) / 4 // members rarely stay up for long
	c.Node.PromoteLearners = prng.New(c.Seed, "promotions").Permille(400)
	c.Limits.StrictReconfig, c.Limits.MaxLearners = s.Permille(600), 1+s.Intn(2)
	if d := prng.New(c.Seed, "damage to repair"); c.Faults["damage"] == 0 && d.Permille(400) {
		c.Faults["damage"] = d.Duration(5*time.Second, 30*time.Second)
	}
	c.Publishing = true // otherwise no second voter could be added
	// Clients use the current voters, not the first few. The lagging follower must be an initial
	// member.
	c.Asked = 0
	c.Lag = LagSetup{}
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
