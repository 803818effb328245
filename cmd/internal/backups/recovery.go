package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"time"

	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/statemachine"
)

// ForRecovery returns the bucket or file that a server's --recover names. Notices of retries and
// skipped objects go to log.
func ForRecovery(
	ctx context.Context, s recovery.Setting, metadataCredentials bool, log io.Writer,
) boot.Backup {
	if s.Source == recovery.File {
		return offlinedir.SnapshotFile(ctx, s.From)
	}
	return &recoveryBucket{url: s.From, log: log,
		target: offline.RecoveryTarget{Revision: s.Revision, Index: s.Index, Time: s.Time},
		source: Source{Series: s.Series, Branch: s.Branch, ctx: ctx, retryTimeout: time.Minute,
			options: bucket.Options{IdentityFiles: s.IdentityFiles,
				MetadataCredentials: metadataCredentials}}}
}

type recoveryBucket struct {
	url    string
	source Source
	target offline.RecoveryTarget
	log    io.Writer
}

// Identify implements boot.Backup. A directory or a key may exist on only some machines.
func (r *recoveryBucket) Identify() (string, error) {
	b, done, err := r.source.Open(r.url, r.log)
	if err != nil {
		return "", err
	}
	defer done()
	series, err := archive.ListSeries(b.raw)
	if err == nil && len(series) == 0 {
		err = NoneError(b)
	}
	return "bucket", err
}

// Restore implements boot.Backup.
func (r *recoveryBucket) Restore(
	write func(offline.BuildState, int64) error, progress func(string),
) error {
	err := r.source.WithSeries(r.url, r.target, r.log, func(b Bucket, c *archive.Catalog) error {
		target, highest := b.Resolve(c, r.target), HighestRevision(RelatedSeries(b, c))
		return b.Restore(c, func(c *archive.Catalog) error {
			uploaded, stop := withReports(b, c, func(p *progressBucket) {
				progress(fmt.Sprintf("object %d, up to revision %d of %d; %s read", p.objects,
					p.current.Revision, c.End().Revision, FormatBytes(p.bytes)))
			})
			defer stop()
			return write(offlinedir.InBulk(func(h offline.RestoreHooks) (*statemachine.Machine, error) {
				m, reached, err := uploaded.Begin(target, h)
				if err == nil {
					fmt.Fprintf(b.Stderr, "Restored series %s up to %v.\n", c.History, reached)
				}
				return m, err
			}), highest)
		})
	})
	if err != nil {
		return errors.New(toolFlag.ReplaceAllString(err.Error(), "$1="))
	}
	return nil
}

// toolFlag matches the advice of the tools, whose flags are keys of the setting.
var toolFlag = regexp.MustCompile(`--(series|branch|identity|to-entry|to-revision)\b ?`)
