package backup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

const (
	// maxUnexpected ends a listing after so many segments beyond the leader's own, so that a
	// cluster on old disks needs one page to learn that they are old.
	maxUnexpected = 100
)

// recentSegments is how many of the newest log segments a probe compares. They fit in one page
// of a listing.
var recentSegments = mark.NewThreshold("shipper.recentSegments", 4, 500)

// probeInterval returns the time between two probes, which is a minute by default.
func probeInterval(env *core.Env) time.Duration { return 12 * env.Config().Limits.UploadInterval }

// listingHeadStart is how long a term's first upload waits for a listing: 3 s by default.
func listingHeadStart(env *core.Env) time.Duration {
	return env.Config().Limits.UploadInterval * 3 / 5
}

// audit compares a listing with the cluster's uploads. A probe covers the newest full backup and
// the recent segments. A survey covers all segments since that backup, and the etcd snapshot file.
type audit struct {
	history string
	survey  bool
	// These are copied from the run, as uploads continue meanwhile.
	fullBackup, etcd stateUpload
	from, tip        position
	sent             uint64

	found archive.Catalog
	// unrecorded is listed if the run has no record of its full backup.
	unrecorded archive.Summary
}

// list runs on the lane.
func (a *audit) list(b port.Bucket) (err error) {
	lineage := archive.Alone(a.history)
	inherited := func(o stateUpload) bool { return o.Index > 0 && o.History != a.history }
	if inherited(a.fullBackup) || a.survey && inherited(a.etcd) {
		lineage, err = archive.ReadLineage(b, a.history)
		if err != nil {
			return err
		}
	}
	unexpected := 0
	a.found.Logs, err = lineage.List(b, archive.Log, a.from.Index,
		func(o archive.Object) bool {
			if o.Index > a.sent {
				unexpected++
			}
			return unexpected <= maxUnexpected
		})
	all := func(archive.Object) bool { return true }
	if err == nil {
		a.found.FullBackups, err = lineage.List(b, archive.FullBackup, a.fullBackup.Index, all)
	}
	if err == nil && a.survey {
		a.found.EtcdSnapshots, err = lineage.List(b, archive.Etcd, a.etcd.Index, all)
	}
	if err == nil && a.survey && a.fullBackup.Index == 0 {
		a.unrecorded, err = archive.Summarize(b, a.history)
	}
	return err
}

// compare returns an error if an object that the tip needs is missing or has another size.
// Otherwise it returns where the next probe starts.
func (a *audit) compare() (recent position, err error) {
	switch {
	case a.tip.Index == 0 || a.fullBackup.Index == 0 && !a.survey:
		return a.from, nil
	case a.fullBackup.Index == 0:
		if a.unrecorded.FullBackup.Stored == 0 || a.unrecorded.Tip.Index < a.tip.Index {
			err = errors.New("the full backup or a log segment after it")
		}
		return a.from, err
	case !slices.Contains(a.found.FullBackups, a.fullBackup.Object):
		return a.from, errors.New(a.fullBackup.Name())
	}
	recorded := a.fullBackup.ID != 0 // bucket format 1 has neither links nor recorded sizes
	line := &a.found
	if recorded {
		line = line.Branch(archive.Object{Point: a.tip.Point, ID: a.tip.id})
	}
	chain := line.Chain(a.from.Index)
	recent = a.from
	end := a.from
	for i, o := range chain {
		end = position{Point: o.Point, logBytes: end.logBytes + o.Stored}
		if i < len(chain)-recentSegments.Get() {
			recent = end
		}
	}
	if end.Index < a.tip.Index || recorded && end.logBytes != a.tip.logBytes {
		err = fmt.Errorf("a log segment with entries between %d and %d", a.from.Index+1, a.tip.Index)
	}
	return recent, err
}

var (
	markForked  = mark.Rare("a leader finds entries in the bucket that were never in its log")
	markDiffers = mark.Rare("a leader finds that an uploaded object is missing or has another size")
	markArrived = mark.Rare("a full backup or etcd snapshot file arrives although its upload failed")
)

