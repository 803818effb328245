package server

import (
	"bytes"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/disk/disktest"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/boot"
)

// Runbooks for etcd know nothing but DATA/member: they remove it for a new member, and put a
// restored one in its place.
func TestRunbooks_KnowOnlyMember(t *testing.T) {
	c := loopback(t)
	stranger := filepath.Join(c.DataDir, "lost+found")
	if err := os.Mkdir(stranger, 0o700); err != nil {
		t.Fatal(err)
	}
	holds := func(what, want string) {
		t.Helper()
		s := start(t, c)
		got, err := dial(t, s).Get(bounded(t), "k")
		if err != nil || len(got.Kvs) == 0 != (want == "") || want != "" && string(got.Kvs[0].Value) != want {
			t.Errorf("%s: %v, error %v, want %q", what, got, err, want)
		}
		stop(t, s)
	}
	s := start(t, c)
	client := dial(t, s)
	if _, err := client.Put(bounded(t), "k", "saved"); err != nil {
		t.Fatal(err)
	}
	how := offlinedir.RestoreOptions{Path: saved(t, client), Name: "default", InitialCluster: "default=http://127.0.0.1:7", AdvertisePeerURLs: []url.URL{{Scheme: "http", Host: "127.0.0.1:7"}}}
	if _, err := client.Put(bounded(t), "k", "later"); err != nil {
		t.Fatal(err)
	}
	stop(t, s)
	member := filepath.Join(c.DataDir, "member")
	remove := func() {
		t.Helper()
		if err := os.RemoveAll(member); err != nil {
			t.Fatal(err)
		}
	}

	cold := t.TempDir()
	if err := os.CopyFS(filepath.Join(cold, "member"), os.DirFS(member)); err != nil {
		t.Fatal(err)
	}
	remove()
	holds("member/ was removed", "")

	remove()
	how.DataDir = c.DataDir
	if _, err := offlinedir.RestoreBackup(how); err != nil {
		t.Fatal(err)
	}
	holds("restored in its place", "saved")
	if _, err := offlinedir.RestoreBackup(how); err == nil {
		t.Error("restored over a member")
	}

	remove()
	how.DataDir = filepath.Join(t.TempDir(), "restored")
	if _, err := offlinedir.RestoreBackup(how); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(how.DataDir, "member"), member); err != nil {
		t.Fatal(err)
	}
	holds("restored elsewhere, and moved here", "saved")

	// An attempt that fails leaves what was there.
	remove()
	how.DataDir, how.Path = c.DataDir, stranger
	if _, err := offlinedir.RestoreBackup(how); err == nil {
		t.Error("restored from a directory")
	}
	if _, err := os.Stat(member); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("something is left of a failed attempt: %v", err)
	}
	if _, err := os.Stat(stranger); err != nil {
		t.Error(err)
	}

	c.DataDir = cold
	holds("only member/ was copied", "later")
}

// A refused start leaves the directory to the build that wrote it.
func TestStart_UpgradesAnOldDirectoryUnlessItIsRefused(t *testing.T) {
	c := loopback(t)
	c.DataDir = disktest.DataDir(t, disktest.Early)
	segment := filepath.Join(c.DataDir, "member", "wal", "wal-0000000000000001.log")
	flipHeader := func() {
		f, err := os.OpenFile(segment, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 1)
		_, readErr := f.ReadAt(b, 20)
		_, err = f.WriteAt([]byte{^b[0]}, 20)
		if err := errors.Join(readErr, err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	flipHeader()
	if _, err := Start(c); err == nil {
		t.Fatal("it starts with a damaged WAL")
	}
	text, _ := os.ReadFile(filepath.Join(c.DataDir, "FORMAT"))
	if !bytes.Contains(text, []byte("format 1\n")) {
		t.Errorf("after a refused start, FORMAT is %q", text)
	}
	flipHeader()
	s := start(t, c)
	if s.instance().dir.HasLegacyLayout() {
		t.Error("the metadata files are still beside member/")
	}
	stop(t, s)
	s = start(t, c)
	if got, err := dial(t, s).Get(bounded(t), "changed", clientv3.WithRev(6)); err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "value 5" {
		t.Errorf("%v, error %v", got, err)
	}
}

// What is left of IDENTITY is never taken for another member's.
func TestIdentity_NoticesThatItWasCutShort(t *testing.T) {
	for _, build := range []string{disktest.Users, ""} {
		dir, who := t.TempDir(), boot.Identity{Self: 7, Cluster: 9}
		if build != "" {
			dir = disktest.DataDir(t, build)
		}
		d, err := disk.OpenDir(dir, disk.DirOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		if build == "" {
			if err := boot.WriteIdentity(disk.System, d.Notes(), who); err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(d.Notes(), identityName)
		whole, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for n := range whole {
			if err := os.WriteFile(path, whole[:n], 0o600); err != nil {
				t.Fatal(err)
			}
			if got, ok, err := boot.ReadIdentity(disk.System, dir); err == nil {
				t.Errorf("build %q, cut at byte %d of %d: it names %+v, %v", build, n, len(whole), got, ok)
			}
		}
	}
}
