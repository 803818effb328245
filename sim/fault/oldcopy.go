package fault

import (
	"errors"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/damage"
	"github.com/detcd/detcd/sim/prng"
)

var (
	markOldCopy = mark.New(
		"the disks of a member are replaced by an old copy, while all members are down")
	markOldCopyLive = mark.New("the disks of a member are replaced by an old copy, while others run")
	markFoundOut    = mark.New("a member finds out that its disks are an old copy, and ends")
)

// messagesGone is the longest time that messages are under way. A member stays down that long before
// it gets an old copy: that repeats an incarnation, and would take a late response for its own.
const messagesGone = 6 * time.Second

func oldCopies(r *Injector, f *strike) bool {
	s, later, chance := f.anybody("who"), f.time("back", sec, 6*sec), f.course("old copy")
	may := sound(s) && r.Leader() != nil && r.ledger.MayDamage(s)
	if may {
		r.Revert(s, later, chance)
	}
	return may
}

// Revert copies a member's disks while it is down, and puts the copy back later. The other members
// run on, or are stopped too, so that no leader remembers its acknowledgements. evidence.go checks
// what they owe then.
func (r *Injector) Revert(s *cluster.Seat, later time.Duration, chance *prng.Source) {
	crash(s, false, ", and its disks are copied")
	old, err := wal.Verify(s.Host.Disk("wal"))
	flags, restoreFiles, restorePromises := s.Flags, s.Host.Save(), check.SavePromises(s)
	all := chance.Permille(600)
	r.Effects.After(later, func() {
		if err != nil || !sound(s) ||
			s.Flags.DataDir != flags.DataDir || s.Flags.WALDir != flags.WALDir {
			return
		}
		takeDown(s, chance.Permille(500), messagesGone+ms)
		r.Effects.After(chance.Duration(0, sec), func() {
			for _, other := range r.Present() {
				if all && other != s { // the copy starts first, and gets requests without a leader
					takeDown(other, chance.Permille(500), messagesGone+chance.Duration(0, 2*sec))
				}
			}
		})
		r.Effects.After(messagesGone, func() {
			has, err := wal.Verify(s.Host.Disk("wal").Durable())
			if err != nil || damage.Damaged(s) || !r.ledger.MayRevert(s, has, old) {
				return
			}
			r.Story.Highlight("%s's disks revert to an old copy; it had reached incarnation %d",
				s.Name, has.Incarnation)
			markOldCopy.HitIf(all)
			markOldCopyLive.HitIf(!all)
			restoreFiles()
			restorePromises()
			damage.RecordCorruption(s)
			s.Behind = has.End().Index
			s.LacksUpTo = r.checks.Next
			DisksOf(s).forgot = has.Incarnation
			noteEvidence(r, s)
		})
	})
}

// isOldCopy reports whether a member rightly calls its data stale.
func isOldCopy(s *cluster.Seat, err error, _ bool) bool {
	stale := DisksOf(s).forgot > 0 && DisksOf(s).condemned && errors.Is(err, node.ErrStaleData)
	markFoundOut.HitIf(stale)
	return stale
}
