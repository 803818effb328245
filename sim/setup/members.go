package setup

import (
	"time"

	"github.com/detcd/detcd/sim/world/prng"
)

// pickExitDetection draws whether members notice a peer's exit, and how often a live leader is
// falsely reported as exited.
func (se *Setup) pickExitDetection() {
	se.Node.CampaignAtStart = prng.New(se.Seed, "campaign at start").Permille(500)
	s := prng.New(se.Seed, "ends of processes")
	se.NoticedEnds = s.Permille(400)
	if se.NoticedEnds && s.Permille(400) {
		se.Faults["false alarm"] = s.Duration(time.Second, 15*time.Second)
	}
}

// pickHashChecks enables state hash comparisons in some runs only, as their messages shift all
// other events. Only these runs can end with memory corruption, which no checksum on disk detects
// (see scenario.CorruptsMemoryOrLosesValue).
func (se *Setup) pickHashChecks() {
	se.Node.CompareInterval = time.Hour
	if s := prng.New(se.Seed, "comparison"); s.Permille(400) {
		se.Node.CompareInterval = s.Duration(100*time.Millisecond, 5*time.Second)
		if h := prng.New(se.Seed, "comparison of the history"); h.Permille(500) {
			se.Node.CompareHistory = h.Duration(100*time.Millisecond, 5*time.Second)
		}
	}
}

// pickAutoCompaction enables automatic compaction in some runs, far more often than in production.
func (se *Setup) pickAutoCompaction() {
	s := prng.New(se.Seed, "history that is kept")
	age, interval := s.Duration(time.Second, 20*time.Second), s.Duration(500*time.Millisecond, 10*time.Second)
	revisions := s.Between(1, 100)
	switch s.Weighted([]int{7, 2, 1}) {
	case 1:
		se.Node.History.Time = age
		if s.Permille(500) {
			se.Node.Limits.CompactionInterval = interval
		}
	case 2:
		se.Node.History.Revisions = revisions
		se.Node.Limits.CompactionCheck = interval
	}
}

// pickRetainLog makes the members retain old WAL in some runs. scenario.PointInTime rebuilds
// earlier states from it. Retention by age disables the faults that destroy data, so the retained
// WAL must be complete.
func (se *Setup) pickRetainLog() {
	s := prng.New(se.Seed, "past 988")
	if !s.Permille(120) {
		return
	}
	if s.Permille(300) {
		se.Node.RetainLog.Bytes = s.Between(20<<10, 500<<10) >> s.Intn(6)
		return
	}
	se.Node.RetainLog.For = s.Duration(5*time.Second, 100*time.Second)
	se.Lag.Corrupt = false
	se.TightDisks = false
	se.EarlyFaults = false
	se.MembershipChangeInterval = 0
	se.dropDestructiveFaults()
}

func (se *Setup) dropDestructiveFaults() {
	for _, name := range []string{"wipe", "old copy", "bad disk", "crammed", "damage", "rot", "unreadable", "misdirect"} {
		delete(se.Faults, name)
	}
}

// pickPublishing makes members publish their client URLs in half of the runs, as servers do. It is
// off with Asked, as the unused members must leave no trace in the state.
func (se *Setup) pickPublishing() {
	se.Publishing = prng.New(se.Seed, "publishing").Permille(500) && se.Asked == 0
}

// pickMembershipChanges enables membership changes in most runs. Fewer runs with old copies have
// them, as that fault needs a member that stays.
func (se *Setup) pickMembershipChanges() {
	s, extra := prng.New(se.Seed, "tides"), prng.New(se.Seed, "members life")
	if selected, selectedExtra := s.Permille(400), extra.Permille(700) && se.Faults["old copy"] == 0; !selected && !selectedExtra {
		return
	}
	se.enableMembershipChanges(s)
	if d := prng.New(se.Seed, "damage to repair"); se.Faults["damage"] == 0 && d.Permille(400) {
		se.Faults["damage"] = d.Duration(5*time.Second, 30*time.Second)
	}
}

func (se *Setup) enableMembershipChanges(s *prng.Source) {
	se.MembershipChangeInterval = s.Duration(time.Second, 12*time.Second)
	se.Node.HealthyAfter = s.Duration(1, 5*time.Second) / 4 // members rarely stay up for long
	se.Node.PromoteLearners = prng.New(se.Seed, "promotions").Permille(400)
	se.Limits.StrictReconfig, se.Limits.MaxLearners = s.Permille(600), 1+s.Intn(2)
	se.Publishing = true // otherwise no second voter could be added
	// Clients use the current voters, not the first few. The lagging follower must be an initial
	// member.
	se.Asked = 0
	se.Lag = LagSetup{}
}

// pickGrowth makes most single members grow into a cluster. The others mostly stay alone.
func (se *Setup) pickGrowth() {
	s := prng.New(se.Seed, "growth")
	switch {
	case se.Members > 1:
	case se.MembershipChangeInterval > 0 && s.Permille(850):
		se.GrowTo = 3 + 2*s.Weighted([]int{4, 1})
	default:
		se.MembershipChangeInterval = 0
	}
}
