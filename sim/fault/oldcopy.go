package fault

import (
	"errors"
	"time"

	"github.com/detcd/detcd/internal/mark"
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
)

// maxMessageDelay is the longest time that a message is in flight. A member stays down that long
// before its disks revert to an old copy. It then reuses an incarnation, and would accept a late
// response to an earlier process.
const maxMessageDelay = 6 * time.Second

func injectOldCopy(in *Injector, f *injection) bool {
	s, revertAfter, rng := f.anyMember("who"), f.timeBetween("back", sec, 6*sec), f.forkRNG("old copy")
	allowed := isHealthy(s) && in.Leader() != nil && in.ledger.MayDamage(s)
	if allowed {
		in.Revert(s, revertAfter, rng)
	}
	return allowed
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
		if err != nil || !isHealthy(s) ||
			s.Flags.DataDir != flags.DataDir || s.Flags.WALDir != flags.WALDir {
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
			if err != nil || damage.Damaged(s) || !in.ledger.MayRevert(s, current, old) {
				return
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
// down. Such a copy has the member's last incarnation, so no request exposes it. The caller must
// ensure that a voter with the forgotten entries can respond to the member.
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
