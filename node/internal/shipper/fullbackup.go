package shipper

import (
	"cmp"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

const (
	// retryDelayFactor is the minimum delay after a failed upload, as a multiple of the upload's
	// duration. It bounds the CPU time that is wasted if the bucket rejects uploads at their end.
	retryDelayFactor = 2
	// pruneBatchSize is the number of objects to delete before a full backup may use the lane.
	pruneBatchSize = 200
	// minFullBackups is archive.Retention.MinBackups. A corrupt leader can upload two before the
	// hash check stops it.
	minFullBackups = 3
)

// baseUploader does the work of BackupPorts.BaseLane: it uploads full backups and etcd snapshot
// files, checks that the latest full backup exists, and prunes.
type baseUploader struct {
	env        *core.Env
	ports      *Ports
	lowOnSpace func() bool

	// busy is set while the lane has a job, or is reserved for one.
	busy bool
	// pinned is the pinned state, or nil.
	pinned *stateContent
}

// due returns the kind of object to upload for the state at a point, if one is due. written is the
// last entry that is worth a backup, so an idle cluster uploads nothing.
func (u *baseUploader) due(r *run, point archive.Point, written uint64) (archive.Kind, bool) {
	limits := &u.env.Config().Limits
	outdated := func(o archive.Object) bool {
		age := point.Time().Sub(o.Time()).Abs() // a clock may have been far ahead
		return o.Index == 0 || o.Index < written && age >= limits.BaseInterval
	}
	grown := r.Base.Index < written && r.LogStored >= max(r.Base.Stored, limits.BaseAfterBytes)
	now := u.env.Now()
	switch {
	case u.busy:
	case now >= r.baseAt && (r.needsBase() || grown || outdated(r.Base)):
		return archive.Base, true
	case now >= r.etcdAt && r.sent.Index > 0 && outdated(r.Etcd):
		return archive.Etcd, true
	}
	return "", false
}

// pin pins a view and reserves the lane. The caller must then call upload or release.
func (u *baseUploader) pin(kind archive.Kind, view *statemachine.View, point archive.Point) {
	// The state at a time excludes the entries of that millisecond, which the view may have.
	point.UnixMs++
	o := archive.Object{History: view.Shipping().History, Kind: kind, Point: point}
	u.busy = true
	u.pinned = newStateContent(o, view, &u.env.Config().Limits)
}

// release releases the pinned view and the lane. The lane must not be reading the view.
func (u *baseUploader) release() {
	u.abort()
	u.busy = false
	u.pinned = nil
}

// abort releases the pinned view, which makes its upload fail. It reports false if no view is
// pinned, or the lane is reading it at this moment.
func (u *baseUploader) abort() bool { return u.pinned != nil && u.pinned.revoke() }

var markBaseAborted = mark.Staged(
	"a full backup is aborted because its view pins compacted versions")

// maybeAbort aborts an upload whose view pins compacted versions, before they exhaust the memory or
// the quota. Otherwise a slow bucket would stop writes.
func (u *baseUploader) maybeAbort() {
	if u.pinned == nil || u.env.Machine().CompactRevision() <= u.pinned.compacted {
		return
	}
	size, _ := u.env.Machine().Published().Sizes()
	grown := size - u.pinned.size
	limit := max(u.env.Config().RetainBytes, u.pinned.size/4)
	if quota := u.env.Config().AlarmQuota; quota > 0 {
		limit = min(limit, (quota-u.pinned.size)/2)
	}
	if grown > limit || u.lowOnSpace() {
		aborted := u.abort()
		markBaseAborted.HitIf(aborted)
	}
}

// upload uploads the pinned state.
func (u *baseUploader) upload(r *run) {
	content := u.pinned
	bucket := u.ports.Backup.Bucket
	start := u.env.Now()
	o := content.object
	logBefore := r.LogStored
	afterGap := r.sent.Index == 0
	r.maxUploaded = max(r.maxUploaded, o.Index)
	if afterGap {
		// Log uploads resume from this point, while the full backup is in flight.
		r.sent = o.Point
		r.readFailures = 0
	}
	var err error
	u.ports.Backup.BaseLane.Run(func() {
		o.Stored, err = bucket.Put(o.Name(), content.write)
	}, func() {
		u.release()
		if o.Kind == archive.Etcd {
			r.report(u.env, taskEtcd, err)
			if err != nil {
				r.etcdAt = u.retryAt(r, taskEtcd, start)
				return
			}
			r.Etcd = o
			return
		}
		r.report(u.env, taskBase, err)
		if err != nil {
			if afterGap {
				r.sent = archive.Point{}
			}
			r.baseAt = u.retryAt(r, taskBase, start)
			return
		}
		u.env.Log(port.Info, "uploaded a full backup", "object", o.Name(), "bytes", o.Stored)
		r.Base = o
		r.LogStored -= logBefore
		if afterGap {
			// The entries uploaded since then extend this backup, unless there is another gap.
			r.Tip = cmp.Or(r.sent, o.Point)
			r.report(u.env, taskLog, nil) // the entries that failed are not retried
		}
	})
}

// retryAt returns when to retry a failed upload of a state.
func (u *baseUploader) retryAt(r *run, t task, start port.Instant) port.Instant {
	limit := u.env.Config().Limits.SurveyInterval
	if t == taskBase && r.needsBase() {
		limit = min(limit, u.probeInterval())
	}
	delay := r.backoff(t, u.env.Config().Limits.ShipInterval, limit)
	return u.env.Now().Add(max(delay, retryDelayFactor*u.env.Now().Sub(start)))
}

// probeInterval returns the time between two probes, which is a minute by default.
func (u *baseUploader) probeInterval() time.Duration {
	return 12 * u.env.Config().Limits.ShipInterval
}

// probe requests a survey unless the latest full backup is still listed. Uploads to an emptied
// bucket succeed but restore nothing, and a survey costs too many requests to run this often.
func (u *baseUploader) probe(r *run) {
	if u.busy {
		return
	}
	bucket := u.ports.Backup.Bucket
	name := r.Base.Name()
	listed := false
	inGap := r.sent.Index == 0 // no survey runs until the next full backup succeeds
	uploaded := r.Tip.Index
	var missing error
	u.busy = true
	u.ports.Backup.BaseLane.Run(func() {
		// If the error persists, the survey reports it.
		_ = bucket.List(name, "", func(string, int64) bool {
			listed = true
			return false
		})
		if !listed && inGap {
			found, err := archive.TakeSurvey(bucket, r.history)
			if err == nil {
				missing = checkIntact(found, uploaded)
			}
		}
	}, func() {
		u.busy = false
		if missing != nil {
			r.report(u.env, TaskIntact, missing)
			r.missingUntil = u.env.Now().Add(u.env.Config().Limits.SurveyInterval)
		}
		r.probeAt = u.env.Now().Add(u.probeInterval())
		if !listed {
			r.surveyAt = u.env.Now()
		}
	})
}

var markPruned = mark.Rare("old backups are pruned")

// prune deletes the backups that are older than Config.BackupKeep.
func (u *baseUploader) prune(r *run) {
	if u.busy || u.env.Config().BackupKeep == 0 {
		return
	}
	bucket := &removalRecorder{Bucket: u.ports.Backup.Bucket}
	history := r.history
	now := time.UnixMilli(u.ports.unixMs())
	retention := archive.Retention{
		Period:     u.env.Config().BackupKeep,
		MaxStep:    u.env.Config().Limits.BaseInterval,
		MinBackups: minFullBackups,
	}
	var removed int
	var err error
	u.busy = true
	u.ports.Backup.BaseLane.Run(func() {
		removed, err = retention.Prune(bucket, history, now, pruneBatchSize)
	}, func() {
		markPruned.HitIf(removed > 0)
		if removed > 0 {
			u.env.Log(port.Info, "pruned backups older than --backup-keep",
				"retention", retention.Period.String(), "objects", removed,
				"first", bucket.first, "last", bucket.last)
		}
		delay := u.env.Config().Limits.SurveyInterval
		r.report(u.env, taskPrune, err)
		if err != nil {
			delay = r.backoff(taskPrune, u.env.Config().Limits.ShipInterval, delay)
		} else if removed == pruneBatchSize {
			delay = u.env.Config().Limits.ShipInterval
		}
		u.busy = false
		r.pruneAt = u.env.Now().Add(delay)
	})
}

// removalRecorder records the first and the last object removed, for the server log.
type removalRecorder struct {
	port.Bucket
	first, last string
}

// Remove implements port.Bucket.
func (r *removalRecorder) Remove(name string) error {
	err := r.Bucket.Remove(name)
	if err == nil {
		r.first = cmp.Or(r.first, name)
		r.last = name
	}
	return err
}
