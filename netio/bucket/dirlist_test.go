package bucket

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func TestDirectory_ListsInBatches(t *testing.T) {
	d := open(t, t.TempDir(), Options{}).store.(*dirStore)
	var all, got []string
	for i := range 1100 {
		all = append(all, fmt.Sprintf("%04d", i))
		check(t, os.WriteFile(d.path(all[i]), nil, 0o600))
	}
	l := dirListing{dirStore: d, after: all[9], initialLimit: 3, visit: func(key string, _ int64) bool {
		got = append(got, key)
		return true
	}}
	first, err := l.scan("", "", l.initialLimit)
	if err != nil || !slices.Equal(first, all[10:13]) {
		t.Errorf("the first batch: %v, %v", first, err)
	}
	_, err = l.walk("")
	if err != nil || !slices.Equal(got, all[10:]) {
		t.Errorf("%d keys, %v", len(got), err)
	}
}

func TestDirectory_ALostMountIsNotAnEmptyLog(t *testing.T) {
	const log = "0123456789abcdef/log/"
	for _, when := range []string{"before", "midway"} {
		for _, mountPoint := range []bool{false, true} {
			root := filepath.Join(t.TempDir(), "mount")
			d := open(t, root, Options{}).store.(*dirStore)
			check(t, os.MkdirAll(d.path(log), 0o700))
			check(t, os.WriteFile(d.path(log+"1"), nil, 0o600))
			check(t, os.WriteFile(d.path(log+"2"), nil, 0o600))
			ignore := func(string, int64) bool { return true }
			unmount := func(string, int64) bool {
				check(t, os.Rename(root, root+".gone"))
				if mountPoint {
					check(t, os.Mkdir(root, 0o700))
				}
				return true
			}
			if when == "before" {
				check(t, d.list("", "", ignore))
				unmount("", 0)
			}
			if d.list(log, "", unmount) == nil {
				t.Errorf("unmounted %s, mount point %v: the listing succeeds", when, mountPoint)
			}
			check(t, d.list(log, "", ignore)) // backups resume in a directory that was emptied
		}
	}
}

// Under the race detector, this also shows that no directory is closed during a read.
func TestDirectory_ACloseEndsAListing(t *testing.T) {
	dir := t.TempDir()
	for i := range 500 {
		check(t, os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), nil, 0o600))
	}
	for range 100 {
		b := open(t, dir, Options{})
		l := dirListing{dirStore: b.store.(*dirStore)}
		time.AfterFunc(time.Millisecond, func() { _ = b.Close() })
		for keys, err := l.scan("", "", 500); err == nil; keys, err = l.scan("", "", 500) {
			if len(keys) != 500 {
				t.Fatalf("a listing succeeds with %d keys", len(keys))
			}
		}
	}
}
