package disk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/node/storage/datadir"
)

// expectRaised opens a directory, and checks both copies of FORMAT.
func expectRaised(t *testing.T, path string, how datadir.Options, want bool) {
	t.Helper()
	d, err := datadir.Open(System, path, how)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Opened(); err != nil || d.FormatRaised() != want {
		t.Fatalf("raised: %v, want %v; error %v", d.FormatRaised(), want, err)
	}
	if want && how.WALDir != "" && !System.Exists(filepath.Join(how.WALDir, "detcd-format3.wal")) {
		t.Fatal("nothing keeps older builds from the --wal-dir")
	}
	for _, dir := range []string{path, filepath.Join(path, memberName)} {
		text, err := ReadNote(filepath.Join(dir, formatName))
		if err != nil || strings.Contains(text, "\nformat 3\n") != want {
			t.Fatalf("FORMAT in %s is %q, error %v", dir, text, err)
		}
	}
}

func TestRaiseFormat_SurvivesACrashAndTheLossOfFORMAT(t *testing.T) {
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
			system := &dying{System, 100}
			d, err := datadir.Open(system, path, how)
			if err != nil {
				t.Fatal(err)
			}
			segment := filepath.Join(d.LogPath(), oneSegment)
			write(t, segment, "entries")
			write(t, filepath.Join(d.SnapshotPath(), "reach"), "position")
			system.left = step
			done = survives(0, func(datadir.Files) { err = d.RaiseFormat() })
			expectRaised(t, path, how, step > 1 || step == 1 && !apart)

			err = errors.Join(err, os.Rename(segment, strings.TrimSuffix(segment, ".log")+".seg"),
				os.Remove(filepath.Join(path, formatName)),
				os.Remove(filepath.Join(path, memberName, formatName)))
			if err != nil {
				t.Fatal(err)
			}
			expectRaised(t, path, how, true)
		}
	}
}
