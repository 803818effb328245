package membership

import (
	"errors"
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// ErrRemoved halts a member that the cluster has removed. Its id is never reused, so it can return
// only as a new member.
var ErrRemoved = errors.New("node: this member has been removed from the cluster")

// Removal stops this member after it is removed. The member learns of its removal in two ways.
//
// If a peer dismisses it (node.Member.ReportedRemoved), it exits at once. Peers do so once its vote
// is not needed; see Departures. They know of the removal from the replicated state, so this works
// even if the member was down or partitioned at the time, and all peers have restarted since.
//
// If it applies the removal itself, it keeps running. Its peers may not know that the removal is
// committed, and may still need its vote. If an odd number of voters remains, their quorum is one
// vote short of the old one: 2 of 3, against 3 of 4. The member then waits to be dismissed, and
// sends its peers commit hints. If an even number remains, every new quorum is
// also an old one, and the member exits soon.
//
// Until it exits, the member redirects its clients to other members.
type Removal struct {
	core.NopTask
	env *core.Env
	// hasStarted is Admission.HasStarted.
	hasStarted func(port.MemberID) bool
	// retire redirects the clients.
	retire func()

	checkedIndex uint64 // the applied index at the last check for the removal
	retired      bool   // the removal is applied
	ticks        int    // since the removal was applied
	// deferred holds the responses to the clients that requested the removal at this member. They
	// are sent when it exits, as its peers know of the removal by then.
	deferred []func()
}

// NewRemoval returns the task that stops a removed member. retire redirects its clients.
func NewRemoval(env *core.Env, admission *Admission, retire func()) *Removal {
	return &Removal{env: env, hasStarted: admission.HasStarted, retire: retire}
}

// Retired reports whether the member has applied its own removal.
func (r *Removal) Retired() bool { return r.retired }

// AfterApply retires the member if it has applied its own removal.
func (r *Removal) AfterApply(index uint64) {
	if r.retired || r.env.Err() != nil || index == r.checkedIndex {
		return
	}
	r.checkedIndex = index
	if !r.env.Machine().Removed(uint64(r.env.ID())) {
		return
	}
	r.retired = true
	r.env.Log(port.Warn, "this member has been removed from the cluster; it will stop")
	r.retire()
	r.env.RequestTurn()
}

// OnExit defers a response until Exit.
func (r *Removal) OnExit(respond func()) { r.deferred = append(r.deferred, respond) }

var markExitDelayed = mark.Rare(
	"a removed member delays its exit because the remaining voters may need its vote")

// Tick makes a retired member exit after an election timeout, unless its vote may be needed.
func (r *Removal) Tick(port.Instant) {
	if !r.retired || r.env.Stopping() || r.env.Err() != nil {
		return
	}
	r.ticks++
	if r.ticks < r.env.Config().ElectionTicks {
		return
	}
	if r.canExit() {
		r.Exit()
		return
	}
	markExitDelayed.Hit()
	if warningDue(r.env, r.ticks) {
		r.env.Log(port.Warn, "this member has been removed, and is waiting for the remaining "+
			"members to learn of it; check that they are running and reachable")
	}
}

// Exit sends the deferred responses, and halts the member with ErrRemoved.
func (r *Removal) Exit() {
	for _, respond := range r.deferred {
		respond()
	}
	r.deferred = nil
	r.env.Halt(ErrRemoved)
}

// canExit reports whether the remaining voters can elect a leader even if they do not know of the
// removal. An uninitialized voter does not vote.
func (r *Removal) canExit() bool {
	voters := r.env.ConfState().GetVoters()
	unstarted := func(id uint64) bool { return !r.hasStarted(port.MemberID(id)) }
	return len(voters)%2 == 0 && !slices.ContainsFunc(voters, unstarted)
}
