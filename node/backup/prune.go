package backup

import (
	"cmp"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
)

const (
	// minFullBackups is archive.Retention.MinBackups. A corrupt leader can upload two before the
	// hash check stops it.
	minFullBackups = 3
)

// pruneBatchSize is the number of objects to delete before an audit may use the lane.
var pruneBatchSize = mark.NewThreshold("shipper.pruneBatchSize", 1, 200)

var markPruned = mark.Rare("old backups are pruned")

// prune deletes the backups that are older than Config.BackupKeep.
func (s *Uploader) prune(r *run) {
	bucket := &removalRecorder{Bucket: s.ports.Backup.Bucket}
	history := r.history
	now := time.UnixMilli(s.ports.unixMs())
	retention := archive.Retention{
		Period:     s.env.Config().BackupKeep,
		MaxStep:    s.env.Config().Limits.FullBackupInterval,
		MinBackups: minFullBackups,
		Uploaded:   r.fullBackup.Object,
	}
	var removed int
	var err error
	s.listing = true
	s.ports.listLane().Run(func() {
		removed, err = retention.Prune(bucket, history, now, pruneBatchSize.Get())
	}, func() {
		markPruned.HitIf(removed > 0)
		if removed > 0 {
			s.env.Log(port.Info, "pruned backups older than --backup-keep",
				"retention", retention.Period.String(), "objects", removed,
				"first", bucket.first, "last", bucket.last)
		}
		delay := s.env.Config().Limits.SurveyInterval
		r.report(s.env, taskPrune, err)
		if err != nil {
			delay = r.backoff(taskPrune, s.env.Config().Limits.UploadInterval, delay)
		} else if removed == pruneBatchSize.Get() {
			delay = s.env.Config().Limits.UploadInterval
		}
		s.listing = false
		r.pruneAt = s.env.Now().Add(delay)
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
