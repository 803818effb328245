package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// uploadTimeout is how soon after its faults end a bucket must be up to date. Slow uploads must
// finish first.
const uploadTimeout = 2 * time.Minute

// backupState returns the leader's backup state, or the zero value without a leader.
func backupState(r *Run) (s statemachine.BackupProgress) {
	if l := r.Leader(); l != nil {
		v := l.Process.Member.AcquireView()
		defer v.Release()
		s = v.BackupProgress()
	}
	return s
}

// hasBackups reports whether the run has a bucket, and a leader to use it.
func hasBackups(r *Run) bool { return r.Bucket != nil && r.Leader() != nil }

// awaitUpload waits until all writes so far are recorded as uploaded.
func awaitUpload(r *Run) bool {
	written := backupState(r).Written
	for end := r.World.Now() + uploadTimeout; r.Failure == nil; {
		if s := backupState(r); s.Uploaded > 0 && s.Uploaded >= written {
			return true
		} else if r.World.Now() > end {
			r.Failf("backups go on", "after %v without faults, the backup state is %+v", uploadTimeout, s)
		}
		r.sleep(r.Setup.Ticks(1))
	}
	return false
}

// BackupUploads checks continuous backup on a healthy cluster: a write is in the bucket within the
// interval, the reported backlog is correct, and an idle cluster uploads nothing.
func BackupUploads(r *Run) {
	if !r.begin(hasBackups(r)) || !awaitStableLeader(r) || !awaitUpload(r) {
		return
	}
	if slices.Contains(backupFailures(r), "objects_missing") {
		r.Failf(invariantBackupReports, "objects are reported missing, but none was deleted")
	}
	leaders := r.Counts.Leaders
	putAuditKey(r)

	// A scan of the bucket may come first, and the leader's clock may be slow.
	interval, before := r.Setup.UploadInterval(), backupState(r)
	timeout := interval + interval/20 + r.Setup.Ticks(4) + 4*world.MaxBucketLatency
	r.sleep(timeout)
	if r.skipIf(r.Counts.Leaders != leaders || before.History == "", skips.LeaderChange) {
		return
	}
	if r.Checks.Restorable(before.History) < before.Written {
		r.Failf("backups go on", "entry %d is not in the bucket after %v", before.Written, timeout)
	}
	if !awaitUpload(r) {
		return
	}
	r.sleep(3*interval + time.Second) // a full backup and an etcd snapshot may be due
	before, uploads := backupState(r), r.Counts.Uploaded
	r.sleep(3*interval + time.Second)
	if backupState(r).Written == before.Written && !before.Behind() && r.Counts.Leaders == leaders {
		checkIdleUploads(r, r.Counts.Uploaded-uploads)
	}
}

// putAuditKey puts a key, and waits for the response.
func putAuditKey(r *Run) {
	r.request(r.Clients.Add(),
		&pb.PutRequest{Key: []byte(client.AuditKey), Value: []byte("ship")})
}

// checkIdleUploads checks a cluster that has uploaded this many objects while idle.
func checkIdleUploads(r *Run, uploaded uint64) {
	// The last writes may be followed by a full backup and an etcd snapshot, each preceded by an
	// upload of the entries that record the backup's progress.
	if uploaded > 4 {
		r.Failf("an idle cluster uploads nothing", "it has uploaded %d objects", uploaded)
	}
	if l := r.Leader(); l != nil && l.Process.Member.Status().Backup.PendingAge > 0 {
		r.Failf("backups go on", "everything is uploaded, but %s reports %+v", l, l.Process.Member.Status().Backup)
	}
}

// restoreSamples is the number of points of each kind that are restored per restorable interval.
const restoreSamples = 3

// RestoreFromBucket checks point-in-time recovery from the bucket, and verifies all its objects.
func RestoreFromBucket(r *Run) {
	if !r.begin(r.Bucket != nil) {
		return
	}
	rng := r.World.Stream("restoring")
	all, _ := archive.ListCandidates(r.Bucket) // the bucket is healthy
	for _, series := range all {
		catalog, _ := archive.ListFrom(r.Bucket, series, 0)
		from := &offline.BucketReader{Bucket: r.Bucket, Catalog: catalog}
		checkGaps(r, catalog)
		for _, s := range catalog.Intervals() {
			checkRestoreAt(r, from, offline.RecoveryTarget{Index: s.To.Index})
			for range restoreSamples {
				index := rng.Between(int64(s.From.Index), int64(s.To.Index))
				checkRestoreAt(r, from, offline.RecoveryTarget{Index: uint64(index)})
				checkRestoreAt(r, from, offline.RecoveryTarget{Revision: rng.Between(s.From.Revision, s.To.Revision)})
				if r.WrongClocks && s.From.UnixMs > s.To.UnixMs {
					continue // the interval has no restorable time
				}
				ms := rng.Between(s.From.UnixMs, s.To.UnixMs)
				checkRestoreAt(r, from, offline.RecoveryTarget{Time: time.UnixMilli(ms)})
			}
		}
		found, err := from.Verify(offlineMeans(r))
		if err != nil || len(found.Bad) > 0 {
			r.Failf(invariantRestorable, "history %s does not verify: %v %v", catalog.History, err, found.Bad)
		}
	}
}

