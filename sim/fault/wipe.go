package fault

import (
	"errors"
	"time"

	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
)

// newWipes also schedules a wipe in the first seconds of some runs.
func newWipes(in *Injector) actions {
	return actions{inject: func(f *injection) bool { return injectWipe(in, f) }, begin: func(k *activeKind) {
		if in.clients.Plan == nil && k.kindRNG.Permille(600) {
			in.Effects.After(k.kindRNG.Duration(sec, 8*sec), func() { in.injectOnce(k, nil) })
		}
	}}
}

// injectWipe empties a member's disks. It must not rejoin as if it were new. Often another member
// lags and the leader goes down, so that the running members lack acknowledged writes. Some wipes
// come before the log has a request by which the others could recognize the member.
func injectWipe(in *Injector, f *injection) bool {
	powerLoss, wipeOnly, preferUnknown := f.boolean("power", 700), f.boolean("alone", 400), f.boolean("stranger", 500)
	lag, leaderDowntime := f.timeBetween("lag", 200*time.Millisecond, 4*time.Second), f.timeBetween("away", time.Second, 15*time.Second)
	replicas := in.Voters()
	if len(replicas) < 3 {
		return false
	}
	n, next := f.intn("who", len(replicas)), f.intn("next", len(replicas)-1)
	if preferUnknown || in.Setup.Asked > 0 {
		n = firstWithoutRequests(in, replicas, n)
	}
	s, laggard := replicas[n], replicas[(n+1+next)%len(replicas)]
	if wipeOnly {
		return in.drawWipe(s, powerLoss)
	}
	in.isolate(laggard, lag)
	in.Effects.After(lag, func() {
		l := in.Leader()
		if l == nil || l == s || l == laggard {
			return
		}
		if in.drawWipe(s, powerLoss) {
			takeDown(l, powerLoss, leaderDowntime)
		}
	})
	return true
}

// injectLearnerWipe empties the disks of a learner that has joined. Its repair must not make it a
// voter.
func injectLearnerWipe(in *Injector, f *injection) bool {
	powerLoss := f.boolean("power", 500)
	for _, s := range in.Present() {
		if s.Learner && s.Began {
			return in.drawWipe(s, powerLoss)
		}
	}
	return false
}

// firstWithoutRequests returns the index of the first member, cyclically from n, that has no
// request in the log. It returns n if there is none.
func firstWithoutRequests(in *Injector, replicas []*cluster.Replica, n int) int {
	for i := range replicas {
		if j := (n + i) % len(replicas); in.checks.Newest[uint64(replicas[j].Peer.ID)] == 0 {
			return j
		}
	}
	return n
}

// drawWipe empties a member's disks, unless they are empty or the draw spares them. It reports
// whether it did.
func (in *Injector) drawWipe(s *cluster.Replica, powerLoss bool) bool {
	drawn := !damage.Wiped(s) && s.Starts > 0 && !s.Gone && in.ledger.Draw(in.ledger.IfWiped(s))
	if drawn {
		in.Empty(s, powerLoss)
	}
	return drawn
}

// Empty restarts a member on empty disks.
func (in *Injector) Empty(s *cluster.Replica, powerLoss bool) {
	in.Story.Highlight("%s's disks are wiped", s.Name)
	s.Crash(powerLoss)
	in.recordWipe(s, s.Host.Wipe())
	s.StartSoon()
}

func (in *Injector) recordWipe(s *cluster.Replica, restore func()) {
	d := DisksOf(s)
	*d = Disks{Known: in.ledger.RecordWipe(s, restore), operatorRNG: d.operatorRNG}
	s.MayBeDamaged = false
	s.Flags.JoinExisting = s.Flags.JoinExisting || s.Joins != nil // its flags never could bootstrap
	if s.Flags.RepairFromPeers {
		in.AllowChanges()
	}
}

// lacksWAL reports whether a fault has erased a member's disks, or only its WAL. If the WAL had no
// entries yet, --repair-from-peers treats the two alike.
func lacksWAL(s *cluster.Replica) bool {
	if damage.Wiped(s) {
		return true
	}
	disk := s.Host.Disk("wal")
	_, _, term, err := wal.ReadIdentity(disk)
	return damage.Corrupt(s) &&
		(errors.Is(err, port.ErrNotExist) || err == nil && term == 0 && lacksRaftState(disk))
}

// lacksRaftState reports whether a WAL is readable, and has no entry, snapshot or hard state.
// Damage to a new member's first write leaves such a WAL.
func lacksRaftState(disk port.Disk) bool {
	found := false
	err := wal.Dump(disk, func(r wal.Record) error {
		found = found || r.Kind == "entry" || r.Kind == "snapshot" || r.Kind == "hardstate"
		return nil
	})
	return err == nil && !found
}

// isWiped reports whether an error is the refusal of a member that has lost its disks.
func isWiped(s *cluster.Replica, err error, _ bool) bool {
	refused := lacksWAL(s) && errors.Is(err, membership.ErrBootstrapped)
	if refused {
		s.Cluster.Counts.WipedRefused++
	}
	return refused
}
