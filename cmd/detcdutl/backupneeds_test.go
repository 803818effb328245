package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/node/backup/archive"
)

// The manual lets operators delete a predecessor by this line.
func TestBackupList_SaysWhichSeriesASuccessorNeeds(t *testing.T) {
	bucket := t.TempDir()
	add := func(name string) {
		path := filepath.Join(bucket, filepath.FromSlash(name)+".zst")
		succeed(t, os.MkdirAll(filepath.Dir(path), 0o700))
		succeed(t, os.WriteFile(path, []byte("x"), 0o600))
	}
	at := func(index uint64) archive.Point {
		return archive.Point{Index: index, Revision: int64(index), UnixMs: int64(index) * 1000}
	}
	list := func() string { return says(t, "backup list --series c", urlOf(bucket)) }
	add(archive.Object{History: "a", Kind: archive.FullBackup, Point: at(10), ID: 1}.Name())
	add(archive.Marker{History: "b", Index: 10, Follows: "a", Inherited: 10}.Name())
	add(archive.Marker{History: "c", Index: 12, Follows: "b", Inherited: 10}.Name())
	add(archive.Object{History: "c", Kind: archive.Log, First: 11, Point: at(20), Prev: 1,
		ID: 2}.Name())
	mentions(t, list(), "needs    series a, b for ALL points")

	add(archive.Object{History: "c", Kind: archive.FullBackup, Point: at(20), ID: 2}.Name())
	mentions(t, list(), "needs    series a, b for the points before its own first full backup, "+
		"at revision 20 ")

	succeed(t, os.RemoveAll(filepath.Join(bucket, "a")))
	out := list()
	mentions(t, out, "span     from revision 20 ")
	if strings.Contains(out, "needs") {
		t.Errorf("a series with only its own objects needs another:\n%s", out)
	}
}
