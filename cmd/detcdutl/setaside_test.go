package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/server"
)

// prints expects a command to succeed or fail with a text.
func prints(t *testing.T, succeeds bool, want string, args ...string) {
	t.Helper()
	out, err := run(args...)
	if err != nil {
		out += err.Error()
	}
	if succeeds != (err == nil) || !strings.Contains(out, want) {
		t.Fatalf("%v does not print %q (error %v):\n%s", args, want, err, out)
	}
}

func TestSetAside_ThenRestoreWithAWALDir(t *testing.T) {
	suite.Long(t, suite.RealTime)
	root := t.TempDir()
	config := configFor(filepath.Join(root, "data"))
	config.WALDir = filepath.Join(root, "second")
	data, wal := "--data-dir="+config.DataDir, "--wal-dir="+config.WALDir
	start := func() *server.Server {
		s, err := server.Start(config)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	backup := filepath.Join(root, "backup.db")
	during(t, start(), func(ctx context.Context, c *clientv3.Client) error {
		if _, err := c.Put(ctx, "k", "v"); err != nil {
			return err
		}
		prints(t, false, "stop the member first", "set-aside", data, wal)
		file, err := c.Snapshot(ctx)
		if err != nil {
			return err
		}
		content, err := io.ReadAll(file)
		return errors.Join(err, file.Close(), os.WriteFile(backup, content, 0o600))
	})
	prints(t, false, "add "+wal, "set-aside", data)
	prints(t, false, "give that as --data-dir", "set-aside", "--data-dir="+root)
	prints(t, false, "give that as --data-dir", "set-aside", data+"/default")
	if _, err := disk.System.Disk(root).FreeSpace(); err == nil {
		prints(t, false, "Free some space", "set-aside", data, wal, "--min-free=900000GiB")
	}
	prints(t, false, "has a WAL", "snapshot", "restore", backup, data+"2", wal)
	prints(t, true, "1 keys", "verify", data, wal)

	for range 2 {
		prints(t, true, "set-aside-1.\nThe old WAL", "set-aside", data, wal)
	}
	if _, err := server.Start(config); err == nil || !strings.Contains(err.Error(), "was set aside") {
		t.Fatalf("the empty directory starts with %v", err)
	}
	prints(t, false, "missing.db", "snapshot", "restore", "missing.db", data, wal)
	prints(t, true, "1 keys", "verify", data+"/set-aside-1", wal+"/set-aside-1")
	prints(t, true, "Do not derive a bump from raftIndex", "s", "restore", backup, data, wal,
		"--bump-revision=1200", "--mark-compacted")
	during(t, start(), func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, "second", "v")
		return err
	})
	prints(t, true, "2 keys", "verify", data, wal)
	if disk.System.Exists(filepath.Join(config.DataDir, "SET-ASIDE")) {
		t.Error("the marker outlasts the restore")
	}

	// The data disk is replaced, and --wal-dir is forgotten.
	config.DataDir += "2"
	data += "2"
	prints(t, true, "had no data", "set-aside", data)
	prints(t, true, "", "snapshot", "restore", backup, data)
	if _, err := server.Start(config); err == nil || !strings.Contains(err.Error(), "a WAL too") {
		t.Fatalf("beside the old WAL it starts with %v", err)
	}
	prints(t, true, "The old WAL", "set-aside", data, wal)
	prints(t, true, "", "snapshot", "restore", backup, data)
	// The first start crashes after it has copied the restored WAL.
	if err := os.CopyFS(config.WALDir+"/wal", os.DirFS(config.DataDir+"/member/wal")); err != nil {
		t.Fatal(err)
	}
	during(t, start(), func(context.Context, *clientv3.Client) error { return nil })
	prints(t, true, "1 keys", "verify", data, wal)
}

