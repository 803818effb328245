package main

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/node/storage/datadir"
)

func TestRecover_ABadSettingStopsTheStart(t *testing.T) {
	for _, bad := range []values{{"recover": "true"}, {"recover-file": tempFile(t, "a from=b")},
		{"recover-file": t.TempDir()}, {"recover": "a from=survivors", "recover-file": "/missing"}} {
		for _, in := range everySource(bad) {
			if _, err := in.load(t); err == nil {
				t.Errorf("%+v is accepted", in)
			}
		}
	}
	for _, good := range []values{{"recover": "off"}, {"recover": ""}, {"recover": "a from=survivors"},
		{"recover-file": filepath.Join(t.TempDir(), "missing")}} {
		for _, in := range everySource(good) {
			if _, err := in.load(t); err != nil {
				t.Errorf("%+v: %v", in, err)
			}
		}
	}
}

func TestRecoverFile_OnlyARecoveryThatIsDueRestartsTheMember(t *testing.T) {
	const done, due = "done from=survivors", "due from=survivors"
	for _, c := range []struct {
		from, to string
		restarts bool
	}{
		{"", due, true}, {done, due, true}, {due, "", true}, {due, due + " members=a", true},
		{"", done, false}, {done, "", false}, {due, due + "\n", false}, {"", "due from=", false},
		{done, done + " members=a", false}, {done + " members=a", done, true},
	} {
		dir := t.TempDir()
		source := recoverySource{file: tempFile(t, c.from)}
		current, err := source.read()
		if err == nil {
			err = datadir.WriteNote(disk.System, filepath.Join(dir, datadir.RecoveriesName),
				"done "+(&recovery.Setting{Name: "done"}).ID()+"\n")
		}
		if err == nil {
			err = os.WriteFile(source.file, []byte(c.to), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			signals := make(chan os.Signal, 1)
			_, changed := source.watch(t.Context(), current, dir, zap.NewNop, signals)
			time.Sleep(time.Minute)
			if signaled := len(signals) > 0; changed() != c.restarts || signaled != c.restarts {
				t.Errorf("from %q to %q: the member restarts: %v", c.from, c.to, signaled)
			}
		})
	}
}