// startAudit lists the bucket. A term begins with a probe, which finds a foreign object quickly.
func (s *Uploader) startAudit(r *run, now port.Instant) {
	a := &audit{history: r.history, survey: r.probed && now >= r.surveyAt, fullBackup: r.fullBackup,
		etcd: r.etcd, from: r.recent, tip: r.tip, sent: max(r.sent.Index, r.tip.Index, r.ownFrom)}
	if r.tip.Index == 0 {
		a.from.Index = r.ownFrom - 1
	} else if a.survey && r.fullBackup.Index > 0 {
		a.from = r.fullBackup.at
	}
	bucket := s.ports.Backup.Bucket
	var recent position
	var err, differs error
	s.listing = true
	s.ports.listLane().Run(func() {
		err = a.list(bucket)
		recent, differs = a.compare()
	}, func() {
		s.listing = false
		if s.run != r {
			return
		}
		r.report(s.env, taskSurvey, err)
		s.scheduleAudit(r, a.survey, err)
		if err != nil || s.leaveIfForked(r, &a.found) {
			return
		}
		r.bridge = cmp.Or(s.bridgeIn(r, a.found.Logs), r.bridge)
		if r.fullBackup == a.fullBackup { // otherwise a newer full backup has replaced the compared objects
			r.recent = recent
			s.handleComparison(r, a, differs)
		}
		for _, o := range slices.Concat(a.found.FullBackups, a.found.EtcdSnapshots) {
			if o.Stored > 0 && o == r.unconfirmed.Object {
				markArrived.Hit()
				s.fullBackups.confirm(r, r.unconfirmed)
			}
		}
	})
}

// bridgeIn returns the end of the last segment before the run whose ID proves that it leads to a
// state of this cluster, or zero.
func (s *Uploader) bridgeIn(r *run, logs []archive.Object) (bridge position) {
	for _, o := range logs {
		hash, known := s.stateHashAt(o.Index)
		if o.Index < r.start.Index && known && o.ID == archive.LinkID(o.Prev, o.Point, hash) {
			bridge = position{Point: o.Point, id: o.ID, gapEnd: o.Index}
		}
	}
	return bridge
}

// scheduleAudit sets the time of the audit that follows one with the given result.
func (s *Uploader) scheduleAudit(r *run, survey bool, err error) {
	now := s.env.Now()
	limits := &s.env.Config().Limits
	if err != nil {
		r.probeAt = now.Add(limits.UploadInterval)
		return
	}
	if survey {
		r.surveyAt = now.Add(limits.SurveyInterval)
	}
	if !r.probed && len(r.attempts) == 0 {
		r.uploadAt = now
	}
	r.probed = true
	r.probeAt = min(r.surveyAt, now.Add(probeInterval(s.env)))
}

// leaveIfForked ends the uploads to a backup series that has another writer. Either there is a
// newer leader, and this one can commit no more notes, or the cluster was rolled back in place, or
// cloned with its memory.
func (s *Uploader) leaveIfForked(r *run, found *archive.Catalog) bool {
	for _, o := range slices.Concat(found.FullBackups, found.Logs) {
		o.Stored = 0
		if o.Index >= r.ownFrom && !slices.Contains(r.attempts, o) {
			markForked.Hit()
			r.forked = true
			s.env.Log(port.Warn, "the bucket has entries that are not in this leader's Raft log; "+
				"if it is still the leader, backups continue in a new series", "history", r.history,
				"object", o.Name())
			return true
		}
	}
	return false
}

// handleComparison makes a full backup due if the bucket differs. The log continues meanwhile, as
// an older full backup may still lead to it.
func (s *Uploader) handleComparison(r *run, a *audit, differs error) {
	now := s.env.Now()
	limits := &s.env.Config().Limits
	if differs != nil {
		markDiffers.Hit()
		// The backoff bounds the cost of a bucket that changes every object.
		r.fullBackupAt = now.Add(r.backoff(TaskIntact, limits.UploadInterval,
			limits.SurveyInterval) -
			limits.UploadInterval)
		r.report(s.env, TaskIntact, fmt.Errorf("%w was deleted from the bucket or has changed its "+
			"size, and earlier restore points may be lost: check its lifecycle rules", differs))
		// A full backup does not bring those points back, so the report lasts long enough to alert.
		r.missingUntil = now.Add(limits.SurveyInterval)
		r.tip = position{} // r.base stays, as a full bucket takes no backup until it is pruned
		r.etcd = stateUpload{}
		return
	}
	if now >= r.missingUntil && r.tip.Index > 0 {
		r.report(s.env, TaskIntact, nil)
	}
	switch found := a.unrecorded; {
	case !a.survey:
	case r.fullBackupUnknown() && found.FullBackup.ID == 0:
		r.fullBackup = stateUpload{found.FullBackup,
			position{Point: found.FullBackup.Point, logBytes: a.tip.logBytes - found.LogStored}}
		r.recent = r.fullBackup.at
		r.etcd.Object = found.Etcd
	case r.etcd == a.etcd && !slices.Contains(a.found.EtcdSnapshots, r.etcd.Object):
		r.etcd = stateUpload{}
	}
}
