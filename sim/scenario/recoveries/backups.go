package recoveries

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"math"
	"time"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/statemachine"
)

func (p *process) recoveryPorts() boot.RecoveryPorts {
	ports := boot.RecoveryPorts{FetchReport: p.fetchReport, Random: p.rng.Uint64, Date: p.Date,
		Dialer: p.dialer,
		Publish: func(report recovery.Report, reason string) {
			p.report, p.reason = &report, reason
			p.published(p)
		}}
	if p.bucket != nil {
		ports.Buckets = []port.Bucket{recordingBucket{p.bucket, p}}
	}
	if p.setting.Source != recovery.Survivors {
		ports.Backup = backupSource{p}
	}
	return ports
}

// recordingBucket aims a crash at the steps between a recovery's record and its exchange.
type recordingBucket struct {
	port.Bucket
	process *process
}

// Put implements port.Bucket.
func (b recordingBucket) Put(name string, write func(io.Writer) error) (int64, error) {
	if p := b.process; p.rng.Permille(500) {
		p.host.ArmCrash(p.rng.Intn(8), false, nil)
	}
	return b.Bucket.Put(name, write)
}

// backupSource is the drill's bucket or file, as one process reads it.
type backupSource struct{ *process }

// Identify implements boot.Backup.
func (b backupSource) Identify() (string, error) {
	if b.setting.Source == recovery.File && !b.hasFile {
		return "", fs.ErrNotExist
	}
	return "backup", nil
}

// Restore implements boot.Backup.
func (b backupSource) Restore(write func(offline.BuildState, int64) error, _ func(string)) error {
	b.sleep(b.rng.Duration(0, 3*time.Second)) // the download
	if b.setting.Source == recovery.File {
		file := &offline.Backup{In: bytes.NewReader(b.file), Size: int64(len(b.file))}
		return write(func(h offline.RestoreHooks) (*statemachine.Machine, error) {
			return file.State(h.Change)
		}, 0)
	}
	series, err := archive.ListFrom(b.bucket, b.setting.Series, math.MaxUint64)
	if err != nil {
		return err
	}
	reader := &offline.BucketReader{Bucket: b.bucket, Catalog: series}
	return write(func(h offline.RestoreHooks) (*statemachine.Machine, error) {
		m, _, err := reader.Begin(offline.RecoveryTarget{}, h)
		return m, err
	}, series.End().Revision)
}

// saveFile saves a snapshot file from the leader.
func (d *drill) saveFile() {
	d.await("a leader", func() bool { return d.leader() != nil })
	if d.checks.Failure != nil {
		return
	}
	v := d.leader().member.AcquireView()
	defer v.Release()
	d.file, d.fileRevision = nil, v.Revision()
	w, err := etcddb.NewWriter(v)
	for err == nil {
		part := w.Next(1 << 16)
		if part == nil {
			break
		}
		d.file = append(d.file, part...)
	}
	d.require(errors.Join(err, w.Err()) == nil, invariantKept, "save a snapshot file: %v", err)
}

// awaitBackup returns the cluster's backup series, once that can be restored.
func (d *drill) awaitBackup() (series string) {
	d.await("a full backup", func() bool {
		l := d.leader()
		if l == nil {
			return false
		}
		v := l.member.AcquireView()
		defer v.Release()
		series = v.BackupProgress().History
		return series != "" && d.uploaded(series) > 0
	})
	return series
}

// uploaded returns the last restorable revision of a series, or 0.
func (d *drill) uploaded(series string) int64 {
	summary, _ := archive.Summarize(d.bucket, series) // the bucket has no faults
	return summary.Tip.Revision
}
