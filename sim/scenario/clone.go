package scenario

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/statemachine"
)

// Clones continues the run in a clone: all members restart on copies of their disks. The original
// is quiet, which is the hardest to notice, and may stop cleanly once the clone has begun. The
// clone must back up its writes, leave the original's series alone, and not be restored in its
// place.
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
	var closes []archive.Marker
	if r.World.Stream("original stops").Permille(500) {
		closes = stopOriginal(r, original)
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
	for _, m := range closes {
		r.Story.Highlight("the original stops cleanly")
		r.Bucket.Set(m.Name(), []byte("closed"))
	}
	candidates, _ := archive.ListCandidates(r.Bucket) // the bucket is healthy
	if !slices.Contains(candidates, original.History) {
		r.Failf("a restore does not choose a clone's series", "it offers %v, but the original's is %s",
			candidates, original.History)
	}
}

// stopOriginal stops all members cleanly, and withholds the markers that close the series. The
// checks follow one Raft log, so the original cannot run beside its clone. But a quiet one writes
// nothing else, so its stop takes effect when they are returned to the bucket.
func stopOriginal(r *Run, original statemachine.BackupProgress) (closes []archive.Marker) {
	running := 0
	for _, s := range r.Present() {
		if s.Process != nil {
			running++
			r.Faults.Stop(s, func() { running-- })
		}
	}
	r.Advance(r.World.Now()+time.Minute, func() bool { return running == 0 && r.Bucket.Idle() })
	_ = r.Bucket.List(original.History+"/", "", func(name string, _ int64) bool { // it is healthy
		if m, ok := archive.ParseMarker(name); ok && m.Follows == "" {
			closes = append(closes, m)
		}
		return true
	})
	for _, m := range closes {
		r.Bucket.Set(m.Name(), nil)
	}
	return closes
}
