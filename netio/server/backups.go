package server

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/storage/datadir"
)

// CheckBackups validates c's backup settings as Start does. It does not use the network, and its
// errors contain no secrets.
func CheckBackups(c *config.Member) error {
	b, err := openBucket(c, nil)
	if b == nil {
		return err
	}
	return b.Close()
}

// openBucket returns the backup bucket, or nil if backups are disabled.
func openBucket(c *config.Member, dir bucket.DirPolicy) (*bucket.Bucket, error) {
	switch {
	case c.BackupKeep < 0:
		return nil, fmt.Errorf("--backup-keep is %v: use a duration such as 168h, or 0 to keep "+
			"all backups",
			c.BackupKeep)
	case c.BackupTo == "" && (len(c.BackupRecipients) > 0 || c.BackupMetadataCredentials):
		return nil, errors.New("--backup-recipient and --backup-metadata-credentials need " +
			"--backup-to: without it no backups are made")
	case c.BackupTo == "":
		return nil, nil
	}
	b, err := bucket.Open(c.BackupTo, bucket.Options{
		Recipients: c.BackupRecipients, MetadataCredentials: c.BackupMetadataCredentials, Dir: dir,
	})
	if err != nil {
		return nil, fmt.Errorf("invalid --backup-to or --backup-recipient: %w", err)
	}
	return b, nil
}

// checkBucket logs whether this member could upload backups. Otherwise a follower would find out
// only once it leads. An unavailable bucket must not prevent a start.
func (s *instance) checkBucket() {
	if s.bucket == nil {
		return
	}
	retention := "forever"
	if s.config.BackupKeep > 0 {
		retention = s.config.BackupKeep.String()
	}
	s.log.Info("continuous backup is enabled", zap.String("retention", retention))
	if !strings.HasPrefix(s.bucket.String(), "s3:") {
		select {
		case <-s.ready: // backupDirPolicy needs the cluster's current state
		case <-s.ctx.Done():
			return
		}
	}
	err, bucketField := s.bucket.Check(), zap.Stringer("bucket", s.bucket)
	switch {
	case s.ctx.Err() != nil:
	case err != nil:
		s.log.Error("cannot access the backup bucket; the member runs without backups until this "+
			"is fixed: check --backup-to, the credentials and the bucket's permissions",
			bucketField, zap.Error(err))
	default:
		s.log.Info("the backup bucket is accessible", bucketField,
			zap.Bool("encrypted", len(s.config.BackupRecipients) > 0))
	}
}

func (s *instance) backupUnset() bool { return s.bucket == nil && !s.config.BackupOff }

// warnIfBackupUnconfigured logs once if the cluster has a backup series that this member would not
// continue. It keeps checking, as another member may start a series at any time.
func (s *instance) warnIfBackupUnconfigured() {
	if !s.backupUnset() {
		return
	}
	tick := time.NewTicker(time.Minute)
	defer tick.Stop()
	ready := s.ready
	series := ""
	for series == "" {
		select {
		case <-ready:
			ready = nil
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}
		v := s.driver.View()
		series = v.BackupProgress().History
		v.Release()
	}
	s.log.Warn("the cluster has had continuous backups, but this member has no --backup-to, so "+
		"nothing is backed up while it leads; set the bucket's URL, or --backup-to=off if this is "+
		"intended", zap.String("series", series))
}

// backupPorts returns nil without a bucket. The lanes belong to the driver, so the member's files
// stay open while an upload reads them.
func (s *instance) backupPorts() *backup.Config {
	if s.bucket == nil {
		return nil
	}
	host, _ := os.Hostname() // only informational
	return &backup.Config{
		Bucket: s.bucket, NewHistory: newSeriesID,
		LogLane:        s.driver.OptionalLane(),
		FullBackupLane: s.driver.OptionalLane(),
		ListLane:       s.driver.OptionalLane(),
		Place:          disk.Place(filepath.Join(s.startup.Dir.Path(), datadir.MemberName)),
		Host:           host,
		Recipients:     s.bucket.Recipients(),
		EndEncryption:  s.config.BackupRecipientsOff,
		Stopped:        func() { _ = s.bucket.Close() },
	}
}

// newSeriesID returns 16 random hex digits, the id of a backup series.
func newSeriesID() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}

// backupDirPolicy implements bucket.DirPolicy. A directory that has had backups and is now missing
// is probably not mounted. Creating it would put the backups on the local disk.
type backupDirPolicy struct{ *instance }

func (d backupDirPolicy) MayCreate() bool {
	v := d.driver.View()
	defer v.Release()
	return v.BackupProgress().Uploaded == 0
}

func (d backupDirPolicy) Created(path string) {
	d.log.Warn("created the backup directory; if it belongs on a file system that is not "+
		"mounted, backups now go to the local disk", zap.String("path", path))
}
