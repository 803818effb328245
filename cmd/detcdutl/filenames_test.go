package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk/disktest"
	"github.com/detcd/detcd/netio/server"
)

var disposable = regexp.MustCompile(`(^|\.)(logs?|te?mp|cache|old|bak|part|out|core)($|\.)`)

// cleanUp is a cleanup job: it empties each file, and removes each directory, that looks disposable.
func cleanUp(t *testing.T, dir string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || !disposable.MatchString(e.Name()):
			return err
		case e.IsDir():
			return os.RemoveAll(path)
		}
		return os.Truncate(path, 0)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func putKeys(ctx context.Context, c *clientv3.Client, from, to int) error {
	for i := from; i < to; i++ {
		if _, err := c.Put(ctx, fmt.Sprintf("k%03d", i), fmt.Sprint(i)); err != nil {
			return err
		}
	}
	return nil
}

// expectKeys starts a member, which must have exactly the first n keys of putKeys and accept more.
func expectKeys(t *testing.T, dir string, n int) {
	t.Helper()
	during(t, restarted(t, dir), func(ctx context.Context, c *clientv3.Client) error {
		got, err := c.Get(ctx, "k", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		if len(got.Kvs) != n {
			return fmt.Errorf("%d keys, want %d", len(got.Kvs), n)
		}
		for i, kv := range got.Kvs {
			if string(kv.Value) != fmt.Sprint(i) {
				return fmt.Errorf("key %d is %v", i, kv)
			}
		}
		_, err = c.Put(ctx, "more", "")
		return err
	})
}

func TestFileNames_ACleanupJobDestroysNothing(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, dir := running(t)
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		if err := putKeys(ctx, c, 0, 20); err != nil {
			return err
		}
		cleanUp(t, dir)
		return putKeys(ctx, c, 20, 26)
	})
	expectKeys(t, dir, 26)

	restored := vacant(t)
	says(t, "restore --to-revision 21 --from", dir, "--data-dir", restored)
	cleanUp(t, restored)
	expectKeys(t, restored, 20)

	says(t, "recover --data-dir", dir)
	cleanUp(t, dir)
	expectKeys(t, dir, 26)
}

func TestFileNames_AnOldDirectoryIsMigrated(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for name, below := range map[string]string{"inside": "", "in --wal-dir": ".", "below it": "wal"} {
		t.Run(name, func(t *testing.T) {
			c := configFor(disktest.DataDir(t, disktest.LogNames))
			times := len(filesOf(t, c.DataDir, "member/snapshot/times-*.log"))
			inside := filepath.Join(c.DataDir, "member", "wal")
			wal := inside
			if below != "" {
				c.WALDir = filepath.Join(t.TempDir(), "apart")
				wal = filepath.Join(c.WALDir, below)
				moveDir(t, inside, wal)
			}
			s, err := server.Start(c)
			if err != nil {
				t.Fatal(err)
			}
			during(t, s, func(context.Context, *clientv3.Client) error { return nil })
			if old, _ := filepath.Glob(filepath.Join(wal, "*.log")); len(old) > 0 {
				t.Errorf("after the start there is still %v", old)
			}
			if now := filesOf(t, c.DataDir, "member/snapshot/times-*.marks"); len(now) != times {
				t.Errorf("the timeline had %d files, and has %v", times, now)
			}
			says(t, "verify --data-dir", c.DataDir, "--wal-dir", c.WALDir)
			if below != "" {
				moveDir(t, wal, inside)
			}
			cleanUp(t, c.DataDir)
			givesAnswers(t, c.DataDir, disktest.Answers(t, disktest.LogNames))
		})
	}
}

func moveDir(t *testing.T, from, to string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}
