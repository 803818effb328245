package actor

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// nestedLocker holds a lock whose name extends that of the common lock or election by a slash. Its
// key lies under their prefix, and must neither delay their clients nor be reported as the leader.
type nestedLocker struct {
	*client.Session
	name []byte
}

// addNestedLockers adds them to some of the runs with lockers or candidates.
func addNestedLockers(a *Actors) {
	if !prng.New(a.Setup.Seed, "nested lockers").Permille(500) {
		return
	}
	add := func(i int, parent []byte) {
		session := a.AddSession(fmt.Sprint("nested locker ", i), client.SessionIDs+950+i)
		(&nestedLocker{session, fmt.Appendf(nil, "%s/part", parent)}).start()
	}
	if a.Setup.Lockers > 0 {
		add(0, client.LockName)
	}
	if a.Setup.Candidates > 0 {
		add(1, client.ElectionName)
	}
}

func (l *nestedLocker) start() {
	l.Run.Pause(l.Rand.Duration(0, 3*time.Second), func() {
		if l.Run.Ended() || l.Run.HistoryFull() {
			return
		}
		l.Open(func(ok bool) {
			if !ok {
				l.Client.SwitchEndpoint()
				l.start()
				return
			}
			l.lock()
		})
	})
}

// lock holds the lock for a while, and then lets its lease expire.
func (l *nestedLocker) lock() {
	rec := l.Enqueue(l.name)
	l.AwaitLock(rec, 10*time.Second, func() {
		var hold time.Duration
		if rec.Outcome == observed.Succeeded {
			hold = l.Rand.Duration(0, 10*time.Second)
		}
		l.Run.World.After(hold, world.Client, func() {
			l.Abandon()
			l.start()
		})
	})
}
