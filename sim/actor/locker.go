package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/locks"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// addLockers adds clients that contend for one lock, write the guarded key, and unlock or vanish.
func addLockers(a *Actors) {
	for i := range a.Setup.Lockers {
		addLocker(a, i)
	}
}

func addLocker(a *Actors, i int) {
	l := &locker{actors: a, Session: a.AddSession(fmt.Sprintf("locker %d", i), client.SessionIDs+100+i)}
	a.lockers = append(a.lockers, l)
	l.start()
}

type locker struct {
	*client.Session
	actors     *Actors
	valueCount int
	waiting    bool // for the lock
}

func (l *locker) start() {
	l.Run.Pause(l.Rand.Duration(0, 3*time.Second), func() {
		if l.shouldStop() {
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

func (l *locker) shouldStop() bool { return l.Run.Ended() || l.Run.HistoryFull() }

// lock acquires the lock. On failure the locker starts over with a new lease, unlike
// sharedLeaseClient.
func (l *locker) lock() {
	rec := l.Enqueue(client.LockName)
	if l.Rand.Permille(300) {
		l.Calls.SwitchEndpoint()
	}
	l.waiting = true
	l.AwaitLock(rec, l.Rand.Duration(time.Second, 25*time.Second), func() {
		l.waiting = false
		if rec.Outcome != observed.Succeeded {
			l.endSession()
			return
		}
		l.hold(rec, l.Rand.Intn(3))
	})
}

// hold writes under the lock, and then releases it.
func (l *locker) hold(rec *locks.Record, writes int) {
	r := l.Run
	wait := l.Rand.Duration(0, 500*time.Millisecond)
	if l.Rand.Permille(200) {
		wait = l.Rand.Duration(0, 15*time.Second) // perhaps longer than it keeps the lease alive
		if l.Rand.Permille(300) {
			l.Abandon()
		}
	}
	r.World.After(wait, world.Client, func() {
		if writes > 0 {
			l.valueCount++
			l.Ask(l.fencedWrite(rec.Key), func(_ int, ok bool) {
				if !ok {
					// The write may still be in flight. A new lease has a different lock key.
					l.endSession()
					return
				}
				l.hold(rec, writes-1)
			})
			return
		}
		if l.Rand.Permille(250) {
			l.endSession() // no unlock: the end of the lease releases it
			return
		}
		rec.Until = r.Now()
		l.actors.waiterRevoker.beforeUnlock(l)
		l.Unlock(rec.Key, func(answered bool) {
			if answered && !l.Gone && !l.shouldStop() && l.Rand.Permille(600) {
				l.lock()
				return
			}
			l.endSession()
		})
	})
}

// fencedWrite returns a write of the guarded key that requires the lock's key to exist.
func (l *locker) fencedWrite(key []byte) *pb.TxnRequest {
	return &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: key, Target: pb.Compare_CREATE, Result: pb.Compare_GREATER, TargetUnion: &pb.Compare_CreateRevision{}}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{
			Key: client.GuardedKey, Value: fmt.Appendf(nil, "locker %d.%d", l.Client.ID, l.valueCount)}}}},
	}
}

// endSession abandons or revokes the lease, and starts over.
func (l *locker) endSession() {
	if l.Rand.Permille(500) || l.Gone || l.shouldStop() {
		l.Abandon()
		l.start()
		return
	}
	l.Revoke(l.start)
}