// etcd would replay its old WAL over the restored data.
func TestSetAside_NeedsEtcdsWAL(t *testing.T) {
	etcd, wal := t.TempDir(), filepath.Join(t.TempDir(), "wal")
	prints(t, true, "", "export", "--data-dir", stopped(t), "--to", etcd)
	if err := os.Rename(filepath.Join(etcd, "member", "wal"), wal); err != nil {
		t.Fatal(err)
	}
	for _, wrong := range []string{"", wal + "x", filepath.Dir(wal)} {
		prints(t, false, "give etcd's --wal-dir", "set-aside", "--data-dir", etcd, "--wal-dir", wrong)
	}
	prints(t, true, wal+".set-aside-1", "set-aside", "--data-dir", etcd, "--wal-dir", wal)
}

func TestSetAside_NeedsEtcdsWALDespiteAnOldMarker(t *testing.T) {
	etcd := t.TempDir()
	prints(t, true, "had no data", "set-aside", "--data-dir", etcd)
	prints(t, true, "", "export", "--data-dir", stopped(t), "--to", etcd)
	if err := os.Rename(etcd+"/member/wal", t.TempDir()+"/wal"); err != nil {
		t.Fatal(err)
	}
	prints(t, false, "give etcd's --wal-dir", "set-aside", "--data-dir", etcd)

	// A failed start leaves only a database.
	snapshots, _ := filepath.Glob(etcd + "/member/snap/*.snap") // the pattern is well-formed
	if err := os.Remove(snapshots[0]); err != nil {
		t.Fatal(err)
	}
	prints(t, true, "The old data", "set-aside", "--data-dir", etcd)
}

func TestSetAside_IsUndoneOrFollowedByABootstrap(t *testing.T) {
	t.Chdir(stopped(t))
	prints(t, true, "set-aside-1", "set-aside", "--data-dir=.")
	if err := os.Remove("SET-ASIDE"); err != nil {
		t.Fatal(err)
	}
	hasKey := func(want int64) {
		during(t, restarted(t, "."), func(ctx context.Context, c *clientv3.Client) error {
			response, err := c.Get(ctx, "k1")
			if err == nil && response.Count != want {
				t.Errorf("found %d keys, want %d", response.Count, want)
			}
			return err
		})
	}
	hasKey(0)
	prints(t, true, "left set-aside-1", "set-aside", "--data-dir=.")
	for _, name := range []string{"FORMAT", "member"} {
		if err := os.Rename(filepath.Join("set-aside-1", name), name); err != nil {
			t.Fatal(err)
		}
	}
	hasKey(1)
}

func TestSetAside_RefusesALinkedWAL(t *testing.T) {
	dir := stopped(t)
	wal, elsewhere := filepath.Join(dir, "member", "wal"), filepath.Join(t.TempDir(), "wal")
	if err := errors.Join(os.Rename(wal, elsewhere), os.Symlink(elsewhere, wal)); err != nil {
		t.Fatal(err)
	}
	prints(t, false, "is a link", "set-aside", "--data-dir", dir)
	if err := os.Remove(wal); err != nil {
		t.Fatal(err)
	}
	prints(t, true, "The old WAL", "set-aside", "--data-dir", dir, "--wal-dir", elsewhere)
}

// The default location of the WAL may be spelled out, and in another way than the data directory.
func TestSetAside_MovesAWALInsideMemberWithIt(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	config := configFor(filepath.Join(root, "data"))
	config.WALDir = filepath.Join(config.DataDir, "member", "wal")
	put := func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, "k", "v")
		return err
	}
	during(t, startedWith(t, config), put)
	moved := filepath.Join(config.DataDir, "set-aside-1", "member", "wal")
	mentions(t, says(t, "set-aside --data-dir data --wal-dir", config.WALDir),
		"The old WAL is in "+moved)
	mentions(t, says(t, "restore --from data/set-aside-1 --to-revision 2 --from-wal-dir", moved,
		"--data-dir", vacant(t)), "revision 2")
	succeed(t, os.CopyFS("data", os.DirFS("data/set-aside-1")))
	during(t, startedWith(t, config), func(ctx context.Context, c *clientv3.Client) error {
		got, err := c.Get(ctx, "k")
		if err == nil && got.Count != 1 {
			t.Error("the key is lost")
		}
		return err
	})
}
