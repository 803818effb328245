package offlinedir

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine"
)

// reverifyInterval is how long a failed verification holds for a file that seems unchanged. A read
// error may pass, and a repair may keep the size and the time.
const reverifyInterval = time.Minute

// SnapshotFile returns a snapshot file as the source of a recovery. Reads fail once ctx is done.
func SnapshotFile(ctx context.Context, path string) boot.Backup {
	return &snapshotFile{ctx: ctx, path: path}
}

type snapshotFile struct {
	ctx  context.Context
	path string

	// The last failed verification. A recovery asks twice a second, and each reads the whole file.
	failure  error
	failedOn os.FileInfo
	failedAt time.Time
}

// Identify implements boot.Backup. It verifies the file, so that of several copies a complete and
// intact one is restored.
func (f *snapshotFile) Identify() (id string, err error) {
	info, err := os.Stat(f.path)
	if err != nil {
		return "", err
	}
	if f.failure != nil && time.Since(f.failedAt) < reverifyInterval && unchanged(f.failedOn, info) {
		return "", f.failure
	}
	err = f.read(func(b *offline.Backup) error {
		if f.failure = f.verify(b); f.failure != nil {
			f.failedOn = info
			f.failedAt = time.Now()
			return f.failure
		}
		hash := make([]byte, sha256.Size)
		_, err := b.In.ReadAt(hash, b.Size-sha256.Size)
		id = hex.EncodeToString(hash)
		return err
	})
	return id, err
}

func unchanged(a, b os.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

func (f *snapshotFile) verify(b *offline.Backup) error {
	err := verifyBackup(b)
	switch {
	case errors.Is(err, offline.ErrNoHash):
		return fmt.Errorf("%s is incomplete, or no saved snapshot (%w). For a copy of etcd's "+
			"member/snap/db, see docs/offline.md", f.path, err)
	case err != nil:
		return fmt.Errorf("%s: %w", f.path, err)
	}
	return nil
}

// Restore implements boot.Backup.
func (f *snapshotFile) Restore(write func(offline.BuildState, int64) error, _ func(string)) error {
	return write(InBulk(func(hooks offline.RestoreHooks) (m *statemachine.Machine, err error) {
		err = f.read(func(b *offline.Backup) error {
			if err := b.Verify(); err != nil { // the file may have changed since Identify
				return err
			}
			m, err = b.State(hooks.Change)
			return err
		})
		return m, err
	}), 0)
}

// read is readBackup until f.ctx is done. It does not report the interrupted file as damaged.
func (f *snapshotFile) read(read func(*offline.Backup) error) error {
	err := readBackup(f.path, func(b *offline.Backup) error {
		b.In = cancelableReader{f.ctx, b.In}
		return read(b)
	})
	if err != nil && f.ctx.Err() != nil {
		return f.ctx.Err()
	}
	return err
}

type cancelableReader struct {
	ctx context.Context
	in  io.ReaderAt
}

// ReadAt implements io.ReaderAt.
func (r cancelableReader) ReadAt(p []byte, offset int64) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.in.ReadAt(p, offset)
}
