package server

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
)

// CheckBackups returns the error with which Start would refuse what c says of backups. It touches
// no network, and its errors repeat no secret.
func CheckBackups(c *Config) error {
	b, err := openBucket(c)
	if b == nil {
		return err
	}
	return b.Close()
}

// openBucket returns the bucket for backups; nil: there is to be none.
func openBucket(c *Config) (*bucket.Bucket, error) {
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
		Recipients: c.BackupRecipients, MetadataCredentials: c.BackupMetadataCredentials,
	})
	if err != nil {
		return nil, fmt.Errorf("invalid --backup-to or --backup-recipient: %w", err)
	}
	return b, nil
}

// checkBucket tells whether this member could ship backups. A follower would else find out only
// when it comes to lead. A bucket that is away must not keep a cluster from starting.
func (s *Server) checkBucket() {
	if s.bucket == nil {
		return
	}
	retention := "forever"
	if s.config.BackupKeep > 0 {
		retention = s.config.BackupKeep.String()
	}
	s.log.Info("continuous backup is enabled", zap.String("retention", retention))
	err, where := s.bucket.Check(), zap.Stringer("bucket", s.bucket)
	switch {
	case s.ctx.Err() != nil:
	case err != nil:
		s.log.Error("cannot access the backup bucket; the member runs without backups until this "+
			"is fixed: check --backup-to, the credentials and the bucket's permissions",
			where, zap.Error(err))
	default:
		s.log.Info("the backup bucket is accessible", where,
			zap.Bool("encrypted", len(s.config.BackupRecipients) > 0))
	}
}

// backupPorts are nil without a bucket. The lanes are the driver's, so the member's files stay open
// for as long as an upload reads them.
func (s *Server) backupPorts() *node.BackupPorts {
	if s.bucket == nil {
		return nil
	}
	return &node.BackupPorts{
		Bucket: s.bucket, NewHistory: newHistory,
		LogLane:  uploadLane{s.driver.SpareLane(), s.ctx},
		BaseLane: uploadLane{s.driver.SpareLane(), s.ctx},
	}
}

// newHistory returns 16 random hex digits.
func newHistory() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}

// uploadLane is a lane whose work comes to nothing once the server closes. The bucket is closed
// then, and the member would report that as the bucket's failure.
type uploadLane struct {
	lane port.Lane
	open context.Context
}

// Run implements port.Lane.
func (l uploadLane) Run(work, done func()) {
	l.lane.Run(work, func() {
		if l.open.Err() == nil {
			done()
		}
	})
}
