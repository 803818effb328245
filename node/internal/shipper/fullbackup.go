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

// bases is the part of the shipper that has the second lane: it uploads whole states, and prunes.
type bases struct {
	env        *core.Env
	ports      *Ports
	lowOnSpace func() bool
	// busy says that the lane has work, or is about to.
	busy bool
	held *stateContent // nil: no state is held
}

// due says which state is to be uploaded at a point, if any. written is the last entry that is
// worth it: an idle cluster uploads nothing.
func (b *bases) due(r *shipRun, at archive.Point, written uint64) (archive.Kind, bool) {
	limits := &b.env.Config().Limits
	outdated := func(o archive.Object) bool {
		age := at.Time().Sub(o.Time()).Abs() // a clock may have been far ahead
		return o.Index == 0 || o.Index < written && age >= limits.BaseInterval
	}
	grown := r.Base.Index < written && r.LogStored >= max(r.Base.Stored, limits.BaseAfterBytes)
	switch now := b.env.Now(); {
	case b.busy:
	case now >= r.baseAt && (r.needsBase() || grown || outdated(r.Base)):
		return archive.Base, true
	case now >= r.etcdAt && r.sent.Index > 0 && outdated(r.Etcd):
		return archive.Etcd, true
	}
	return "", false
}

// needsBase reports that new writes do not count as backed up until a base is uploaded.
func (r *shipRun) needsBase() bool { return r.sent.Index == 0 || r.Base.Index <= r.unnoted }

// hold pins a state. upload or drop must follow.
func (b *bases) hold(kind archive.Kind, view *statemachine.View, at archive.Point) {
	o := archive.Object{History: view.Shipping().History, Kind: kind, Point: at}
	b.busy, b.held = true, newStateContent(o, view, &b.env.Config().Limits)
}

// drop lets go of the state. The lane must not be reading it.
func (b *bases) drop() {
	b.giveUp()
	b.busy, b.held = false, nil
}

// giveUp takes the state away from its upload, unless that reads it just now.
func (b *bases) giveUp() bool { return b.held != nil && b.held.revoke() }

var markBaseGivenUp = mark.Staged("an upload is given up, as its state keeps too much from going")

// watch gives up a state that keeps compacted versions in memory, before they could fill it or the
// quota. A slow bucket would else stop writes.
func (b *bases) watch() {
	if b.held == nil || b.env.Machine().CompactRevision() <= b.held.compacted {
		return
	}
	size, _ := b.env.Machine().Published().Sizes()
	grown, most := size-b.held.size, max(b.env.Config().RetainBytes, b.held.size/4)
	if quota := b.env.Config().AlarmQuota; quota > 0 {
		most = min(most, (quota-b.held.size)/2)
	}
	if grown > most || b.lowOnSpace() {
		markBaseGivenUp.HitIf(b.giveUp())
	}
}

// retryTimes is how many times as long as a failed upload of a state has taken the next one waits.
// So a bucket that refuses them at their end does not keep a processor busy.
const retryTimes = 2

// retryAt returns when to retry a failed upload of a state.
func (b *bases) retryAt(r *shipRun, t task, began port.Instant) port.Instant {
	limit := b.env.Config().Limits.SurveyInterval
	if t == taskBase && r.needsBase() {
		limit = min(limit, b.probeInterval())
	}
	pause := r.backoff(t, b.env.Config().Limits.ShipInterval, limit)
	return b.env.Now().Add(max(pause, retryTimes*b.env.Now().Sub(began)))
}

// upload uploads the state that is held.
func (b *bases) upload(r *shipRun) {
	content, bucket, began := b.held, b.ports.Backup.Bucket, b.env.Now()
	o, logBefore, afterGap := content.object, r.LogStored, r.sent.Index == 0
	if r.offered = max(r.offered, o.Index); afterGap {
		r.sent, r.unread = o.Point, 0 // the log goes on from here meanwhile
	}
	var err error
	b.ports.Backup.BaseLane.Run(func() { o.Stored, err = bucket.Put(o.Name(), content.write) },
		func() {
			b.drop()
			switch {
			case o.Kind == archive.Etcd && r.report(b.env, taskEtcd, err):
				r.Etcd = o
			case o.Kind == archive.Etcd:
				r.etcdAt = b.retryAt(r, taskEtcd, began)
			case r.report(b.env, taskBase, err):
				b.env.Log(port.Info, "uploaded a full backup", "object", o.Name(), "bytes", o.Stored)
				r.Base, r.LogStored = o, r.LogStored-logBefore
				if afterGap { // what was sent since leads on from it, unless there is another gap
					r.Tip = cmp.Or(r.sent, o.Point)
					r.report(b.env, taskLog, nil) // the entries that failed are not tried again
				}
			case afterGap:
				r.sent = archive.Point{}
				r.baseAt = b.retryAt(r, taskBase, began)
			default:
				r.baseAt = b.retryAt(r, taskBase, began)
			}
		})
}

// probeInterval is a minute by default.
func (b *bases) probeInterval() time.Duration { return 12 * b.env.Config().Limits.ShipInterval }

// probe requests a survey unless the newest base is still listed. Uploads to an emptied bucket
// succeed but restore nothing, and a survey costs too many requests to run this often.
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
		// The survey reports an error if it lasts.
		_ = bucket.List(name, "", func(string, int64) bool {
			listed = true
			return false
		})
		if !listed && inGap {
			if found, err := archive.TakeSurvey(bucket, r.history); err == nil {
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

// pruneObjects is how many objects are removed before a base may have its turn.
const pruneObjects = 200

var markPruned = mark.Rare("old backups are removed")

// prune removes what is older than Config.BackupKeep.
func (b *bases) prune(r *shipRun) {
	if b.busy || b.env.Config().BackupKeep == 0 {
		return
	}
	bucket := &removalRecorder{Bucket: b.ports.Backup.Bucket}
	history := r.history
	now, keep := time.UnixMilli(b.ports.unixMs()), b.env.Config().BackupKeep
	var removed int
	var err error
	b.busy = true
	b.ports.Backup.BaseLane.Run(func() {
		removed, err = archive.Prune(bucket, history, now, keep, pruneObjects)
	}, func() {
		markPruned.HitIf(removed > 0)
		if removed > 0 {
			b.env.Log(port.Info, "pruned backups older than --backup-keep", "retention", keep.String(),
				"objects", removed, "first", bucket.first, "last", bucket.last)
		}
		pause := b.env.Config().Limits.SurveyInterval
		if !r.report(b.env, taskPrune, err) {
			pause = r.backoff(taskPrune, b.env.Config().Limits.ShipInterval, pause)
		} else if removed == pruneObjects {
			pause = b.env.Config().Limits.ShipInterval
		}
		b.busy, r.pruneAt = false, b.env.Now().Add(pause)
	})
}

// removalRecorder remembers the first and the last object removed, for the server log.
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
