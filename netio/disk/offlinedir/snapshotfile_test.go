package offlinedir

import (
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/detcd/detcd/node/offline"
)

// writeHashed writes a file that passes verification unless it is corrupt.
func writeHashed(t *testing.T, path string, corrupt bool, modified time.Time) {
	t.Helper()
	content := make([]byte, 4096)
	hash := sha256.Sum256(content)
	if corrupt {
		content[0] = 1
	}
	err := errors.Join(os.WriteFile(path, append(content, hash[:]...), 0o600),
		os.Chtimes(path, modified, modified))
	if err != nil {
		t.Fatal(err)
	}
}

func TestSnapshotFile_IsVerifiedAgainAfterAChangeOrAnInterval(t *testing.T) {
	path, first := filepath.Join(t.TempDir(), "backup.db"), time.Unix(1e9, 0)
	for name, prompt := range map[string]func(*snapshotFile){
		"a change":    func(*snapshotFile) { writeHashed(t, path, false, first.Add(time.Hour)) },
		"an interval": func(f *snapshotFile) { f.failedAt = f.failedAt.Add(-reverifyInterval) },
	} {
		f := &snapshotFile{ctx: t.Context(), path: path}
		for _, corrupt := range []bool{true, false} { // only another read would see the repair
			writeHashed(t, path, corrupt, first)
			if id, err := f.Identify(); err == nil {
				t.Fatalf("the file is accepted as %s", id)
			}
		}
		prompt(f)
		if id, err := f.Identify(); id == "" || err != nil {
			t.Errorf("after %s: id %q, error %v", name, id, err)
		}
	}
}

func TestSnapshotFile_EndsWithItsContext(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backup.db")
	writeHashed(t, path, false, time.Now())
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	f := SnapshotFile(ctx, path)
	if _, err := f.Identify(); !errors.Is(err, context.Canceled) {
		t.Errorf("Identify: %v", err)
	}
	err := f.Restore(func(build offline.BuildState, _ int64) error {
		_, err := build(offline.RestoreHooks{})
		return err
	}, nil)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("Restore: %v", err)
	}
}
