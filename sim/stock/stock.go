// Package stock does to a data directory what stock etcd (3.4 to 3.7) does when it starts there. The
// simulator's operators need it; a test of netio/e2e holds it to the real one.
//
// Concurrency: a directory is for one caller at a time.
package stock

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/datadir"
)

const (
	// magic begins the text of each file of etcd's.
	magic        = "etcd's"
	firstSegment = "0000000000000000-0000000000000000.wal"
)

// Start starts with a data directory. walDir is --wal-dir, or empty. It says whether clients would be
// served. What the files hold is not etcd's; their names are.
func Start(files datadir.Files, dataDir, walDir string) (serves bool, err error) {
	member := filepath.Join(dataDir, "member")
	snap, walPath := filepath.Join(member, "snap"), filepath.Join(member, "wal")
	if walDir != "" {
		walPath = walDir
	}
	if err := files.MakeDir(snap); err != nil {
		return false, nil // it ends before it has touched anything
	}
	database := filepath.Join(snap, "db")
	if text, err := files.Read(database); err == nil && text != "" && !strings.HasPrefix(text, magic) {
		return false, nil // it is no database
	}
	entries, _ := files.List(walPath)
	for _, e := range entries {
		if strings.HasSuffix(e.Name, ".wal") {
			return false, files.Write(database, magic)
		}
	}
	// It takes what it finds for a log that was begun, and not finished.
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

// restoredFiles are the files that a restore makes.
func restoredFiles(dataDir, walDir string) []string {
	member := filepath.Join(dataDir, "member")
	return []string{filepath.Join(member, "snap", "db"),
		filepath.Join(cmp.Or(walDir, filepath.Join(member, "wal")), firstSegment)}
}

// Restore copies what `etcdutl snapshot restore` makes over whatever is in the directories. label
// tells its files from those of other restores.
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

// Holds says whether all files of that restore are in the directories.
func Holds(files datadir.Files, dataDir, walDir, label string) bool {
	return !slices.ContainsFunc(restoredFiles(dataDir, walDir), func(path string) bool {
		text, _ := files.Read(path) // what is missing has none
		return strings.TrimSpace(text) != magic+label
	})
}
