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
	// retryTimes is the minimum delay after a failed upload, as a multiple of the upload's
	// duration. It bounds the CPU time that is wasted if the bucket rejects uploads at their end.
	retryTimes = 2
	// pruneObjects is the number of objects that are deleted before a full backup may use the lane.
	pruneObjects = 200
)

// bases does the work of BackupPorts.BaseLane: it uploads full backups and etcd snapshot files,
// checks that the latest full backup exists, and prunes.
type bases struct {
	env        *core.Env
	ports      *Ports
	lowOnSpace func() bool

	// busy is set while the lane has a job, or is reserved for one.
	busy bool
	// held is the pinned state, or nil.
	held *stateContent
}

// due returns the kind of object to upload for the state at a point, if one is due. written is the
// last entry that is worth a backup, so an idle cluster uploads nothing.
func (b *bases) due(r *shipRun, at archive.Point, written uint64) (archive.Kind, bool) {
	limits := &b.env.Config().Limits
	outdated := func(o archive.Object) bool {
		age := at.Time().Sub(o.Time()).Abs() // a clock may have been far ahead
		return o.Index == 0 || o.Index < written && age >= limits.BaseInterval
	}
	grown := r.Base.Index < written && r.LogStored >= max(r.Base.Stored, limits.BaseAfterBytes)
	now := b.env.Now()
	switch {
	case b.busy:
	case now >= r.baseAt && (r.needsBase() || grown || outdated(r.Base)):
		return archive.Base, true
	case now >= r.etcdAt && r.sent.Index > 0 && outdated(r.Etcd):
		return archive.Etcd, true
	}
	return "", false
}

// hold pins a view and reserves the lane. The caller must then call upload or drop.
func (b *bases) hold(kind archive.Kind, view *statemachine.View, at archive.Point) {
	o := archive.Object{History: view.Shipping().History, Kind: kind, Point: at}
	b.busy = true
	b.held = newStateContent(o, view, &b.env.Config().Limits)
}

// drop releases the pinned view and the lane. The lane must not be reading the view.
func (b *bases) drop() {
	b.giveUp()
	b.busy = false
	b.held = nil
}

// giveUp releases the pinned view, which makes its upload fail. It reports false if no view is
// pinned, or the lane is reading it at this moment.
func (b *bases) giveUp() bool { return b.held != nil && b.held.revoke() }

var markBaseGivenUp = mark.Staged("an upload is given up, as its state keeps too much from going")

// watch aborts an upload whose view pins compacted versions, before they exhaust the memory or the
// quota. Otherwise a slow bucket would stop writes.
func (b *bases) watch() {
	if b.held == nil || b.env.Machine().CompactRevision() <= b.held.compacted {
		return
	}
	size, _ := b.env.Machine().Published().Sizes()
	grown := size - b.held.size
	most := max(b.env.Config().RetainBytes, b.held.size/4)
	if quota := b.env.Config().AlarmQuota; quota > 0 {
		most = min(most, (quota-b.held.size)/2)
	}
	if grown > most || b.lowOnSpace() {
		aborted := b.giveUp()
		markBaseGivenUp.HitIf(aborted)
	}
}

// upload uploads the pinned state.
func (b *bases) upload(r *shipRun) {
	content := b.held
	bucket := b.ports.Backup.Bucket
	began := b.env.Now()
	o := content.object
	logBefore := r.LogStored
	afterGap := r.sent.Index == 0
	r.offered = max(r.offered, o.Index)
	if afterGap {
		// Log uploads resume from this point, while the full backup is in flight.
		r.sent = o.Point
		r.unread = 0
	}
	var err error
	b.ports.Backup.BaseLane.Run(func() {
		o.Stored, err = bucket.Put(o.Name(), content.write)
	}, func() {
		b.drop()
		if o.Kind == archive.Etcd {
			r.report(b.env, taskEtcd, err)
			if err != nil {
				r.etcdAt = b.retryAt(r, taskEtcd, began)
				return
			}
			r.Etcd = o
			return
		}
		r.report(b.env, taskBase, err)
		if err != nil {
			if afterGap {
				r.sent = archive.Point{}
			}
			r.baseAt = b.retryAt(r, taskBase, began)
			return
		}
		b.env.Log(port.Info, "uploaded a full backup", "object", o.Name(), "bytes", o.Stored)
		r.Base = o
		r.LogStored -= logBefore
		if afterGap {
			// The entries uploaded since then extend this backup, unless there is another gap.
			r.Tip = cmp.Or(r.sent, o.Point)
			r.report(b.env, taskLog, nil) // the entries that failed are not retried
		}
	})
}

// retryAt returns when to retry a failed upload of a state.
func (b *bases) retryAt(r *shipRun, t task, began port.Instant) port.Instant {
	limit := b.env.Config().Limits.SurveyInterval
	if t == taskBase && r.needsBase() {
		limit = min(limit, b.probeInterval())
	}
	pause := r.backoff(t, b.env.Config().Limits.ShipInterval, limit)
	return b.env.Now().Add(max(pause, retryTimes*b.env.Now().Sub(began)))
}

// probeInterval returns the time between two probes, which is a minute by default.
func (b *bases) probeInterval() time.Duration {
	return 12 * b.env.Config().Limits.ShipInterval
}

// probe requests a survey unless the latest full backup is still listed. Uploads to an emptied
// bucket succeed but restore nothing, and a survey costs too many requests to run this often.
func (b *bases) probe(r *shipRun) {
	if b.busy {
		return
	}
	bucket := b.ports.Backup.Bucket
	name := r.Base.Name()
	listed := false
	inGap := r.sent.Index == 0 // no survey runs until the next full backup succeeds
	uploaded := r.Tip.Index
	var missing error
	b.busy = true
	b.ports.Backup.BaseLane.Run(func() {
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
		b.busy = false
		if missing != nil {
			r.report(b.env, TaskIntact, missing)
			r.missingUntil = b.env.Now().Add(b.env.Config().Limits.SurveyInterval)
		}
		r.probeAt = b.env.Now().Add(b.probeInterval())
		if !listed {
			r.surveyAt = b.env.Now()
		}
	})
}

var markPruned = mark.Rare("old backups are removed")

// prune deletes the backups that are older than Config.BackupKeep.
func (b *bases) prune(r *shipRun) {
	if b.busy || b.env.Config().BackupKeep == 0 {
		return
	}
	bucket := &removalRecorder{Bucket: b.ports.Backup.Bucket}
	history := r.history
	now := time.UnixMilli(b.ports.unixMs())
	keep := b.env.Config().BackupKeep
	var removed int
	var err error
	b.busy = true
	b.ports.Backup.BaseLane.Run(func() {
		removed, err = archive.Prune(bucket, history, now, keep, pruneObjects)
	}, func() {
		markPruned.HitIf(removed > 0)
		if removed > 0 {
			b.env.Log(port.Info, "pruned backups older than --backup-keep",
				"retention", keep.String(), "objects", removed,
				"first", bucket.first, "last", bucket.last)
		}
		pause := b.env.Config().Limits.SurveyInterval
		r.report(b.env, taskPrune, err)
		if err != nil {
			pause = r.backoff(taskPrune, b.env.Config().Limits.ShipInterval, pause)
		} else if removed == pruneObjects {
			pause = b.env.Config().Limits.ShipInterval
		}
		b.busy = false
		r.pruneAt = b.env.Now().Add(pause)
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
