package volume

import (
	"path/filepath"
	"testing"
)

func TestSeparate(t *testing.T) {
	dir := t.TempDir()
	for other, want := range map[string]bool{
		t.TempDir():                   false,
		filepath.Join(dir, "missing"): false,
		"/proc":                       true,
	} {
		if got := Separate(dir, other); got != want {
			t.Errorf("Separate(%s, %s) = %v, want %v", dir, other, got, want)
		}
	}
}

// At a member's first start, the directories of the WAL and the snapshots do not exist yet.
func TestSeparate_BeforeTheDirectoriesExist(t *testing.T) {
	snapshots := filepath.Join(t.TempDir(), "member", "snapshot")
	for wal, want := range map[string]bool{
		filepath.Join(t.TempDir(), "wal"): false,
		"/proc/missing/wal":               true,
	} {
		if got := Separate(wal, snapshots); got != want {
			t.Errorf("Separate(%s, %s) = %v, want %v", wal, snapshots, got, want)
		}
	}
}
