package disk

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/node/storage/datadir"
)

func TestSetAside_SurvivesACrashAtEachStep(t *testing.T) {
	for _, c := range []struct {
		etcd            bool
		walDir, keptWAL string
	}{
		{false, "", "data/set-aside-2/member/wal"},
		{false, "wal", "wal/set-aside-2/wal"},
		{false, "data/member/wal", "data/set-aside-2/member/wal/wal"},
		{true, "data/member/wal", "data/set-aside-2/member/wal"},
		{true, "", "data/set-aside-2/member/wal"},
		{true, "wal", "wal.set-aside-2"},
	} {
		for step, done := 0, false; !done; step++ {
			root := t.TempDir()
			at := func(name string) string { return filepath.Join(root, name) }
			walDir, etcdWAL := "", at("data/member/wal")
			if c.walDir != "" {
				walDir = at(c.walDir)
				etcdWAL = walDir
			}
			want := map[string]string{"data/lost+found/x": "kept", "data/set-aside-1/FORMAT": "kept"}
			for name, text := range want {
				write(t, at(name), text)
			}
			if c.etcd {
				etcdFiles(t, at("data"), etcdWAL, "log")
				want[c.keptWAL+"/1-9.wal"] = "log"
				want["data/set-aside-2/member/snap/db"] = etcdDatabase
			} else {
				lived(t, at("data"), walDir)
				want[c.keptWAL+"/"+oneSegment] = "log"
				want["data/set-aside-2/member/snapshot/reach"] = "reach"
			}
			setAside := func(files datadir.Files) {
				plan, err := datadir.PlanSetAside(files, at("data"), walDir)
				if err == nil {
					err = plan.Run(func() error { return nil })
				}
				if err != nil {
					t.Fatalf("%+v, step %d: %v", c, step, err)
				}
			}
			done = survives(step, setAside)
			if moved := exists(at("data/set-aside-2")) || exists(at(c.keptWAL)); moved && !done {
				_, err := OpenDir(at("data"), DirOptions{WALDir: walDir, IgnoreFormerMember: true})
				if err == nil || !strings.Contains(err.Error(), "Repeat `detcdutl set-aside`") {
					t.Fatalf("%+v, step %d: half-moved data opens with %v", c, step, err)
				}
			}
			setAside(System)
			for name, text := range want {
				if !holdsText(at(name), text) {
					t.Errorf("%+v, step %d: %s is lost", c, step, name)
				}
			}
			d := mustOpenDir(t, at("data"), DirOptions{WALDir: walDir})
			if d.Existed() || exists(d.LogPath()) || !exists(at("data/SET-ASIDE")) {
				t.Errorf("%+v, step %d: the directory is not empty and marked", c, step)
			}
		}
	}
}
