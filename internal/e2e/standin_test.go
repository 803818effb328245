package e2e

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/sim/scenario/stocketcd"
)

// The simulator's operators start stock etcd on directories of detcd's, by a stand-in. It does what the
// real one does: to a directory that keeps etcd away, and to one that does not.
func TestStandIn_DoesWhatStockEtcdDoes(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	etcd := stockServer(t)
	m := startCluster(t, 1).members[0]
	m.stop()
	for _, guarded := range []bool{true, false} {
		theirs, ours := filepath.Join(t.TempDir(), "theirs"), filepath.Join(t.TempDir(), "ours")
		for _, dir := range []string{theirs, ours} {
			if err := os.CopyFS(dir, os.DirFS(m.dir)); err != nil {
				t.Fatal(err)
			}
			if !guarded {
				if err := os.RemoveAll(filepath.Join(dir, "member", "snap")); err != nil {
					t.Fatal(err)
				}
			}
		}
		real := newCluster(t, 1).members[0]
		real.runBuild(etcd)
		real.flags = append(real.flags, "--data-dir", theirs)
		real.process.MayPanic = guarded
		real.start()
		serves := false
		processtest.Poll(30*time.Second, 20*time.Millisecond, func() bool {
			_, err := real.status()
			serves = err == nil
			return serves || !real.process.IsRunning()
		})
		real.kill()
		got, err := stocketcd.Start(disk.System, ours, "")
		if err != nil {
			t.Fatal(err)
		}
		if got != serves {
			t.Errorf("guarded %v: etcd serves: %v; the stand-in: %v", guarded, serves, got)
		}
		if a, b := leftIn(t, theirs), leftIn(t, ours); !slices.Equal(a, b) {
			t.Errorf("guarded %v:\netcd leaves         %v\nthe stand-in leaves %v", guarded, a, b)
		}
	}
}

// leftIn are the names in a data directory that matter: those of detcd, and what tells etcd's.
func leftIn(t *testing.T, dir string) (names []string) {
	t.Helper()
	if err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		name, _ := filepath.Rel(dir, path)
		if err == nil && !strings.HasSuffix(name, ".tmp") { // etcd makes the next file of its log ahead
			names = append(names, name)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return names
}
