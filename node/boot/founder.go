package boot

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/node/storage/datadir"
)

// The founder of a recovery writes the new cluster's data. It does not exit if that fails, as its
// peers could then only report its silence.

// founderState describes the staged data, which is valid while the report's claim is Built.
type founderState struct {
	staged   *datadir.Staging
	stagedAs Identity
	// builtFor is the known revision at that time. With a higher one, the old cluster has run since.
	builtFor int64

	backoff time.Duration
	retryAt port.Instant
}

// The delays after a failed restore. Each attempt may download the whole backup.
const (
	minRestoreBackoff = 2 * time.Second
	maxRestoreBackoff = 5 * time.Minute
)

// build stages the new cluster's data, unless a retry is not due yet, and returns the outcome.
func (r *recoverer) build(d recovery.Decision) recovery.Decision {
	if r.Peers.Now() >= r.retryAt {
		r.report.Claim = recovery.Building
		r.report.Failure = ""
		r.showProgress("")
		r.builtFor = d.KnownRevision
		if err := r.stage(d.Resumed); err != nil {
			r.fail(err)
		} else {
			r.report.Claim = recovery.Built
		}
		r.report.Progress = ""
	}
	return r.plan.Describe(r.Name, &r.report)
}

func (r *recoverer) fail(err error) {
	r.report.Claim = recovery.Unclaimed
	r.report.Failure = err.Error()
	r.backoff = min(max(2*r.backoff, minRestoreBackoff), maxRestoreBackoff)
	r.retryAt = r.Peers.Now().Add(r.backoff)
}

func (r *recoverer) showProgress(progress string) {
	r.report.Progress = progress
	r.publish(r.plan.Describe(r.Name, &r.report).Reason)
	r.Logger.Log(port.Info, "restoring", "recovery", r.plan.Name, "progress", r.reason)
}

func (r *recoverer) stage(resumed bool) error {
	cluster := r.Random() | 1
	founding := &offline.Founding{}
	for _, p := range r.plan.Cluster {
		p.ID = core.RecoveredIDFor(p.PeerURLs, cluster)
		if p.Name == r.Name {
			founding.Founder = p
		} else {
			founding.Joining = append(founding.Joining, p)
		}
	}
	r.stagedAs = Identity{Self: founding.Founder.ID, Cluster: cluster}
	revisions := offline.Revisions{KeepRevisions: r.plan.KeepRevisions, KnownRevision: r.builtFor,
		Now: r.Date()}
	if r.plan.Source == recovery.Survivors {
		return r.stageOwnData(founding, revisions)
	}
	if err := r.checkNotRecorded(resumed); err != nil {
		return err
	}
	return r.Backup.Restore(func(build offline.BuildState, highest int64) error {
		to, err := r.newDisks()
		if err != nil {
			return err
		}
		revisions.KnownRevision = max(r.builtFor, highest)
		return founding.Restore(core.Config{ID: r.stagedAs.Self, ClusterID: cluster,
			Limits: r.Resources.Limits, SegmentBytes: r.Resources.SegmentBytes}, to, build, revisions)
	}, r.showProgress)
}

func (r *recoverer) newDisks() (to node.Ports, err error) {
	if r.staged, err = r.Dir.Staging(true); err != nil {
		return to, err
	}
	return node.Ports{WALDisk: r.FileSystem.Disk(r.staged.Log),
		SnapshotDisk: r.FileSystem.Disk(r.staged.Snapshots)}, nil
}

func (r *recoverer) stageOwnData(founding *offline.Founding, revisions offline.Revisions) error {
	if err := r.checkBucketNotAhead(); err != nil {
		return err
	}
	if err := r.Dir.Upgrade(); err != nil { // now, as it would rename the files that are being read
		return err
	}
	result, err := r.data().Recover(offline.NewClusterOptions{Cluster: r.stagedAs.Cluster,
		Founding: founding, Revisions: revisions}, offline.Others{}, r.newDisks)
	r.stagedAs.Self = result.Member
	if err == nil && result.CompactedAt != 0 {
		r.Logger.Log(port.Warn, offline.HeldFormatWarning, "revision", result.CompactedAt)
	}
	return err
}

// checkBucketNotAhead refuses a survivor that lacks uploaded writes. They may be in a successor
// that began while it was down. An outage of the bucket must not prolong that of the cluster.
func (r *recoverer) checkBucketNotAhead() error {
	own := r.report.Data
	if len(r.Buckets) == 0 || own.Series == "" {
		return nil
	}
	series, err := archive.ListLatest(r.Buckets[0], own.Series)
	if err != nil {
		r.Logger.Log(port.Warn, "cannot check whether the backups are more recent than the "+
			"survivors", "error", err)
	}
	if series == nil {
		return nil
	}
	if end := series.End(); end.Index > own.End().Index && end.Revision > own.Revision {
		caveat := ""
		if series.History != own.Series {
			caveat = fmt.Sprintf(", unless its last writer %q belongs to a clone (the survivors' "+
				"own series is %s)", series.Head().Writer, own.Series)
		}
		return fmt.Errorf("the survivors end at revision %d, but the backups at %v. Recover from "+
			"the bucket, with series=%s%s. To lose those writes instead, set --backup-to=off for "+
			"this recovery", own.Revision, end, series.History, caveat)
	}
	return nil
}

// A bucket remembers a restore, even if all disks are lost.
func recordName(name string) string { return "recoveries/" + name }

func hasRecord(b port.Bucket, name string) (found bool, err error) {
	err = b.List(recordName(name), "", func(object string, _ int64) bool {
		found = object == recordName(name)
		return false
	})
	return found, err
}

func putRecord(b port.Bucket, name string) error {
	_, err := b.Put(recordName(name), func(w io.Writer) error {
		_, err := io.WriteString(w, "This recovery has run. detcd reads only the name.\n")
		return err
	})
	return err
}

// RecordRecovery records a finished restore in a bucket, unless that has the record.
func RecordRecovery(b port.Bucket, name string) error {
	if found, err := hasRecord(b, name); found || err != nil {
		return err
	}
	return putRecord(b, name)
}

func (r *recoverer) checkNotRecorded(resumed bool) (err error) {
	if resumed {
		return nil
	}
	recorded := false
	for _, b := range r.Buckets { // --backup-to may have changed since
		found, listErr := hasRecord(b, r.plan.Name)
		recorded = recorded || found
		err = cmp.Or(err, listErr)
	}
	if err != nil && r.plan.Source == recovery.File { // the bucket may be lost with the disks
		r.Logger.Log(port.Warn, "cannot check whether this recovery has already run", "error", err)
		return nil
	}
	if err == nil && recorded {
		err = fmt.Errorf("the bucket records that the recovery %s has already run, though no "+
			"member that responds remembers it. Start the members that have its data. To restore "+
			"again, give the recovery a new name. To keep this member's data, remove the "+
			"setting", r.plan.Name)
	}
	return err
}

// recordInBucket reports whether the founder may commit.
func (r *recoverer) recordInBucket() bool {
	if r.report.Claim != recovery.Built || r.plan.Source != recovery.Bucket {
		return r.report.Claim == recovery.Built
	}
	r.note.recorded = r.plan.Name
	r.report.Recorded = true
	err := r.writeRecoveryNote(r.note)
	if err == nil {
		err = putRecord(r.Buckets[0], r.plan.Name)
	}
	if err != nil {
		r.fail(fmt.Errorf("record the recovery in the bucket: %w. If that bucket is read-only, "+
			"set --backup-to to another one", err))
	}
	return err == nil
}

func (r *recoverer) commit() error { return r.exchange(r.staged, r.stagedAs, nil) }
