package actor

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// slowCompactor is an operator who compacts often, and hardly gets on: to the same revision again, or to
// one of the next. So its compactions lag far behind. It hurries as soon as an alarm for space is
// up, and then also updates a large key. That uses up the alarm's reserve, and only then does it
// show what a compaction has given back.
type slowCompactor struct {
	*client.Client
	burstLeft int  // so many more requests are made without rest under this alarm
	hasKey    bool // it has put its key since the last alarm
}

// slowCompactorBurst is how many requests it makes in a hurry. What they store is more than a reserve.
const slowCompactorBurst = 30

// addSlowCompactor adds one to some of the runs, and to most of those where space is scarce.
func addSlowCompactor(r *Actors) {
	if s := prng.New(r.Setup.Seed, "laggard"); s.Permille(250) || r.Setup.Mix.Alarms &&
		s.Permille(700) {
		l := &slowCompactor{Client: r.Add()}
		r.ActAs(&l.Connection, "laggard", client.RootUser)
		l.Done = func(ok bool) {
			if !ok && l.Chance.Permille(300) {
				l.Move()
			}
			l.scheduleNext()
		}
		l.scheduleNext()
	}
}

func (l *slowCompactor) scheduleNext() {
	l.Run.World.After(l.Chance.Duration(0, 100*time.Millisecond), world.Client, l.act)
}

func (l *slowCompactor) act() {
	r, c, alarms := l.Run, l.Chance, l.alarms()
	if len(alarms) == 0 {
		l.burstLeft = slowCompactorBurst
	}
	bursting := len(alarms) > 0 && l.burstLeft > 0
	if bursting {
		l.burstLeft, l.hasKey = l.burstLeft-1, false
	}
	switch {
	case r.Healed || r.HistoryFull():
	case r.Quiet || r.Now() < r.QuietUntil || !bursting && !c.Permille(25):
		l.scheduleNext()
	case bursting && c.Permille(150):
		l.Send(drawNoOpAlarmRequest(c, oneOf(c, alarms...)), "")
	case bursting && c.Permille(600), r.Setup.Mix.Alarms && len(alarms) == 0 && !l.hasKey:
		l.hasKey = !bursting
		l.Send(&pb.PutRequest{Key: []byte("z/laggard"), Value: fmt.Appendf(nil, "%-900d", r.Now())},
			"z")
	default:
		// Members may have compacted by themselves, and no client knows. So some steps are long.
		step := oneOf(c, 0, 1, 1, 1, 2, 3, c.Between(0, max(0, r.NewestTold()-r.Compacted)))
		l.Send(&pb.CompactionRequest{Revision: r.Compacted + step, Physical: c.Permille(500)}, "")
	}
}

// alarms are those for space at its member, as monitoring would show them.
func (l *slowCompactor) alarms() []*pb.AlarmMember {
	if !l.Run.Setup.Mix.Alarms || l.At.Process == nil {
		return nil
	}
	v := l.At.Process.Member.AcquireView()
	defer v.Release()
	return slices.DeleteFunc(v.Alarms(), isCorrupt)
}

// drawNoOpAlarmRequest draws what must leave an alarm as it is, with what is left of its reserve: to raise it
// again, or to end one of another member, or of no kind.
func drawNoOpAlarmRequest(c *prng.Source, a *pb.AlarmMember) *pb.AlarmRequest {
	raise := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: a.MemberID,
		Alarm: a.Alarm}
	return oneOf(c, raise, raise,
		&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID + 1,
			Alarm: a.Alarm},
		&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID})
}
