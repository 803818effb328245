package disk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A copy of a data directory may be on a read-only mount, where opening a file for writing fails.
func TestPeek_IsReadOnly(t *testing.T) {
	path := t.TempDir()
	walDir := filepath.Join(path, "member", "log")
	if err := os.MkdirAll(walDir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(walDir, "wal-0000000000000001.seg"), nil, 0o400); err != nil {
		t.Fatal(err)
	}
	log, snapshots, err := Peek(path, walDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range []*FileDisk{log, snapshots} {
		if _, err := d.Create("new", 0); !errors.Is(err, errReadOnly) {
			t.Errorf("creating a file in %s returns %v", d.Dir(), err)
		}
	}
}