// checkGaps requires a cause for each gap between restorable intervals. An interval that only
// orphaned full backups begin is ignored: one may arrive after its neighbours were pruned.
func checkGaps(r *Run, catalog *archive.Catalog) {
	spans := slices.DeleteFunc(catalog.Intervals(), func(s archive.RestorableInterval) bool {
		acknowledged := func(o archive.Object) bool { return !r.Checks.Orphaned(o) }
		return !slices.ContainsFunc(s.FullBackups, acknowledged)
	})
	for i := 1; i < len(spans); i++ {
		if spans[i-1].FullBackups[0].History != spans[i].FullBackups[0].History &&
			r.Checks.StartsBeforeRetention(spans[i]) {
			continue // pruned, while a predecessor that no stop has closed stays
		}
		from := spans[i-1].To.Index
		for _, o := range slices.Backward(catalog.Logs) {
			if o.Index == from && r.Checks.Orphaned(o) {
				from = o.First - 1 // its uploader still needed these entries
			}
		}
		// A new leader resumes at the last note, whatever its predecessor has uploaded since.
		noted := r.Checks.LastBackedUp(catalog.History, from)
		lacked := r.Checks.LeaderLacked(catalog.History, noted, spans[i-1].To.Index)
		if noted > 0 && !skips.BackupGap.If(&r.Counts, lacked) {
			r.Failf("a gap in the backups has a cause", "the bucket offers %v", spans)
		}
	}
}

func offlineMeans(r *Run) offline.Resources {
	return offline.Resources{Limits: r.Setup.Node.Limits,
		BeginBulk: func(f *values.Files) { f.BeginBulk(1, func(_ int, work func(int)) { work(0) }) },
		Scratch:   func() (port.File, error) { return world.NewDisk().Create("scratch", 0) }}
}

const invariantRestorable = "each moment that is offered restores"

// suggestsEntries reports whether a refused restore by time offers entries instead.
func suggestsEntries(err error) bool {
	var gap *offline.UnreachableError
	return errors.As(err, &gap) && len(gap.Bad) == 0 && gap.Before.Index+gap.After.Index > 0 ||
		strings.Contains(err.Error(), "a member's clock was wrong")
}

// checkRestoreAt restores a point from the bucket, and compares it with the cluster's state.
func checkRestoreAt(r *Run, from *offline.BucketReader, at offline.RecoveryTarget) {
	machine, _, err := from.StateAt(at, store.External{})
	inexact := skips.PointInTime.SkipIf(&r.Counts, r.WrongClocks && !at.Time.IsZero(),
		skips.WrongClock)
	if err != nil && inexact && suggestsEntries(err) {
		return
	}
	if err != nil {
		r.Failf(invariantRestorable, "%v: %v", at, err)
		return
	}
	r.Counts.Restored++
	if !inexact {
		skips.PointInTime.Pass(&r.Counts)
	}
	index, _ := machine.Applied()
	reason := ""
	switch hash, known := r.Checks.States.At(index); {
	case at.Index != 0 && index != at.Index:
		reason = "that is not the requested entry"
	case at.Revision != 0:
		reason = (&successor{committedLog: r.Checks.CommittedLog(), minRevision: at.Revision}).diff(machine.Publish())
		if machine.Revision() > at.Revision {
			reason = fmt.Sprintf("has revision %d", machine.Revision())
		}
	case !known || hash != machine.StateHash():
		reason = "the cluster's state was different"
	case !at.Time.IsZero() && !r.WrongClocks: // otherwise any past state is acceptable
		datedIndex := index
		// An entry without a timestamp counts as part of the previous write.
		for datedIndex > 0 && r.Checks.UnixMs[datedIndex] == 0 {
			datedIndex--
		}
		reason = cmp.Or(entryTooLate(r, datedIndex, at.Time),
			entryTooEarly(r, index, lastUploadedAt(from.Catalog.Trunk(), at.Time), at.Time))
	}
	if reason != "" {
		r.Failf(invariantRestorable, "%v gives a state of entry %d, but %s", at, index, reason)
	}
}

// lastUploadedAt returns the index of the first object dated t or later. A deposed leader may not
// have had all entries of that time.
func lastUploadedAt(c *archive.Catalog, t time.Time) uint64 {
	all := slices.Concat(c.FullBackups, c.Logs)
	slices.SortFunc(all, func(a, b archive.Object) int { return cmp.Compare(a.Index, b.Index) })
	return all[slices.IndexFunc(all, func(o archive.Object) bool { return !o.Time().Before(t) })].Index
}

// startEmpty starts the successor without data, but with the first cluster's flags and bucket.
func (sc *successor) startEmpty(r *Run) {
	sc.newRun(r, r.Setup.Members)
	sc.Bucket.Take(r.Bucket)
	sc.opened = true
	sc.authEnabled = false
}

// restoreFromBucket restores the bucket's newest state on all members.
func (sc *successor) restoreFromBucket(r *Run) {
	catalog, _ := archive.ListFrom(r.Bucket, backupState(r).History, 0) // the bucket is healthy
	from := &offline.BucketReader{Bucket: r.Bucket, Catalog: catalog}
	sc.newRun(r, 1+2*sc.rng.Intn(2))
	sc.Bucket.Take(r.Bucket)
	sc.drawRevisions(r)
	for _, s := range sc.Replicas {
		opts := restorationOf(s, nil, sc.Setup.Node.Bootstrap, sc.revisions)
		opts.State = func(b offline.RestoreHooks) (*statemachine.Machine, error) {
			machine, _, err := from.Begin(offline.RecoveryTarget{}, b)
			return machine, err
		}
		if err := fault.Offline(s, func() error { return restoreInto(s, opts) }); err != nil {
			sc.Failf(invariantRestorable, "%s: %v", s.Name, err)
		}
	}
}
