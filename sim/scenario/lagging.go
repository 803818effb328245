package scenario

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

const (
	// catchUpTimeout is how long after its return the follower must be level. Writers make small requests one after the other, so less is written
	// in that time than the follower can be sent.
	catchUpTimeout = 30 * time.Second
	// catchUpSlack is how old the leader's state may be that a level follower has.
	catchUpSlack = time.Second
	// catchUpWatchTime is how long the follower is watched after that: no second snapshot may follow.
	catchUpWatchTime = 3 * time.Second
)

// lagRound is one time that a follower is away.
type lagRound struct {
	run           *Run
	rng           *prng.Source
	follower      *cluster.Seat
	leader        *cluster.Process
	term          uint64
	activeWriters int    // writers that are not done
	stopped       bool   // writers are to end
	returned      bool   // the follower is back
	snapshots     int    // begun since the follower is back
	target        uint64 // what the leader had applied at targetAt
	targetAt      time.Duration
}

// Lag holds the cluster to this promise: under steady load, a follower that was away is level soon after its return, with at most one snapshot.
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

// play lets a follower be away while others write, and then waits until it is level.
func (l *lagRound) play() {
	r, f := l.run, l.follower
	l.activeWriters = r.Setup.Lag.Writers
	for range l.activeWriters {
		l.startWriter(r.Clients.Add())
	}
	defer r.Effects.SlowDisk(f.Host, r.Setup.Lag.Slowness).Release()
	downtime, long, mode := l.rng.Duration(200*time.Millisecond, 3*time.Second), l.rng.Permille(600), l.rng.Intn(3)
	if long {
		// So long that the leader does not wait for it any more.
		downtime += node.AwaitedTicks * r.Setup.Node.TickInterval * 11 / 10
	}
	r.Story.Highlight("follower %s misses %v of writes, and must catch up", f.Name, downtime)
	reconnect := l.disconnect(mode)
	r.sleep(downtime)
	if r.Setup.Lag.Rotten {
		// The leader finds out as it reads old entries back for the follower, which must be level all the same.
		r.Story.Say("old entries rot on %s, who leads", l.leader.Seat.Name)
		rotRNG := r.World.Stream("lag rot")
		fault.RotEntries(l.leader.Seat, rotRNG, 30+rotRNG.Intn(970))
	}
	l.returned = true
	r.Story.Say("%s is back", f.Name)
	reconnect()
	caughtUp := r.Advance(r.World.Now()+catchUpTimeout, l.caughtUp)
	if r.Failure == nil && !caughtUp && l.sameLeader() {
		r.Failf("catching up", "%s was away for %v and is not level %v after it was back: %s",
			f.Name, downtime, catchUpTimeout, r.Clients.Positions())
	}
	r.sleep(catchUpWatchTime)
	if !r.skipIf(!l.sameLeader(), verdict.LeaderChange) {
		r.Counts.Lags++
		r.Counts.LagSnapshots += uint64(min(l.snapshots, 1))
	}
	if l.snapshots > 1 && !r.Setup.Lag.Rotten && l.sameLeader() { // behind a snapshot there may be more that can't be read
		r.Failf("catching up", "%s was away for %v and was then sent %d snapshots: one has to be enough",
			f.Name, downtime, l.snapshots)
	}
}

// disconnect takes the follower away: held still, cut off, or down. The function returned brings it back.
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

// startWriter has a client of its own write to the leader until the lag is over. Now and then it compacts, so that the state stays small.
func (l *lagRound) startWriter(c *client.Client) {
	c.At = l.leader.Seat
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
			if c.Audits++; c.Audits%20 == 0 && c.Seen > 10 {
				c.Send(&pb.CompactionRequest{Revision: c.Seen - 10}, "")
				return
			}
			copy(value, fmt.Sprintf("lag %d.%d ", c.ID, c.Audits))
			c.Send(&pb.PutRequest{Key: key, Value: append([]byte(nil), value...)}, "f")
		})
	}
	c.Done(true)
}

// caughtUp says whether the follower has what the leader had a moment ago.
func (l *lagRound) caughtUp() bool {
	r := l.run
	if r.Leader() == nil || l.follower.Process == nil {
		return false
	}
	if now := r.World.Now(); now-l.targetAt >= catchUpSlack {
		l.target, l.targetAt = r.Leader().Process.Member.Status().Applied, now
	}
	return l.follower.Process.Member.Status().Applied >= l.target
}

// sameLeader says whether one leader has led all the time. Another one begins to bring the follower level from the start, so nothing is promised then.
func (l *lagRound) sameLeader() bool {
	return l.leader.Seat.Process == l.leader && l.leader.Role == node.Leader && l.leader.Term == l.term
}

// countSnapshot counts what a follower is sent when it is back.
func (l *lagRound) countSnapshot(follower port.MemberID, snapshot bool) {
	if l.returned && snapshot && follower == l.follower.Peer.ID {
		l.snapshots++
	}
}
