package actor

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// slowCompactor ("laggard" in plans) compacts often, but to the same or a slightly later revision,
// so it lags far behind. Under a NOSPACE alarm it sends a burst, which also updates a large key.
// That exhausts the alarm's reserve, and only then does the space freed by a compaction show.
type slowCompactor struct {
	*client.Client
	burstLeft int  // requests left in the burst under this alarm
	hasKey    bool // it has put its key since the last alarm
}

// slowCompactorBurst is the number of requests in a burst. They store more than the reserve.
const slowCompactorBurst = 30

// addSlowCompactor adds one to some runs, and to most with a tight quota.
func addSlowCompactor(a *Actors) {
	if s := prng.New(a.Setup.Seed, "laggard"); s.Permille(250) || a.Setup.Mix.Alarms &&
		s.Permille(700) {
		compactor := &slowCompactor{Client: a.Add()}
		a.ActAs(&compactor.Connection, "laggard", client.RootUser)
		compactor.Done = func(ok bool) {
			if !ok && compactor.Rand.Permille(300) {
				compactor.SwitchEndpoint()
			}
			compactor.scheduleNext()
		}
		compactor.scheduleNext()
	}
}

func (s *slowCompactor) scheduleNext() {
	s.Run.World.After(s.Rand.Duration(0, 100*time.Millisecond), world.Client, s.act)
}

func (s *slowCompactor) act() {
	r, c, alarms := s.Run, s.Rand, s.alarms()
	if len(alarms) == 0 {
		s.burstLeft = slowCompactorBurst
	}
	bursting := len(alarms) > 0 && s.burstLeft > 0
	if bursting {
		s.burstLeft = s.burstLeft - 1
		s.hasKey = false
	}
	switch {
	case r.Healed || r.HistoryFull():
	case r.Quiet || r.Now() < r.QuietUntil || !bursting && !c.Permille(25):
		s.scheduleNext()
	case bursting && c.Permille(150):
		s.Send(drawNoOpAlarmRequest(c, oneOf(c, alarms...)))
	case bursting && c.Permille(600), r.Setup.Mix.Alarms && len(alarms) == 0 && !s.hasKey:
		s.hasKey = !bursting
		s.Send(&pb.PutRequest{Key: []byte("z/laggard"), Value: fmt.Appendf(nil, "%-900d", r.Now())})
	default:
		// Clients do not see auto-compactions, so some steps are long.
		step := oneOf(c, 0, 1, 1, 1, 2, 3, c.Between(0, max(0, r.NewestSeenRevision()-r.Compacted)))
		s.Send(&pb.CompactionRequest{Revision: r.Compacted + step, Physical: c.Permille(500)})
	}
}

// alarms returns the NOSPACE alarms at the client's member, as monitoring would show them.
func (s *slowCompactor) alarms() []*pb.AlarmMember {
	if !s.Run.Setup.Mix.Alarms || s.At.Process == nil {
		return nil
	}
	v := s.At.Process.Member.AcquireView()
	defer v.Release()
	return slices.DeleteFunc(v.Alarms(), isCorrupt)
}

// drawNoOpAlarmRequest draws a request that must change neither an alarm nor its remaining reserve.
// It raises the alarm again, or clears one of another member or of no type.
func drawNoOpAlarmRequest(c *prng.Source, a *pb.AlarmMember) *pb.AlarmRequest {
	raise := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: a.MemberID,
		Alarm: a.Alarm}
	return oneOf(c, raise, raise,
		&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID + 1,
			Alarm: a.Alarm},
		&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID})
}
