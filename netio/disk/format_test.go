package disk

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/node/storage/datadir"
)

// expectRaised upgrades a directory, and checks both copies of FORMAT.
func expectRaised(t *testing.T, path string, how datadir.Options) {
	t.Helper()
	d, err := datadir.Open(System, path, how)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Upgrade(); err != nil {
		t.Fatal(err)
	}
	if how.WALDir != "" && !System.Exists(filepath.Join(how.WALDir, "detcd-format3.wal")) {
		t.Fatal("nothing keeps older builds from the --wal-dir")
	}
	for _, dir := range []string{path, filepath.Join(path, memberName)} {
		text, err := ReadNote(filepath.Join(dir, formatName))
		if err != nil || !strings.Contains(text, "\nformat 3\n") {
			t.Fatalf("FORMAT in %s is %q, error %v", dir, text, err)
		}
	}
}

func TestUpgrade_SurvivesACrashAndTheLossOfFORMAT(t *testing.T) {
	for _, apart := range []bool{false, true} {
		for step, done := 0, false; !done; step++ {
			path := t.TempDir()
			how := datadir.Options{
				Lock:   func(string) error { return nil },
				Unlock: func() error { return nil },
			}
			if apart {
				how.WALDir = t.TempDir()
				how.WALPath = how.WALDir
			}
			for _, dir := range []string{path, filepath.Join(path, memberName)} {
				text := "detcd data directory\nformat 2\nwal inside\nwal-dir \"\"\nlived true\n"
				err := errors.Join(System.MakeDir(dir),
					datadir.WriteNote(System, filepath.Join(dir, formatName), text))
				if err != nil {
					t.Fatal(err)
				}
			}
			walDir := cmp.Or(how.WALDir, filepath.Join(path, memberName))
			segment := filepath.Join(walDir, "wal", oneSegment)
			write(t, segment, "entries")
			system := &dying{System, 100}
			d, err := datadir.Open(system, path, how)
			if err != nil {
				t.Fatal(err)
			}
			write(t, filepath.Join(d.SnapshotPath(), "reach"), "position")
			system.left = step
			done = survives(0, func(datadir.Files) { err = d.Upgrade() })
			expectRaised(t, path, how)

			err = errors.Join(err, os.Rename(segment, strings.TrimSuffix(segment, ".log")+".seg"),
				os.Remove(filepath.Join(path, formatName)),
				os.Remove(filepath.Join(path, memberName, formatName)))
			if err != nil {
				t.Fatal(err)
			}
			expectRaised(t, path, how)
		}
	}
}
