package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk/disktest"
	"github.com/detcd/detcd/netio/server"
)

// Data that released builds have written opens, with all that is in it.
func TestReleasedData(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for _, one := range []struct {
		build, hash string // the hash is what that data had with a build of commit 216ca3b
		entries     string
	}{
		{disktest.Early, "2181323284, 17, 5\n", "entry 23 of term 2"},
		{disktest.Users, "2916825670, 17, 5\n", "entry 31 of term 2"},
	} {
		t.Run(one.build, func(t *testing.T) {
			dir := disktest.DataDir(t, one.build)
			looksWhole := func(dir, entries string) {
				t.Helper()
				if out, err := run("verify", "--data-dir", dir); err != nil || !strings.Contains(out, entries) || !strings.Contains(out, "revision 17, 3 keys, 1 members\n") ||
					!strings.HasSuffix(out, "is in order.\n") {
					t.Errorf("verify: error %v, printed\n%s", err, out)
				}
				if out, err := run("hashkv", dir); err != nil || out != one.hash {
					t.Errorf("hashkv: error %v, printed %s, want %s", err, out, one.hash)
				}
			}
			looksWhole(dir, one.entries)
			etcds := filepath.Join(t.TempDir(), "etcd")
			if out, err := run("export", "--data-dir", dir, "--to", etcds); err != nil || !strings.Contains(out, "revision 17") {
				t.Errorf("export: error %v, printed %s", err, out)
			}
			if out, err := run("hashkv", filepath.Join(etcds, "member", "snap", "db")); err != nil || out != one.hash {
				t.Errorf("hashkv of what was exported: error %v, printed %s", err, out)
			}
			hasReleasedData(t, dir, one.build == disktest.Users)
			looksWhole(dir, "")
		})
	}
	t.Run("backup", func(t *testing.T) {
		backup, dir := disktest.Backup(t), filepath.Join(t.TempDir(), "restored")
		if out, err := run("snapshot", "status", backup); err != nil || out != "4af8fceb, 17, 3, 49 kB, 3.7.0\n" { // stock etcdutl prints the same
			t.Errorf("status: error %v, printed %s", err, out)
		}
		if out, err := run("snapshot", "restore", backup, "--data-dir", dir); err != nil || !strings.Contains(out, "at revision 17") {
			t.Fatalf("restore: error %v, printed %s", err, out)
		}
		hasReleasedData(t, dir, true)
	})
}

// Large values that a released build has put into files of their own are found there, as of every
// revision.
func TestReleasedData_LargeValues(t *testing.T) {
	dir := disktest.DataDir(t, disktest.Values)
	if files, err := filepath.Glob(filepath.Join(dir, "member", "snapshot", "values-*.val")); err != nil || len(files) != 1 {
		t.Fatalf("files of values: %v, error %v", files, err)
	}
	if out, err := run("verify", "--data-dir", dir); err != nil || !strings.Contains(out, "revision 37, 9 keys, 1 members\n") || !strings.HasSuffix(out, "is in order.\n") {
		t.Errorf("verify: error %v, printed\n%s", err, out)
	}
	s, ctx, stop := startReleased(t, dir)
	defer stop()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{s.ClientAddr().String()}, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for version := 1; version <= 3; version++ {
		for object := 1; object <= 8; object++ {
			want := fmt.Appendf(nil, "version %d\n", version)
			for line := 1; line <= 1500; line++ {
				want = fmt.Appendf(want, "line %d of object %d\n", line, object)
			}
			got, err := client.Get(ctx, fmt.Sprint("object", object), clientv3.WithRev(int64(1+8*version)))
			if err != nil || len(got.Kvs) != 1 || !bytes.Equal(got.Kvs[0].Value, want) {
				t.Errorf("version %d of object %d is another one, or lost: error %v", version, object, err)
			}
		}
	}
}

