package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

func ownUtl(t testing.TB) string   { return processtest.ThisBuild.Binary(t, "detcdutl") }
func stockUtl(t testing.TB) string { return processtest.StockEtcd.Binary(t, "etcdutl") }

// stockServer is the stock etcd that runs beside detcd. It is built when the first test asks.
func stockServer(t testing.TB) string {
	t.Helper()
	if path := os.Getenv("DETCD_E2E_ETCD"); path != "" {
		return path
	}
	return processtest.StockEtcd.Binary(t, "etcd")
}

// olderUtls are etcdutl of earlier versions: those that DETCD_E2E_ETCDUTL names, separated by commas, or in the long form some that it builds.
func olderUtls(t testing.TB) (paths []string) {
	t.Helper()
	if list := os.Getenv("DETCD_E2E_ETCDUTL"); list != "" || !full {
		return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
	}
	return []string{ofEtcd(t, "etcdutl", "v3.5.21"), ofEtcd(t, "etcdutl", "v3.6.5")}
}

// ofEtcd builds a program of stock etcd, in a module of its own.
func ofEtcd(t testing.TB, name, version string) (path string) {
	t.Helper()
	dir, pkg := t.TempDir(), "go.etcd.io/etcd/"+name+"/v3"
	for _, args := range [][]string{{"mod", "init", "stock"}, {"get", pkg + "@" + version}, {"build", "-o", name, pkg}} {
		cmd := exec.Command("go", args...)
		cmd.Dir = dir
		if text, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %v: %v\n%s", args, err, text)
		}
	}
	return filepath.Join(dir, name)
}

// output runs a program, and returns what it prints.
func output(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	var told strings.Builder
	cmd.Stderr = &told
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %v: %w\n%s%s", name, args, err, out, told.String())
	}
	return string(out), err
}

// runs runs a program that works on files, and has to succeed at once.
func runs(t testing.TB, name string, args ...string) string {
	t.Helper()
	out, err := output(name, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// saveTo has a member send a backup.
func (m *member) saveTo(tool, file string) {
	m.t.Helper()
	eventually(m.t, "a backup of "+m.name, func() error {
		_, err := output(tool, "--endpoints="+m.client, "--user="+m.login.user+":"+m.login.password, "snapshot", "save", file)
		return err
	})
}

// furnish stores something of every kind, and switches authentication on. It returns who may do everything then.
func furnish(t testing.TB, m *member) login {
	t.Helper()
	c, ctx := newClient(t, m), t.Context()
	root := login{"root", "secret"}
	var lease *clientv3.LeaseGrantResponse
	steps := []func() error{func() (err error) {
		lease, err = c.Grant(ctx, 5000)
		return err
	}}
	for i := range 40 {
		steps = append(steps, func() error {
			_, err := c.Put(ctx, fmt.Sprint("k", i*7%11), strings.Repeat("v", i*100))
			return err
		})
	}
	steps = append(steps, []func() error{
		func() error { _, err := c.Put(ctx, "leased", "x", clientv3.WithLease(lease.ID)); return err },
		func() error {
			_, err := c.Txn(ctx).Then(clientv3.OpDelete("k1", clientv3.WithPrefix()), clientv3.OpPut("a", "1"), clientv3.OpPut("b", "2")).Commit()
			return err
		},
		func() error { _, err := c.Compact(ctx, 20, clientv3.WithCompactPhysical()); return err },
		func() error { _, err := c.Delete(ctx, "k2"); return err },
		func() error { _, err := c.RoleAdd(ctx, "reader"); return err },
		func() error {
			_, err := c.RoleGrantPermission(ctx, "reader", "a", "c", clientv3.PermissionType(clientv3.PermRead))
			return err
		},
		func() error { _, err := c.UserAdd(ctx, "bob", "builder"); return err },
		func() error { _, err := c.UserGrantRole(ctx, "bob", "reader"); return err },
		func() error { _, err := c.UserAdd(ctx, root.user, root.password); return err },
		func() error { _, err := c.RoleAdd(ctx, "root"); return err },
		func() error { _, err := c.UserGrantRole(ctx, "root", "root"); return err },
		func() error { _, err := c.AuthEnable(ctx); return err },
	}...)
	for i, step := range steps {
		eventually(t, fmt.Sprint("step ", i), func() error {
			err := step()
			// What was not answered in time may be done, and then can't be done again.
			for _, done := range []error{rpctypes.ErrUserAlreadyExist, rpctypes.ErrRoleAlreadyExist, rpctypes.ErrCompacted, rpctypes.ErrUserEmpty} {
				if errors.Is(err, done) {
					return nil
				}
			}
			return err
		})
	}
	return root
}

// inventory is all that a member stores, as text.
func inventory(ctx context.Context, c *clientv3.Client, m *member, at int64) (string, error) {
	hash, err := c.HashKV(ctx, m.client, at)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "revision %d, compacted %d, hash %d\n", hash.HashRevision, hash.CompactRevision, hash.Hash)
	for rev := hash.CompactRevision; rev <= hash.HashRevision; rev++ {
		got, err := c.Get(ctx, "", clientv3.WithFromKey(), clientv3.WithRev(rev))
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&b, "at revision %d: %v\n", rev, got.Kvs)
	}
	leases, err := c.Leases(ctx)
	if err != nil {
		return "", err
	}
	for _, l := range leases.Leases {
		left, err := c.TimeToLive(ctx, l.ID, clientv3.WithAttachedKeys())
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&b, "lease %x of %d s with %q\n", l.ID, left.GrantedTTL, left.Keys)
	}
	users, err := c.UserList(ctx)
	if err != nil {
		return "", err
	}
	for _, name := range slices.Sorted(slices.Values(users.Users)) {
		u, err := c.UserGet(ctx, name)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&b, "user %s has %q\n", name, u.Roles)
	}
	role, err := c.RoleGet(ctx, "reader")
	if err != nil {
		return "", err
	}
	fmt.Fprintf(&b, "role reader may %v\n", role.Perm)
	return b.String(), nil
}

