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
	// levelWithin is how long after its return the follower must be level. Writers make small requests one after the other, so less is written
	// in that time than the follower can be sent.
	levelWithin = 30 * time.Second
	// levelSlack is how old the leader's state may be that a level follower has.
	levelSlack = time.Second
	// levelAfter is how long the follower is watched after that: no second snapshot may follow.
	levelAfter = 3 * time.Second
)

// lag is one time that a follower is away.
type lag struct {
	run       *Run
	chance    *prng.Source
	follower  *cluster.Seat
	leader    *cluster.Process
	term      uint64
	writing   int    // writers that are not done
	over      bool   // writers are to end
	back      bool   // the follower is back
	snapshots int    // begun since the follower is back
	target    uint64 // what the leader had applied at targetAt
	targetAt  time.Duration
}

// Lag holds the cluster to this promise: under steady load, a follower that was away is level soon after its return, with at most one snapshot.
func Lag(r *Run) {
	chance := r.World.Stream("lag course")
	if !r.begin(r.Setup.Lag.Rounds > 0 && len(r.Voters()) >= 3) {
		return
	}
	for i := 0; i < r.Setup.Lag.Rounds && settles(r); i++ {
		leader := r.Leader().Process
		l := &lag{run: r, chance: chance, leader: leader, term: leader.Term}
		l.follower = followers(r, chance)[0]
		r.On.CatchingUp.Add(l.catchingUp)
		l.course()
		l.over = true
		r.await("the writers", func() bool { return l.writing == 0 })
		Repair(r, "after a follower was away")
	}
}

// course lets a follower be away while others write, and then waits until it is level.
func (l *lag) course() {
	r, f := l.run, l.follower
	l.writing = r.Setup.Lag.Writers
	for range l.writing {
		l.write(r.Clients.Add())
	}
	defer r.Effects.SlowDisk(f.Host, r.Setup.Lag.Slowness).Release()
	away, long, how := l.chance.Duration(200*time.Millisecond, 3*time.Second), l.chance.Permille(600), l.chance.Intn(3)
	if long {
		// So long that the leader does not wait for it any more.
		away += node.AwaitedTicks * r.Setup.Node.TickInterval * 11 / 10
	}
	r.Story.Highlight("follower %s misses %v of writes, and must catch up", f.Name, away)
	comeBack := l.leave(how)
	r.sleep(away)
	if r.Setup.Lag.Rotten {
		// The leader finds out as it reads old entries back for the follower, which must be level all the same.
		r.Story.Say("old entries rot on %s, who leads", l.leader.Seat.Name)
		rot := r.World.Stream("lag rot")
		fault.RotEntries(l.leader.Seat, rot, 30+rot.Intn(970))
	}
	l.back = true
	r.Story.Say("%s is back", f.Name)
	comeBack()
	level := r.Advance(r.World.Now()+levelWithin, l.level)
	if r.Failure == nil && !level && l.steady() {
		r.Failf("catching up", "%s was away for %v and is not level %v after it was back: %s",
			f.Name, away, levelWithin, r.Clients.Positions())
	}
	r.sleep(levelAfter)
	if !r.skipIf(!l.steady(), verdict.LeaderChange) {
		r.Counts.Lags++
		r.Counts.LagSnapshots += uint64(min(l.snapshots, 1))
	}
	if l.snapshots > 1 && !r.Setup.Lag.Rotten && l.steady() { // behind a snapshot there may be more that can't be read
		r.Failf("catching up", "%s was away for %v and was then sent %d snapshots: one has to be enough",
			f.Name, away, l.snapshots)
	}
}

// leave takes the follower away: held still, cut off, or down. The function returned brings it back.
func (l *lag) leave(how int) (comeBack func()) {
	f := l.follower
	switch how {
	case 0:
		return l.run.Effects.Pause(f.Host).Release
	case 1:
		return l.run.Effects.Isolate(f.Host).Release
	default:
		f.Crash(l.chance.Permille(500))
		return func() { f.Start(false) }
	}
}

// write has a client of its own write to the leader until the lag is over. Now and then it compacts, so that the state stays small.
func (l *lag) write(c *client.Client) {
	c.At = l.leader.Seat
	key := fmt.Appendf(nil, "f/%d", c.ID)
	value := make([]byte, l.run.Setup.Lag.ValueBytes)
	c.Done = func(bool) {
		if l.over || l.run.Failure != nil {
			l.writing--
			c.Done = func(bool) {}
			return
		}
		pause := l.run.Setup.Lag.Pause
		if !l.back {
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

// level says whether the follower has what the leader had a moment ago.
func (l *lag) level() bool {
	r := l.run
	if r.Leader() == nil || l.follower.Process == nil {
		return false
	}
	if now := r.World.Now(); now-l.targetAt >= levelSlack {
		l.target, l.targetAt = r.Leader().Process.Member.Status().Applied, now
	}
	return l.follower.Process.Member.Status().Applied >= l.target
}

// steady says whether one leader has led all the time. Another one begins to bring the follower level from the start, so nothing is promised then.
func (l *lag) steady() bool {
	return l.leader.Seat.Process == l.leader && l.leader.Role == node.Leader && l.leader.Term == l.term
}

// catchingUp counts what a follower is sent when it is back.
func (l *lag) catchingUp(follower port.MemberID, snapshot bool) {
	if l.back && snapshot && follower == l.follower.Peer.ID {
		l.snapshots++
	}
}
