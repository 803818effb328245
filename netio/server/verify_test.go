package server

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/disk/offlinedir"
)

func TestVerify_LooksAtSnapshotsAndAtWhoseTheyAre(t *testing.T) {
	c := loopback(t)
	if v, err := offlinedir.Verify(c.DataDir, ""); err == nil {
		t.Errorf("an empty directory is one of detcd's: %+v", v)
	}
	s := start(t, c)
	if _, err := dial(t, s).Put(bounded(t), "k", "v"); err != nil {
		t.Fatal(err)
	}
	stop(t, s)
	other := t.TempDir()
	if err := os.CopyFS(other, os.DirFS(c.DataDir)); err != nil {
		t.Fatal(err)
	}
	if _, err := offlinedir.Recover(offlinedir.RecoverOptions{DataDir: c.DataDir}); err != nil { // its data begins with a snapshot
		t.Fatal(err)
	}
	v, err := offlinedir.Verify(c.DataDir, "")
	if err != nil || len(v.Damages) > 0 || len(v.Snapshots) != 1 || v.State == nil || v.State.Revision != 2 {
		t.Fatalf("found %+v, error %v", v, err)
	}

	path := filepath.Join(c.DataDir, "member", "snapshot", v.Snapshots[0].Name)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []int{0, 40, len(whole) / 2, len(whole) - 1} {
		bad := append([]byte(nil), whole...)
		bad[at] ^= 1
		if err := os.WriteFile(path, bad, 0o600); err != nil {
			t.Fatal(err)
		}
		if v, err := offlinedir.Verify(c.DataDir, ""); err != nil || len(v.Damages) != 1 || v.Damages[0].File != path || v.Damages[0].NonFatal {
			t.Errorf("byte %d: found %+v, error %v", at, v, err)
		}
	}
	if err := errors.Join(os.WriteFile(path, whole, 0o600), os.Remove(filepath.Join(c.DataDir, "member", identityName)), os.Link(filepath.Join(other, "member", identityName), filepath.Join(c.DataDir, "member", identityName))); err != nil {
		t.Fatal(err)
	}
	if v, err := offlinedir.Verify(c.DataDir, ""); err != nil || len(v.Damages) != 1 || !strings.Contains(v.Damages[0].Reason, "it names member") {
		t.Errorf("another cluster's IDENTITY: found %+v, error %v", v, err)
	}
	// The log of the old cluster does not belong to the new one's snapshot.
	if err := os.RemoveAll(filepath.Join(c.DataDir, "member", "wal")); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(filepath.Join(c.DataDir, "member", "wal"), os.DirFS(filepath.Join(other, "member", "wal"))); err != nil {
		t.Fatal(err)
	}
	if v, err := offlinedir.Verify(c.DataDir, ""); err != nil || len(v.Damages) == 0 {
		t.Errorf("another cluster's log: found %+v, error %v", v, err)
	}
}
