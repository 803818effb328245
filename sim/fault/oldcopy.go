package fault

import (
	"errors"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/world/prng"
)

var (
	markOldCopy = mark.New(
		"the disks of a member are replaced by an old copy, while all members are down")
	markOldCopyLive     = mark.New("the disks of a member are replaced by an old copy, while others run")
	markOldCopyDetected = mark.New("a member detects that its disks are an old copy, and exits")
	markSingleHolder    = mark.New(
		"a member of a bare quorum reverts to a snapshot, among other faults")
)

// maxMessageDelay is the longest time that a message is in flight. A member stays down that long
// before its disks revert to an old copy. It then reuses an incarnation, and would accept a late
// response to an earlier process.
const maxMessageDelay = 6 * time.Second

func injectOldCopy(in *Injector, f *injection) bool {
	s, revertAfter, rng := f.anyMember("who"), f.timeBetween("back", sec, 6*sec), f.forkRNG("old copy")
	singleHolder := f.boolean("single", 400)
	if !isHealthy(s) || in.Leader() == nil || !in.ledger.Draw(in.ledger.IfDamaged(s)) {
		return false
	}
	if singleHolder {
		in.revertBareQuorum(s, revertAfter, rng)
	} else {
		in.Revert(s, revertAfter, rng)
	}
	return true
}

// revertBareQuorum takes a volume snapshot of a member, and isolates a minority of the others. It
// then reverts the member, and reconnects them. Together they could elect a leader without the
// latest writes, which a single voter of three still holds.
func (in *Injector) revertBareQuorum(s *cluster.Replica, after time.Duration, rng *prng.Source) {
	old, err := wal.Verify(s.Host.Disk("wal"))
	flags, revert := s.Flags, in.SnapshotVolumes(s)
	others := slices.DeleteFunc(in.Voters(), func(o *cluster.Replica) bool { return o == s })
	rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	for _, o := range others[:len(others)/2] {
		in.isolate(o, after+maxMessageDelay)
	}
	in.Effects.After(after, func() {
		if err != nil || !fitsCopy(s, flags) {
			return
		}
		takeDown(s, rng.Permille(500), maxMessageDelay+ms)
		in.Effects.After(maxMessageDelay, func() {
			if !s.Host.Up() && !damage.Damaged(s) && in.ledger.Draw(in.ledger.IfDamaged(s)) {
				markSingleHolder.Hit()
				in.ledger.RecordUnsafeCopy(s, old)
				revert()
			}
		})
	})
}

// fitsCopy reports whether a member still runs on the directories that were copied with flags.
func fitsCopy(s *cluster.Replica, flags boot.Flags) bool {
	return isHealthy(s) && s.Flags.DataDir == flags.DataDir && s.Flags.WALDir == flags.WALDir
}

// Revert copies a member's disks while it is down, and restores the copy later. The other members
// keep running, or are stopped too, so that no leader remembers its acknowledgements.
// oldcopyvote.go checks that they expose the copy.
func (in *Injector) Revert(s *cluster.Replica, revertAfter time.Duration, rng *prng.Source) {
	crash(s, false, ", and its disks are copied")
	old, err := wal.Verify(s.Host.Disk("wal"))
	flags, restoreFiles, restoreSentState := s.Flags, s.Host.Save(), check.SaveSentState(s)
	stopOthers := rng.Permille(600)
	in.Effects.After(revertAfter, func() {
		if err != nil || !fitsCopy(s, flags) {
			return
		}
		takeDown(s, rng.Permille(500), maxMessageDelay+ms)
		in.Effects.After(rng.Duration(0, sec), func() {
			for _, other := range in.Present() {
				if stopOthers && other != s { // the copy starts first, and gets requests without a leader
					takeDown(other, rng.Permille(500), maxMessageDelay+rng.Duration(0, 2*sec))
				}
			}
		})
		in.Effects.After(maxMessageDelay, func() {
			current, err := wal.Verify(s.Host.Disk("wal").Durable())
			if err != nil || damage.Damaged(s) {
				return
			}
			outcome, outgrown := damage.MayFork, in.ledger.Outgrown(s, current, old)
			if outgrown {
				outcome = in.ledger.IfDamaged(s)
			}
			if !in.ledger.Draw(outcome) {
				return
			}
			if !outgrown {
				in.ledger.RecordUnsafeCopy(s, old)
			}
			in.Story.Highlight("%s's disks revert to an old copy; it had reached incarnation %d",
				s.Name, current.Incarnation)
			markOldCopy.HitIf(stopOthers)
			markOldCopyLive.HitIf(!stopOthers)
			restoreFiles()
			restoreSentState()
			recordRevert(in, s, current)
		})
	})
}

// SnapshotVolumes copies a running member's disks. revert puts the copy back, once the member is
// down. Such a copy has the member's last incarnation, so no request exposes it. Only a voter with
// the forgotten entries that responds to the member can prevent their loss.
func (in *Injector) SnapshotVolumes(s *cluster.Replica) (revert func()) {
	restoreFiles := s.Host.Save()
	return func() {
		current, err := wal.Verify(s.Host.Disk("wal").Durable())
		if err != nil {
			in.Failf("a crash leaves a valid WAL", "%s: %v", s.Name, err)
			return
		}
		in.Story.Highlight("%s's disks revert to a volume snapshot", s.Name)
		restoreFiles()
		check.ForgetSentState(s)
		recordRevert(in, s, current)
	}
}

// recordRevert records that a member has lost the WAL that had describes.
func recordRevert(in *Injector, s *cluster.Replica, had *wal.Summary) {
	damage.RecordCorruption(s)
	s.Behind = had.End().Index
	s.LacksUpTo = in.checks.Next
	DisksOf(s).lostIncarnation = had.Incarnation
	recordEvidence(in, s)
}

// isOldCopy reports whether a member correctly reports its data as stale.
func isOldCopy(s *cluster.Replica, err error, _ bool) bool {
	stale := DisksOf(s).lostIncarnation > 0 && DisksOf(s).foundStale && errors.Is(err, core.ErrStaleData)
	markOldCopyDetected.HitIf(stale)
	return stale
}
