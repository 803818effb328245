package fault

import (
	"errors"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/damage"
)

// newWipes has a member lose its disks in the first seconds of some runs, too.
func newWipes(r *Injector) actions {
	return actions{strike: func(f *strike) bool { return wipes(r, f) }, begin: func(f *active) {
		if r.clients.Plan == nil && f.strikes.Permille(600) {
			r.Effects.After(f.strikes.Duration(sec, 8*sec), func() { r.strike(f, nil) })
		}
	}}
}

// wipes empty the disks of a minority. Such a member must not come back as if
// it were new. Often another member lags at that time and the leader goes down for a while, so that
// the members that are there lack what was acknowledged. Some wipes come very early, when no
// request of the member is in the log by which the others could know it.
func wipes(r *Injector, f *strike) bool {
	power, alone, stranger := f.yes("power", 700), f.yes("alone", 400), f.yes("stranger", 500)
	lag, away := f.time("lag", 200*time.Millisecond, 4*time.Second), f.time("away", time.Second, 15*time.Second)
	seats := r.Voters()
	if len(seats) < 3 {
		return false
	}
	n, next := f.below("who", len(seats)), f.below("next", len(seats)-1)
	if stranger || r.Setup.Asked > 0 {
		n = firstUnknown(r, seats, n)
	}
	s, laggard := seats[n], seats[(n+1+next)%len(seats)]
	if alone {
		return r.Wipe(s, power)
	}
	r.isolate(laggard, lag)
	r.Effects.After(lag, func() {
		if l := r.Leader(); l != nil && l != s && l != laggard && r.Wipe(s, power) {
			takeDown(l, power, away)
		}
	})
	return true
}

// firstUnknown returns the first of some members, from n on, of whom no request is in the log, n if there is none.
func firstUnknown(r *Injector, seats []*cluster.Seat, n int) int {
	for i := range seats {
		if at := (n + i) % len(seats); r.checks.Newest[uint64(seats[at].Peer.ID)] == 0 {
			return at
		}
	}
	return n
}

// Wipe empties a member's disks if the cluster must survive that, and reports whether it did.
func (r *Injector) Wipe(s *cluster.Seat, power bool) bool {
	may := DisksOf(s).mess == nil && r.ledger.MayWipe(s)
	if may {
		r.Empty(s, power)
	}
	return may
}

// Empty restarts a member on empty disks, whether or not the cluster can survive that.
func (r *Injector) Empty(s *cluster.Seat, power bool) {
	r.Story.Highlight("%s's disks are wiped", s.Name)
	s.Crash(power)
	r.recordWipe(s, s.Host.Wipe())
	s.StartSoon()
}

func (r *Injector) recordWipe(s *cluster.Seat, restore func()) {
	d := DisksOf(s)
	*d = Disks{Known: r.ledger.RecordWipe(s, restore), operator: d.operator}
	s.MayBeDamaged = false
	if s.Flags.RepairFromPeers {
		r.AllowChanges()
	}
}

// lacksWAL reports whether a fault has deleted a member's disks, or only its WAL. If the WAL had no
// entries yet, --repair-from-peers treats the two alike.
func lacksWAL(s *cluster.Seat) bool {
	if damage.Wiped(s) {
		return true
	}
	_, _, _, err := wal.Whose(s.Host.Disk("wal"))
	return damage.Corrupt(s) && errors.Is(err, port.ErrNotExist)
}

// isWiped reports whether an error is the refusal of a member that has lost its disks.
func isWiped(s *cluster.Seat, err error, _ bool) bool {
	refused := lacksWAL(s) && errors.Is(err, node.ErrBootstrapped)
	if refused {
		s.Cluster.Counts.Barred++
	}
	return refused
}
