package backup

import (
	"cmp"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// retryDelayFactor is the minimum delay after a failed upload, as a multiple of the upload's
// duration. It bounds the CPU time that is wasted if the bucket rejects uploads at their end.
const retryDelayFactor = 2

// fullBackupUploader does the work of Config.FullBackupLane: it uploads full backups and etcd
// snapshot files.
type fullBackupUploader struct {
	env       *core.Env
	ports     *Ports
	mustUnpin func(compacted int64) bool
	// storedReader is Hooks.StoredReader.
	storedReader func() func(store.Extent) ([]byte, error)
	// firstOpenFile and scrubbedBelow are those of Hooks.
	firstOpenFile, scrubbedBelow func() uint32

	// verifiedBelow is the first value file that no full backup of this process has verified
	// completely. Pieces never change, so in earlier files their frames show any new damage.
	verifiedBelow uint32
	// busy is set while the lane has a job, or is reserved for one.
	busy bool
	// pinned is the pinned state, or nil.
	pinned *stateContent
}

// due returns the kind of object to upload for the state at a point, if one is due. written is the
// last entry that is worth a backup, so an idle cluster uploads nothing. linked selects bucket
// format 2.
func (u *fullBackupUploader) due(r *run, point archive.Point, written uint64,
	linked bool) (archive.Kind, bool) {
	limits := &u.env.Config().Limits
	etcdInterval := cmp.Or(u.env.Config().EtcdSnapshotInterval, limits.FullBackupInterval)
	now := u.env.Now()
	settled := !r.origin.unproven() || now >= r.settledAt
	outdated := func(o stateUpload, interval time.Duration) bool {
		age := point.Time().Sub(o.Time()).Abs() // a clock may have been far ahead
		return settled && (o.Index == 0 || o.Index < written && age >= interval)
	}
	logBytes := r.sent.logBytes - r.fullBackup.at.logBytes
	grown := r.fullBackup.Index < written &&
		logBytes >= max(r.fullBackup.Stored, limits.FullBackupAfterBytes)
	switch {
	case u.busy:
	case r.needsFullBackup() || linked && u.obsolete(r):
		return archive.FullBackup, now >= r.fullBackupAt
	case r.fullBackupUnknown(), !r.probed && now < r.routineAt:
	case now >= r.fullBackupAt && (grown || outdated(r.fullBackup, limits.FullBackupInterval)):
		return archive.FullBackup, true
	case now >= r.etcdAt && etcdInterval > 0 && outdated(r.etcd, etcdInterval):
		return archive.Etcd, true
	}
	return "", false
}

// obsolete reports whether the newest full backup is unrecorded, or is for other recipients.
func (u *fullBackupUploader) obsolete(r *run) bool {
	return r.fullBackup.ID == 0 || u.ports.Backup.Recipients != r.recipients
}

// pin pins a view and reserves the lane. The caller must then call upload or release.
func (u *fullBackupUploader) pin(kind archive.Kind, view *statemachine.View, point archive.Point) {
	// The state at a time excludes the entries of that millisecond, which the view may have.
	point.UnixMs++
	o := archive.Object{History: view.BackupProgress().History, Kind: kind, Point: point}
	u.busy = true
	u.pinned = newStateContent(o, view, &u.env.Config().Limits)
	if kind == archive.FullBackup && view.Format() >= format.OwnedSeries {
		// A damaged value is read in full. That fails the upload, and starts its repair.
		u.pinned.snapshot.ReadStored = u.storedReader()
		u.pinned.snapshot.VerifyFrom = max(1, u.verifiedBelow, u.scrubbedBelow())
		u.pinned.verifiesBelow = u.firstOpenFile()
	}
}

// release releases the pinned view and the lane. The lane must not be reading the view.
func (u *fullBackupUploader) release() {
	u.abort()
	u.busy = false
	u.pinned = nil
}

// abort releases the pinned view, which makes its upload fail. It reports false if no view is
// pinned, or the lane is reading it at this moment.
func (u *fullBackupUploader) abort() bool { return u.pinned != nil && u.pinned.revoke() }

var markFullBackupAborted = mark.Staged(
	"a full backup is aborted because its view pins compacted versions")

// maybeAbort aborts an upload whose view pins compacted versions, before they exhaust the memory or
// the disk. Otherwise a slow bucket would stop writes.
func (u *fullBackupUploader) maybeAbort() {
	if u.pinned != nil && u.mustUnpin(u.pinned.compacted) {
		aborted := u.abort()
		markFullBackupAborted.HitIf(aborted)
	}
}

// upload uploads the pinned state, which is that at r.sent.
func (u *fullBackupUploader) upload(r *run) {
	content := u.pinned
	bucket := u.ports.Backup.Bucket
	start := u.env.Now()
	o := stateUpload{u.ports.object(r.history, content.object.Kind, r.sent), r.sent}
	o.Point = content.object.Point
	r.recordAttempt(o.Object)
	r.unconfirmed = stateUpload{}
	var err error
	u.ports.Backup.FullBackupLane.Run(func() {
		o.Stored, err = bucket.Put(o.Name(), content.write)
	}, func() {
		u.release()
		r.unconfirmed = o
		switch {
		case err == nil:
			u.verifiedBelow = max(u.verifiedBelow, content.verifiesBelow)
			u.confirm(r, o)
		case o.Kind == archive.Etcd:
			r.report(u.env, taskEtcd, err)
			r.etcdAt = u.retryAt(r, taskEtcd, start)
		default:
			r.report(u.env, taskFullBackup, err)
			r.fullBackupAt = u.retryAt(r, taskFullBackup, start)
		}
	})
}

// confirm records that r.unconfirmed is in the bucket, as o.
func (u *fullBackupUploader) confirm(r *run, o stateUpload) {
	r.unconfirmed = stateUpload{}
	if o.Kind == archive.Etcd {
		r.report(u.env, taskEtcd, nil)
		r.etcd = o
		return
	}
	r.report(u.env, taskFullBackup, nil)
	u.env.Log(port.Info, "uploaded a full backup", "object", o.Name(), "bytes", o.Stored)
	if r.needsFullBackup() {
		r.report(u.env, taskLog, nil) // entries that failed before a gap are not retried
	}
	if o.ID != 0 && u.obsolete(r) {
		r.etcd = stateUpload{}
	}
	r.fullBackup = o
	r.recent = o.at
	r.recipients = u.ports.Backup.Recipients
	// The segments uploaded meanwhile extend this backup, up to the next gap.
	for _, p := range []position{o.at, r.tip, r.sent} {
		if p.Index >= o.Index && p.gapEnd == o.at.gapEnd {
			r.tip = p
		}
	}
}

// retryAt returns when to retry a failed upload of a state.
func (u *fullBackupUploader) retryAt(r *run, t task, start port.Instant) port.Instant {
	limit := u.env.Config().Limits.SurveyInterval
	if t == taskFullBackup && r.needsFullBackup() {
		limit = min(limit, probeInterval(u.env))
	}
	delay := r.backoff(t, u.env.Config().Limits.UploadInterval, limit)
	return u.env.Now().Add(max(delay, retryDelayFactor*u.env.Now().Sub(start)))
}