func inventoryOf(t testing.TB, m *member) string {
	t.Helper()
	return inventoryAt(t, m, 0)
}

// inventoryAt is inventoryOf up to a revision, for a cluster that has skipped the later ones.
func inventoryAt(t testing.TB, m *member, revision int64) (text string) {
	t.Helper()
	eventually(t, m.name+" tells what it stores", func() (err error) {
		text, err = inventory(t.Context(), newClient(t, m), m, revision)
		return err
	})
	return text
}

// restored makes the data directories of a cluster's members of a backup, and starts them.
func (c *cluster) restored(file string, as login, flags ...string) {
	c.t.Helper()
	for _, m := range c.members {
		restore := []string{"snapshot", "restore", file, "--initial-cluster-token", "e2e"}
		runs(c.t, ownUtl(c.t), slices.Concat(restore, c.identity(m), flags)...)
		m.login = as
		m.start()
	}
	c.awaitServing()
}

// A backup goes from detcd through the stock tools and a stock server back to a new cluster of
// detcd. Everything stays.
func TestBackup_ThroughStockEtcdAndBack(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	dir := t.TempDir()
	source := startCluster(t, 1).members[0]
	root := furnish(t, source)
	source.login = root
	want := inventoryOf(t, source)
	file := filepath.Join(dir, "backup")
	source.saveTo(etcdctlBinary, file)
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, error %v", info, err)
	}
	for _, format := range []string{"simple", "json", "fields", "table"} {
		args := []string{"snapshot", "status", file, "--write-out=" + format}
		if own, stock := runs(t, ownUtl(t), args...), runs(t, stockUtl(t), args...); own != stock {
			t.Errorf("detcdutl says\n%sand etcdutl\n%s", own, stock)
		}
	}
	for i, utl := range olderUtls(t) {
		restored := filepath.Join(dir, fmt.Sprint("older ", i))
		runs(t, utl, "snapshot", "status", file)
		runs(t, utl, "snapshot", "restore", file, "--data-dir", restored)
		if own, theirs := runs(t, ownUtl(t), "hashkv", file), runs(t, ownUtl(t), "hashkv", filepath.Join(restored, "member", "snap", "db")); own != theirs {
			t.Errorf("%s restores a state with the hash %s of one with %s", utl, theirs, own)
		}
	}

	stock := newCluster(t, 1).members[0]
	runs(t, stockUtl(t), "snapshot", "restore", file, "--data-dir", stock.dir, "--name", stock.name, "--initial-cluster", stock.name+"=http://"+stock.peer,
		"--initial-cluster-token", "e2e", "--initial-advertise-peer-urls", "http://"+stock.peer)
	bare := newCluster(t, 1)
	bare.restored(filepath.Join(stock.dir, "member", "snap", "db"), root,
		"--skip-hash-check", "--keep-revisions")
	if got := inventoryOf(t, bare.members[0]); got != want {
		t.Errorf("etcd's database is restored as\n%s\nand there was\n%s", got, want)
	}

	stock.login = root
	stock.runBuild(stockServer(t))
	stock.start()
	stock.awaitServing()
	if got := inventoryOf(t, stock); got != want {
		t.Errorf("stock etcd has\n%s\nand detcd had\n%s", got, want)
	}
	file = filepath.Join(dir, "of stock etcd")
	stock.saveTo(filepath.Join(filepath.Dir(ourEtcdctl(t)), "detcdctl"), file)

	again := newCluster(t, 3)
	again.restored(file, root, "--keep-revisions")
	for _, m := range again.members {
		if got := inventoryOf(t, m); got != want {
			t.Errorf("%s of the restored cluster has\n%s\nand there was\n%s", m.name, got, want)
		}
	}
	eventually(t, "the restored cluster takes a write", func() error {
		_, err := newClient(t, again.members[2]).Put(t.Context(), "after", "all")
		return err
	})
}
