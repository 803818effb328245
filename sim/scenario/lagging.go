package scenario

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

const (
	// catchUpTimeout is how soon after its return the follower must catch up. Writers send small
	// requests sequentially, so they write less than the follower can receive.
	catchUpTimeout = 30 * time.Second
	// catchUpSlack is how far a caught-up follower may trail the leader.
	catchUpSlack = time.Second
	// catchUpWatchTime is how long the follower is then watched for a second snapshot.
	catchUpWatchTime = 3 * time.Second
)

// lagRound is one absence of a follower.
type lagRound struct {
	run           *Run
	rng           *prng.Source
	follower      *cluster.Replica
	leader        *cluster.Process
	term          uint64
	activeWriters int
	stopped       bool   // the writers must finish
	returned      bool   // the follower is back
	snapshots     int    // transfers begun since its return
	target        uint64 // the leader's applied index at targetAt
	targetAt      time.Duration
}

// Lag checks that, under steady load, a follower catches up soon after an absence, with at most one
// snapshot.
func Lag(r *Run) {
	rng := r.World.Stream("lag course")
	if !r.begin(r.Setup.Lag.Rounds > 0 && len(r.Voters()) >= 3) {
		return
	}
	for i := 0; i < r.Setup.Lag.Rounds && awaitStableLeader(r); i++ {
		leader := r.Leader().Process
		l := &lagRound{run: r, rng: rng, leader: leader, term: leader.Term}
		l.follower = followers(r, rng)[0]
		r.On.CatchingUp.Add(l.countSnapshot)
		l.play()
		l.stopped = true
		r.await("the writers", func() bool { return l.activeWriters == 0 })
		Repair(r, "after a follower was away")
	}
}

// play disconnects the follower while clients write, and then waits until it catches up.
func (l *lagRound) play() {
	r, f := l.run, l.follower
	l.activeWriters = r.Setup.Lag.Writers
	for range l.activeWriters {
		l.startWriter(r.Clients.Add())
	}
	defer r.Effects.SlowDisk(f.Host, r.Setup.Lag.Slowness).Release()
	downtime, long, mode := l.rng.Duration(200*time.Millisecond, 3*time.Second), l.rng.Permille(600), l.rng.Intn(3)
	if long {
		// Long enough that the leader stops waiting for it.
		downtime += storage.AwaitedTicks * r.Setup.Node.TickInterval * 11 / 10
	}
	r.Story.Highlight("follower %s misses %v of writes, and must catch up", f.Name, downtime)
	reconnect := l.disconnect(mode)
	r.sleep(downtime)
	if r.Setup.Lag.Corrupt {
		// The leader finds the damage when it reads old entries. The follower must still catch up.
		r.Story.Say("old entries are corrupted on leader %s", l.leader.Replica.Name)
		rotRNG := r.World.Stream("lag rot")
		fault.CorruptEntries(l.leader.Replica, rotRNG, 30+rotRNG.Intn(970))
	}
	l.returned = true
	r.Story.Say("%s is back", f.Name)
	reconnect()
	caughtUp := r.Advance(r.World.Now()+catchUpTimeout, l.caughtUp)
	if r.Failure == nil && !caughtUp && l.sameLeader() {
		r.Failf("catching up", "%s was away for %v and has not caught up %v after its return: %s",
			f.Name, downtime, catchUpTimeout, r.Clients.Positions())
	}
	r.sleep(catchUpWatchTime)
	if !r.skipIf(!l.sameLeader(), skips.LeaderChange) {
		r.Counts.Lags++
		r.Counts.LagSnapshots += uint64(min(l.snapshots, 1))
	}
	// Entries after a snapshot may be corrupt too.
	if l.snapshots > 1 && !r.Setup.Lag.Corrupt && l.sameLeader() {
		r.Failf("catching up", "%s was away for %v and was then sent %d snapshots, but one must suffice",
			f.Name, downtime, l.snapshots)
	}
}

// disconnect pauses, isolates or crashes the follower, and returns a function that undoes that.
func (l *lagRound) disconnect(mode int) (reconnect func()) {
	f := l.follower
	switch mode {
	case 0:
		return l.run.Effects.Pause(f.Host).Release
	case 1:
		return l.run.Effects.Isolate(f.Host).Release
	default:
		f.Crash(l.rng.Permille(500))
		return func() { f.Start(false) }
	}
}

// startWriter makes a client write to the leader until the round ends. It compacts regularly, to
// keep the state small.
func (l *lagRound) startWriter(c *client.Client) {
	c.At = l.leader.Replica
	key := fmt.Appendf(nil, "f/%d", c.ID)
	value := make([]byte, l.run.Setup.Lag.ValueBytes)
	c.Done = func(bool) {
		if l.stopped || l.run.Failure != nil {
			l.activeWriters--
			c.Done = func(bool) {}
			return
		}
		pause := l.run.Setup.Lag.Pause
		if !l.returned {
			pause *= 5
		}
		l.run.World.After(pause, world.Client, func() {
			c.Audits++
			if c.Audits%20 == 0 && c.Seen > 10 {
				c.Send(&pb.CompactionRequest{Revision: c.Seen - 10})
				return
			}
			copy(value, fmt.Sprintf("lag %d.%d ", c.ID, c.Audits))
			c.Send(&pb.PutRequest{Key: key, Value: append([]byte(nil), value...)})
		})
	}
	c.Done(true)
}

// caughtUp reports whether the follower has reached the leader's recent applied index.
func (l *lagRound) caughtUp() bool {
	r := l.run
	if r.Leader() == nil || l.follower.Process == nil {
		return false
	}
	if now := r.World.Now(); now-l.targetAt >= catchUpSlack {
		l.target = r.Leader().Process.Member.Status().Applied
		l.targetAt = now
	}
	return l.follower.Process.Member.Status().Applied >= l.target
}

// sameLeader reports whether the leader is unchanged. A new one restarts the catch-up, so no bound
// holds.
func (l *lagRound) sameLeader() bool {
	return l.leader.Replica.Process == l.leader && l.leader.Role == core.Leader && l.leader.Term == l.term
}

// countSnapshot counts the snapshots sent to the follower after its return.
func (l *lagRound) countSnapshot(follower port.MemberID, snapshot bool) {
	if l.returned && snapshot && follower == l.follower.Peer.ID {
		l.snapshots++
	}
}
