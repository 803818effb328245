// Package stocketcd simulates the effect of stock etcd (3.4 to 3.7) on a data directory, for the
// simulator's operators. A test in internal/e2e compares it with the real etcd.
//
// Calls on one directory must not run concurrently.
package stocketcd

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/storage/datadir"
)

const (
	// magic starts the contents of each simulated etcd file.
	magic        = "etcd's"
	firstSegment = "0000000000000000-0000000000000000.wal"
)

// Start simulates etcd's startup, and reports whether it would serve clients. walDir is --wal-dir,
// or empty. The files have etcd's names, but not its contents.
func Start(files datadir.Files, dataDir, walDir string) (serves bool, err error) {
	member := filepath.Join(dataDir, "member")
	snap, walPath := filepath.Join(member, "snap"), filepath.Join(member, "wal")
	if walDir != "" {
		walPath = walDir
	}
	if err := files.MakeDir(snap); err != nil {
		return false, nil // etcd exits without changing anything
	}
	database := filepath.Join(snap, "db")
	if text, err := files.Read(database); err == nil && text != "" && !strings.HasPrefix(text, magic) {
		return false, nil // not a database
	}
	entries, _ := files.List(walPath)
	for _, e := range entries {
		if strings.HasSuffix(e.Name, ".wal") {
			return false, files.Write(database, magic)
		}
	}
	// etcd treats a directory without segments as an unfinished WAL.
	if err := files.RemoveAll(walPath); err != nil {
		return false, err
	}
	if err := files.MakeDir(walPath); err != nil {
		return false, err
	}
	for _, path := range []string{filepath.Join(walPath, firstSegment), database} {
		if err := files.Write(path, magic); err != nil {
			return false, err
		}
	}
	return true, nil
}

// restoredFiles returns the paths that a restore creates.
func restoredFiles(dataDir, walDir string) []string {
	member := filepath.Join(dataDir, "member")
	return []string{filepath.Join(member, "snap", "db"),
		filepath.Join(cmp.Or(walDir, filepath.Join(member, "wal")), firstSegment)}
}

// Restore writes the files of `etcdutl snapshot restore` over the directories' contents. label
// distinguishes them from those of other restores.
func Restore(files datadir.Files, dataDir, walDir, label string) error {
	for _, path := range restoredFiles(dataDir, walDir) {
		if err := files.MakeDir(filepath.Dir(path)); err != nil {
			return err
		}
		if err := files.Write(path, magic+label+strings.Repeat(" ", 4<<12)); err != nil {
			return err
		}
	}
	return nil
}

// Holds reports whether the directories have all files of the restore with this label.
func Holds(files datadir.Files, dataDir, walDir, label string) bool {
	return !slices.ContainsFunc(restoredFiles(dataDir, walDir), func(path string) bool {
		text, _ := files.Read(path) // a missing file reads as empty
		return strings.TrimSpace(text) != magic+label
	})
}
