package scenario

import (
	"slices"
	"time"

	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/world"
)

const invariantBackupReports = "backup failures are reported while they last"

// EmptiesBucket unmounts the backup volume for a while: it is empty, and rejects uploads. The
// leader must report each failure with its cause, and recover by itself.
func EmptiesBucket(r *Run) {
	if !r.begin(hasBackups(r)) || !awaitStableLeader(r) || !awaitUpload(r) {
		return
	}
	r.Story.Highlight("the backup bucket is emptied, and rejects uploads")
	r.Counts.Injected.Add("bucket", 1)
	defer r.Effects.Global(fault.BucketEffect, func(bool) {}).Release()
	saved := new(world.Bucket)
	saved.Take(r.Bucket)
	r.Bucket.Take(r.World.NewBucket())
	r.Bucket.Faults.Full = true
	awaitBackupFailure(r, true, "objects_missing")
	awaitBackupFailure(r, true, "log", "full_backup") // a full backup follows the log up to it
	r.Story.Say("the bucket has its objects back, and accepts uploads")
	r.Bucket.Take(saved)
	r.Bucket.Faults.Full = false
	awaitBackupFailure(r, false, "log", "full_backup")
	awaitUpload(r)
}

// backupFailures returns the causes that the leader reports.
func backupFailures(r *Run) (causes []string) {
	if l := r.Leader(); l != nil {
		for cause, failing := range l.Process.Member.Status().Backup.Causes() {
			if failing {
				causes = append(causes, cause)
			}
		}
	}
	return causes
}

// awaitBackupFailure waits until the leader reports one of the causes, or none. It gives up at a
// leader change, as the next leader knows nothing of earlier failures.
func awaitBackupFailure(r *Run, want bool, causes ...string) {
	leaders := r.Counts.Leaders
	deadline := r.World.Now() + uploadTimeout + time.Minute // the probe's interval
	for r.Failure == nil && !r.skipIf(r.Counts.Leaders != leaders, skips.LeaderChange) {
		got := backupFailures(r)
		if slices.ContainsFunc(got, func(c string) bool { return slices.Contains(causes, c) }) == want {
			return
		}
		if r.World.Now() > deadline {
			r.Failf(invariantBackupReports, "the leader reports %v; %s should be %v", got, causes, want)
		}
		r.sleep(r.Setup.Ticks(1))
	}
}
