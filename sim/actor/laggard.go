package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// laggard is an operator who compacts often, and hardly gets on: to the same revision again, or to
// one of the next. So its compactions lag far behind. It hurries when an alarm has been seen.
type laggard struct {
	*client.Client
	actors *Actors
}

// laggardHurries is for how long it hurries.
const laggardHurries = 3 * time.Second

// addLaggard adds one to some of the runs, and to most of those where space is scarce.
func addLaggard(r *Actors) {
	if s := prng.New(r.Setup.Seed, "laggard"); s.Permille(250) || r.Setup.Mix.Alarms && s.Permille(500) {
		l := &laggard{r.Add(), r}
		r.ActAs(&l.Connection, "laggard", client.RootUser)
		l.Done = func(bool) { l.rest() }
		l.rest()
	}
}

func (l *laggard) rest() {
	most := l.Run.Setup.Trouble / 20
	if at := l.actors.alarmSeen; at > 0 && l.Run.Now() < at+int64(laggardHurries) {
		most = 500 * time.Millisecond
	}
	l.Run.World.After(l.Chance.Duration(0, most), world.Client, func() {
		switch r, c := l.Run, l.Chance; {
		case r.Healed || r.HistoryFull():
		case r.Quiet || r.Now() < r.QuietUntil:
			l.rest()
		default:
			if c.Permille(300) {
				l.Move()
			}
			// The last step is for when members have compacted by themselves, and no client knows.
			step := oneOf(c, 0, 1, 1, 1, 1, 2, 3, max(0, r.NewestTold()-r.Compacted)/4)
			l.Send(&pb.CompactionRequest{Revision: r.Compacted + step, Physical: c.Permille(500)}, "")
		}
	})
}
