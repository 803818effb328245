package actor

import (
	"time"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// waiterRevoker ("executioner" in plans) revokes a lock waiter's lease just as the holder unlocks.
// The waiter's key is thus deleted as it reaches the head of the queue, and the waiter must not get
// the lock.
type waiterRevoker struct {
	*client.Session
	actors *Actors
}

func addWaiterRevoker(a *Actors) {
	if s := a.World.Stream("executioner"); a.Setup.Lockers > 1 && s.Permille(600) {
		a.waiterRevoker = &waiterRevoker{a.AddSession("executioner's calls", client.SessionIDs+99), a}
	}
}

// beforeUnlock is called when holder is about to unlock.
func (r *waiterRevoker) beforeUnlock(holder *locker) {
	if r == nil || r.Op >= 0 || r.Run.Ended() || r.Run.HistoryFull() || !r.Rand.Permille(400) {
		return
	}
	for _, l := range r.actors.lockers {
		if l != holder && l.waiting {
			r.Run.World.After(r.Rand.Duration(0, 2*r.Run.Setup.Fair.MaxDelay+5*time.Millisecond), world.Client, func() {
				if l.waiting && r.Op < 0 && !r.Run.HistoryFull() {
					r.Lease = l.Lease
					r.Revoke(func() {})
				}
			})
			return
		}
	}
}
