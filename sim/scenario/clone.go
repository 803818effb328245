package scenario

import (
	"slices"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/sim/check/skips"
)

// Clones continues the run in a clone: all members restart on copies of their disks. The original
// is not simulated further, as a quiet one is the hardest to notice. The clone must back up its
// writes, leave the original's series alone, and not be restored in its place.
func Clones(r *Run) {
	drawn := r.World.Stream("clone").Permille(500)
	if !r.begin(drawn && hasBackups(r) && backupState(r).Place != 0) || !awaitStableLeader(r) {
		return
	}
	putAuditKey(r) // its upload reopens the series, if a stop has closed it
	if !awaitUpload(r) {
		return
	}
	original := backupState(r)
	if r.skipIf(original.History == "", skips.LeaderChange) {
		return
	}
	r.Story.Highlight("all members are cloned, and the run continues in the clone")
	for _, s := range r.Replicas {
		s.Moves++
		s.Restart(false)
	}
	r.Checks.BecomeClone(original.History)
	Recover(r, "after the cluster was cloned")
	putAuditKey(r)
	if r.Failure != nil || !awaitUpload(r) {
		return
	}
	candidates, _ := archive.ListCandidates(r.Bucket) // the bucket is healthy
	if !slices.Contains(candidates, original.History) {
		r.Failf("a restore does not choose a clone's series", "it offers %v, but the original's is %s",
			candidates, original.History)
	}
}
