package server

import (
	"bytes"
	"errors"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/offline"
)

// saved takes a backup of a server into a file.
func saved(t *testing.T, c *clientv3.Client) (path string) {
	t.Helper()
	r, err := c.SnapshotWithVersion(bounded(t))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Snapshot.Close()
	file, err := io.ReadAll(r.Snapshot)
	if err != nil || r.Version != "3.7.0" {
		t.Fatalf("%d bytes of version %q, error %v", len(file), r.Version, err)
	}
	path = filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func withPassword(t *testing.T, s *Server, user, password string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{s.ClientAddr().String()}, Username: user, Password: password})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// enableAuth adds the user root with the password "secret", and switches authentication on.
func enableAuth(t *testing.T, client *clientv3.Client) {
	t.Helper()
	ctx := bounded(t)
	for _, step := range []func() error{
		func() error { _, err := client.UserAdd(ctx, "root", "secret"); return err },
		func() error { _, err := client.UserGrantRole(ctx, "root", "root"); return err },
		func() error { _, err := client.AuthEnable(ctx); return err },
	} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRestoreBackup_BringsEverythingBack(t *testing.T) {
	c := loopback(t)
	s := start(t, c)
	client := dial(t, s)
	ctx := bounded(t)
	lease, err := client.Grant(ctx, 1000)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 10 {
		if _, err := client.Put(ctx, "k", strings.Repeat("v", i), clientv3.WithLease(lease.ID)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := client.Compact(ctx, 5); err != nil {
		t.Fatal(err)
	}
	enableAuth(t, client)
	client = withPassword(t, s, "root", "secret")
	hash, err := client.HashKV(ctx, s.ClientAddr().String(), 0)
	if err != nil {
		t.Fatal(err)
	}
	path := saved(t, client)
	stop(t, s)

	how := offlinedir.RestoreOptions{
		Path: path, Name: "new", DataDir: filepath.Join(t.TempDir(), "data"), WALDir: filepath.Join(t.TempDir(), "wal"), InitialCluster: "new=http://127.0.0.1:7",
		AdvertisePeerURLs: []url.URL{{Scheme: "http", Host: "127.0.0.1:7"}},
	}
	done, err := offlinedir.RestoreBackup(how)
	if err != nil || done.Revision != hash.HashRevision {
		t.Fatalf("%+v, error %v", done, err)
	}
	if _, err := offlinedir.RestoreBackup(how); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("restored over a data directory: error %v", err)
	}
	c.DataDir, c.WALDir, c.Name = how.DataDir, how.WALDir, "new"
	s = start(t, c)
	if _, err := dial(t, s).Get(bounded(t), "k"); err == nil {
		t.Error("authentication is off")
	}
	client = withPassword(t, s, "root", "secret")
	for rev := int64(5); rev <= 11; rev++ {
		got, err := client.Get(ctx, "k", clientv3.WithRev(rev))
		if err != nil || len(got.Kvs) != 1 || len(got.Kvs[0].Value) != int(rev)-2 || got.Kvs[0].Lease != int64(lease.ID) || got.Header.ClusterId != done.Cluster {
			t.Errorf("at revision %d: %v, error %v", rev, got, err)
		}
	}
	if again, err := client.HashKV(ctx, s.ClientAddr().String(), 0); err != nil || again.Hash != hash.Hash || again.CompactRevision != 5 {
		t.Errorf("the hash is %v, %v; it was %v", again, err, hash)
	}
	if left, err := client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys()); err != nil || left.GrantedTTL != 1000 || len(left.Keys) != 1 {
		t.Errorf("the lease: %v, error %v", left, err)
	}
	v := s.instance().driver.View()
	defer v.Release()
	if on, _ := v.Auth(); !on || len(v.TokenKey()) != 0 {
		t.Errorf("tokens are signed with a key that whoever has the backup can make: %q", v.TokenKey())
	}
}

func TestRestoreBackup_LaterRevisions(t *testing.T) {
	c := loopback(t)
	s := start(t, c)
	if _, err := dial(t, s).Put(bounded(t), "k", "v"); err != nil {
		t.Fatal(err)
	}
	path := saved(t, dial(t, s))
	stop(t, s)
	c.DataDir = filepath.Join(t.TempDir(), "data")
	done, err := offlinedir.RestoreBackup(offlinedir.RestoreOptions{
		Path: path, Name: "default", DataDir: c.DataDir, InitialCluster: "default=http://127.0.0.1:7", RevisionBump: 1000,
		AdvertisePeerURLs: []url.URL{{Scheme: "http", Host: "127.0.0.1:7"}},
	})
	if err != nil || done.Revision != 1002 {
		t.Fatalf("%+v, error %v", done, err)
	}
	client := dial(t, start(t, c))
	if got, err := client.Get(bounded(t), "k"); err != nil || len(got.Kvs) != 1 || got.Header.Revision != 1002 || got.Kvs[0].ModRevision != 2 {
		t.Errorf("%v, error %v", got, err)
	}
	if ended := <-client.Watch(bounded(t), "k", clientv3.WithRev(3)); ended.CompactRevision != 1002 {
		t.Errorf("a watch from before: %+v", ended)
	}
}

func TestRestoreBackup_RefusesWhatIsDamaged(t *testing.T) {
	s := start(t, loopback(t))
	path := saved(t, dial(t, s))
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	how := offlinedir.RestoreOptions{Name: "default", InitialCluster: "default=http://127.0.0.1:7", AdvertisePeerURLs: []url.URL{{Scheme: "http", Host: "127.0.0.1:7"}}}
	for name, x := range map[string]struct {
		file []byte
		skip bool
		want string
	}{
		"another byte":              {append(append([]byte{}, whole[:20000]...), append([]byte{whole[20000] + 1}, whole[20001:]...)...), false, "expected sha256 ["},
		"no hash":                   {whole[:len(whole)-32], false, offline.ErrNoHash.Error()},
		"no hash, and not asked":    {whole[:len(whole)-32], true, ""},
		"its end is gone":           {whole[:len(whole)-32-4096], true, etcddb.ErrDamaged.Error()},
		"something else altogether": {bytes.Repeat([]byte("x"), 1<<16), true, etcddb.ErrDamaged.Error()},
	} {
		how.Path, how.DataDir, how.SkipHashCheck = filepath.Join(t.TempDir(), "file"), filepath.Join(t.TempDir(), "data"), x.skip
		if err := os.WriteFile(how.Path, x.file, 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := offlinedir.RestoreBackup(how)
		if x.want == "" && err != nil || x.want != "" && (err == nil || !strings.Contains(err.Error(), x.want)) {
			t.Errorf("%s: error %v, want %q", name, err, x.want)
		}
		if left, _ := os.ReadDir(how.DataDir); err != nil && len(left) > 0 {
			t.Errorf("%s: %v is left", name, left)
		}
		if after, err := os.ReadFile(how.Path); err != nil || !bytes.Equal(after, x.file) {
			t.Errorf("%s: the file was changed, or %v", name, err)
		}
	}
	if _, err := offlinedir.BackupStatus(filepath.Join(t.TempDir(), "nothing")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("error %v", err)
	}
}
