package health

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// electionBackoff decides which ticks count towards Raft's election timeout.
//
// An election takes a WAL write at the candidate, and then one at its voters. The timer stops
// during this member's own writes, as in etcd, whose loop blocks. The others' latency is unknown,
// so each failed election halves the timer's speed.
type electionBackoff struct {
	// elections counts the terms since the last leader, up to term.
	elections int
	term      uint64
	ticks     uint
}

// maxHalvings bounds the wait for an election once the disks or links are fast again.
const maxHalvings = 3

var markSlowElection = mark.Rare("the election timer slows down after a failed election")

// beginTerm takes a new term or leader. Without pre-votes, an isolated member would count each
// campaign.
func (p *electionBackoff) beginTerm(term uint64, hasLeader, preVote bool) {
	if hasLeader {
		p.elections = 0
	} else if term != p.term && p.term != 0 && preVote {
		p.elections++
		markSlowElection.HitIf(p.elections > 1)
	}
	p.term = term
}

// counts takes a tick, and reports whether Raft gets it. waits is set if the member writes its WAL,
// or abstains.
func (p *electionBackoff) counts(hasLeader, waits bool) bool {
	if hasLeader || waits {
		return hasLeader
	}
	p.ticks++
	return p.ticks%(1<<min(max(p.elections-1, 0), maxHalvings)) == 0
}

// ElectionTimer is the task that applies pace to a member.
type ElectionTimer struct {
	core.NopTask
	env             *core.Env
	hooks           Hooks
	electionBackoff electionBackoff
	// resumeAt delays the campaigns of a member that has stepped down. It has the longest log, and
	// would often win again.
	resumeAt port.Instant
}

// NewElectionTimer returns the task that paces elections.
func NewElectionTimer(env *core.Env, hooks Hooks) *ElectionTimer {
	return &ElectionTimer{env: env, hooks: hooks}
}

// BeginTerm implements core.Task.
func (t *ElectionTimer) BeginTerm(term uint64) {
	t.electionBackoff.beginTerm(term, t.env.Leader() != 0, !t.env.Config().DisablePreVote)
}

// Runs reports whether Raft gets this tick. It must be called once per tick.
func (t *ElectionTimer) Runs() bool {
	return t.electionBackoff.counts(t.env.Leader() != 0, t.env.Now() < t.resumeAt ||
		t.hooks.WALWait() > 0)
}
