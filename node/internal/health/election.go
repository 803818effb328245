package health

import (
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// ElectionTimer is the task that decides which ticks count towards Raft's election timeout.
//
// An election takes a WAL write at the candidate, and then one at its voters. The timer stops
// during this member's own writes, as in etcd, whose loop blocks. The others' latency is unknown,
// so each failed election halves the timer's speed.
type ElectionTimer struct {
	core.NopTask
	env   *core.Env
	hooks Hooks
	// resumeAt delays the campaigns of a member that has stepped down. It has the longest log, and
	// would often win again.
	resumeAt port.Instant
	// elections counts the terms since the last leader, up to term.
	elections int
	term      uint64
	ticks     uint
}

// maxHalvings bounds the wait for an election once the disks or links are fast again.
const maxHalvings = 3

// NewElectionTimer returns the task that paces elections.
func NewElectionTimer(env *core.Env, hooks Hooks) *ElectionTimer {
	return &ElectionTimer{env: env, hooks: hooks}
}

var markSlowElection = mark.Rare("the election timer slows down after a failed election")

// BeginTerm implements core.Task. Without pre-votes, an isolated member would count each campaign.
func (t *ElectionTimer) BeginTerm(term uint64) {
	if t.env.Leader() != 0 {
		t.elections = 0
	} else if term != t.term && t.term != 0 && !t.env.Config().DisablePreVote {
		t.elections++
		markSlowElection.HitIf(t.elections > 1)
	}
	t.term = term
}

// Runs reports whether Raft gets this tick. It must be called once per tick.
func (t *ElectionTimer) Runs() bool {
	if t.env.Leader() != 0 {
		return true
	}
	if t.env.Now() < t.resumeAt || t.hooks.WALWait() > 0 {
		return false
	}
	t.ticks++
	return t.ticks%(1<<min(max(t.elections-1, 0), maxHalvings)) == 0
}