// startReleased starts a member on a data directory, until stop is called.
func startReleased(t *testing.T, dir string) (s *server.Server, ctx context.Context, stop func()) {
	t.Helper()
	c := config.Default()
	c.DataDir = dir
	c.ListenClientURLs = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	c.ListenPeerURLs = c.ListenClientURLs
	c.HeartbeatInterval, c.ElectionTimeout = 10*time.Millisecond, 100*time.Millisecond
	s, err := server.Start(c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	stop = func() {
		cancel()
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}
	select {
	case <-s.Ready():
	case err := <-s.Failed():
		stop()
		t.Fatal(err)
	case <-ctx.Done():
		stop()
		t.Fatal("not ready")
	}
	return s, ctx, stop
}

// hasReleasedData looks for all that testdata/released/make.sh of disktest has stored.
func hasReleasedData(t *testing.T, dir string, users bool) {
	t.Helper()
	s, ctx, stop := startReleased(t, dir)
	defer stop()
	login := func(user, password string) *clientv3.Client {
		t.Helper()
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{s.ClientAddr().String()}, Username: user, Password: password, Logger: zap.NewNop()})
		if err != nil {
			t.Fatalf("log in as %q: %v", user, err)
		}
		t.Cleanup(func() { client.Close() })
		return client
	}
	var client *clientv3.Client
	if users {
		client = login("root", "secret")
		hasReleasedUsers(t, ctx, client, login("alice", "wonderland"))
	} else {
		client = login("", "")
	}
	at := func(key string, revision int64) string {
		t.Helper()
		got, err := client.Get(ctx, key, clientv3.WithRev(revision))
		if err != nil {
			return rpctypes.ErrorDesc(err)
		}
		if len(got.Kvs) == 0 {
			return "nothing"
		}
		return string(got.Kvs[0].Value)
	}
	for i, want := range strings.Fields("4 5 6 7 8 9 10 11 12 12 12 12 12") {
		if got := at("changed", int64(5+i)); got != "value "+want {
			t.Errorf("changed has %q at revision %d, want value %s", got, 5+i, want)
		}
	}
	for _, want := range []struct {
		key, value string
		revision   int64
	}{
		{"changed", rpctypes.ErrorDesc(rpctypes.ErrGRPCCompacted), 4}, {"deleted", "nothing", 14}, {"deleted", "soon", 15}, {"deleted", "nothing", 16},
		{"last", "nothing", 16}, {"last", "after the compaction", 17}, {"leased", "for some time", 0},
	} {
		if got := at(want.key, want.revision); got != want.value {
			t.Errorf("%s has %q at revision %d, want %q", want.key, got, want.revision, want.value)
		}
	}
	leases, err := client.Leases(ctx)
	if err != nil || len(leases.Leases) != 1 {
		t.Fatalf("leases %+v, error %v", leases, err)
	}
	if lease, err := client.TimeToLive(ctx, leases.Leases[0].ID, clientv3.WithAttachedKeys()); err != nil || lease.GrantedTTL != 100000 || len(lease.Keys) != 1 || string(lease.Keys[0]) != "leased" {
		t.Errorf("the lease: %+v, error %v", lease, err)
	}
}

// hasReleasedUsers also shows that alice may do what her role says, and no more.
func hasReleasedUsers(t *testing.T, ctx context.Context, root, alice *clientv3.Client) {
	t.Helper()
	if got, err := alice.Get(ctx, "changed"); err != nil || len(got.Kvs) != 1 {
		t.Errorf("alice reads %+v, error %v", got, err)
	}
	if _, err := alice.Put(ctx, "changed", "by alice"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("alice writes: error %v", err)
	}
	if _, err := alice.Get(ctx, "last"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("alice reads another key: error %v", err)
	}
	for user, role := range map[string]string{"root": "root", "alice": "reader"} {
		if got, err := root.UserGet(ctx, user); err != nil || !slices.Equal(got.Roles, []string{role}) {
			t.Errorf("%s has the roles %+v, error %v", user, got, err)
		}
	}
	if got, err := root.RoleGet(ctx, "reader"); err != nil || len(got.Perm) != 1 || string(got.Perm[0].Key) != "changed" || got.Perm[0].PermType != clientv3.PermRead {
		t.Errorf("the role: %+v, error %v", got, err)
	}
	users, err := root.UserList(ctx)
	roles, err2 := root.RoleList(ctx)
	if err != nil || err2 != nil || len(users.Users) != 2 || !slices.Equal(roles.Roles, []string{"reader"}) {
		t.Errorf("users %+v, %v, roles %+v, %v", users, err, roles, err2)
	}
}
