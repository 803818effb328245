package membership

import (
	"errors"
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// ErrRemoved is what a member fails with when the cluster has removed it. Its id is never used again: it can come back as a new member only.
var ErrRemoved = errors.New("node: this member has been removed from the cluster")

// Removal ends a member that has been removed. There are two ways to learn of it.
//
// Another member says so (Dismissed): then this one ends at once. It may have been down, or cut off, when it was removed, and every other member may have been started
// anew since: they know it from the replicated state. They say so once this one is needed no more (departures).
//
// Or it has applied its removal itself. Then it does not end at once, as the others may not know yet that the removal is committed. To them it is still a member, whose vote
// they may need. Where an odd number of voters is left, a majority of these can be one vote short of a majority of the members before: of 3 that were 4, 2 are enough now,
// and 3 were needed before. So it stays until somebody tells it to go, and tells the others that its removal is committed (hints). Where an even number is left, any majority of these is one of the members before, too, and it goes soon.
//
// Meanwhile it has no part in the cluster as far as clients go: it sends them elsewhere.
type Removal struct {
	env *core.Env
	core.NopTask
	// knows is acquaintance.knows.
	knows func(port.MemberID) bool
	// retire sends clients elsewhere.
	retire func()
	looked uint64 // the entry after which it was last looked for
	gone   bool   // the removal is applied here
	ticks  int    // since then
	// owed are the answers to those who have asked this member for its removal. They are given when it ends: then the others know.
	owed []func()
}

// NewRemoval returns the task that stops a removed member. retire sends its clients elsewhere.
func NewRemoval(c *core.Env, a *Admission, retire func()) *Removal {
	return &Removal{env: c, knows: a.HasStarted, retire: retire}
}

// Retired reports whether the member has applied its own removal.
func (r *Removal) Retired() bool { return r.gone }

func (r *Removal) AfterApply(index uint64) {
	if r.gone || r.env.Err() != nil || index == r.looked {
		return
	}
	if r.looked = index; !r.env.Machine().Removed(uint64(r.env.ID())) {
		return
	}
	r.gone = true
	r.env.Log(port.Warn, "this member has been removed from the cluster; it will stop")
	r.retire()
	r.env.RequestTurn()
}

// OnExit has an answer be given when the member ends.
func (r *Removal) OnExit(answer func()) { r.owed = append(r.owed, answer) }

var markStaysRemoved = mark.Rare("a removed member stays for longer, as those who are left may need its vote")

func (r *Removal) Tick(port.Instant) {
	if !r.gone || r.env.Stopping() || r.env.Err() != nil {
		return
	}
	r.ticks++
	if late := r.ticks >= r.env.Config().ElectionTicks; late && r.needless() {
		r.Exit()
		return
	} else if late {
		markStaysRemoved.Hit()
		if every := newbornWarnTimeouts * r.env.Config().ElectionTicks; r.ticks%every == 0 && core.IsPowerOfTwo(r.ticks/every) {
			r.env.Log(port.Warn, "this member has been removed, and is waiting for the remaining "+
				"members to learn of it; check that they are running and reachable")
		}
	}
}

// needless says whether those who are left can elect a leader, also if they don't know of the removal.
// A voter that has not begun gives no vote.
func (r *Removal) needless() bool {
	voters := r.env.ConfState().GetVoters()
	return len(voters)%2 == 0 &&
		!slices.ContainsFunc(voters, func(id uint64) bool { return !r.knows(port.MemberID(id)) })
}

// Exit ends the member.
func (r *Removal) Exit() {
	for _, answer := range r.owed {
		answer()
	}
	r.owed = nil
	r.env.Halt(ErrRemoved)
}
