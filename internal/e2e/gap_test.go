package e2e

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/offline"
)

// writeLost makes writes that the new cluster will lack, and returns the last one's revision.
func writeLost(t *testing.T, c *cluster) int64 {
	t.Helper()
	putSome(t, c, "app/lost", 20)
	return headRevision(t, c)
}

// wantReload writes more than was lost, and resumes a watch that has seen a revision of the lost
// cluster. It returns the first revision of the new cluster, which must not have been written to.
func wantReload(t *testing.T, c *cluster, seen int64) (first int64) {
	t.Helper()
	first = headRevision(t, c)
	if first <= seen {
		t.Fatalf("clients have seen revision %d, and the new cluster begins at %d", seen, first)
	}
	putSome(t, c, "app/new", 30)
	for _, m := range c.members {
		client := newClient(t, m)
		_, err := client.Get(t.Context(), "first", clientv3.WithRev(seen))
		if !errors.Is(err, rpctypes.ErrCompacted) {
			t.Errorf("%s: a read at the lost revision %d: %v", m.name, seen, err)
		}
		for _, from := range []int64{2, seen + 1} {
			r := <-client.Watch(t.Context(), "app/", clientv3.WithPrefix(), clientv3.WithRev(from))
			if r.CompactRevision != first {
				t.Errorf("%s: a watch from %d gets %d events and compact revision %d, want %d",
					m.name, from, len(r.Events), r.CompactRevision, first)
			}
		}
		r := <-client.Watch(t.Context(), "app/", clientv3.WithPrefix(), clientv3.WithRev(first))
		if len(r.Events) == 0 || r.Events[0].Kv.ModRevision != first+1 {
			t.Errorf("%s: a watch from the first revision gets %v: %v", m.name, r.Events, r.Err())
		}
	}
	return first
}

// beginWithFirst starts a cluster, and writes the key "first" at revision 2.
func beginWithFirst(t *testing.T, n int, flags ...string) *cluster {
	t.Helper()
	c := startCluster(t, n, flags...)
	put(t, newClient(t, c.members...), "first", "kept")
	return c
}

// loseAfterSnapshot loses a single member and its last writes. It returns an earlier snapshot.
func loseAfterSnapshot(t *testing.T) (c *cluster, file string, seen int64) {
	t.Helper()
	c = beginWithFirst(t, 1)
	file = savedAt(t, c.members[0])
	seen = writeLost(t, c)
	c.loseAll()
	return c, file, seen
}

// loseQuorum leaves one of three members, which is stopped and lacks the last writes.
func loseQuorum(t *testing.T) (left *cluster, seen int64) {
	t.Helper()
	c := beginWithFirst(t, 3)
	return c, leaveSurvivor(t, c)
}

// leaveSurvivor is loseQuorum for a running cluster.
func leaveSurvivor(t *testing.T, c *cluster) (seen int64) {
	t.Helper()
	survivor := c.members[0]
	// A member applies a membership change only once its WAL has it.
	id := must[*clientv3.StatusResponse](t)(survivor.status()).Header.MemberId
	_, err := newClient(t, survivor).MemberUpdate(t.Context(), id, []string{survivor.peerURL()})
	noError(t, err)
	survivor.kill()
	c.members = c.members[1:]
	headRevision(t, c) // awaits a leader
	seen = writeLost(t, c)
	c.kill()
	c.members = []*member{survivor}
	return seen
}

// rewinds are the ways to a new cluster that lacks writes, with default flags. Each returns that
// cluster before its start, and the last lost revision.
var rewinds = map[string]func(*testing.T) (c *cluster, seen int64){
	"snapshot": func(t *testing.T) (*cluster, int64) {
		_, file, seen := loseAfterSnapshot(t)
		c := newCluster(t, 3)
		for i, m := range c.members {
			utl := ownUtl(t)
			if i == 0 {
				utl = stockUtl(t)
			}
			runs(t, utl, append([]string{"snapshot", "restore", file}, c.identity(m)...)...)
		}
		return c, seen
	},
	"chart": func(t *testing.T) (*cluster, int64) {
		c, file, seen := loseAfterSnapshot(t)
		noError(t, os.Rename(file, filepath.Join(filepath.Dir(file), "db-1")))
		c.members[0].command = bucketUser{env: []string{
			"ETCD_DISASTER_RECOVERY=yes", "ETCD_SNAPSHOTS_DIR=" + filepath.Dir(file)}}.command
		return c, seen
	},
	"bucket": func(t *testing.T) (*cluster, int64) {
		bucket := bucketUser{url: "file://" + filepath.ToSlash(t.TempDir())}
		old := newCluster(t, 1)
		bucket.startWithBackups(old)
		put(t, newClient(t, old.members...), "first", "kept")
		awaitUploaded(t, old.members[0], time.Now())
		seen := writeLost(t, old)
		old.loseAll()
		c := newCluster(t, 3)
		for _, m := range c.members {
			runs(t, ownUtl(t), append(bucket.restoring(c, m), "--to-revision=2")...)
		}
		return c, seen
	},
	"directory": func(t *testing.T) (*cluster, int64) {
		c := beginWithFirst(t, 1)
		seen := writeLost(t, c)
		c.kill()
		dir := c.members[0].dir
		noError(t, os.Rename(dir, dir+".old"))
		runs(t, ownUtl(t), "restore", "--from", dir+".old", "--data-dir", dir, "--to-revision=2")
		return c, seen
	},
	"recover": func(t *testing.T) (*cluster, int64) {
		c, seen := loseQuorum(t)
		runs(t, ownUtl(t), "recover", "--data-dir", c.members[0].dir)
		return c, seen
	},
	"force": func(t *testing.T) (*cluster, int64) {
		c, seen := loseQuorum(t)
		c.members[0].flags = append(c.members[0].flags, "--force-new-cluster")
		return c, seen
	},
}

func TestGap_EndsTheWatchesOfTheLostCluster(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for name, rewind := range rewinds {
		t.Run(name, func(t *testing.T) {
			ownFiles(t)
			c, seen := rewind(t)
			first := wantReload(t, c.startAll(), seen)
			old := must[*clientv3.GetResponse](t)(
				newClient(t, c.members...).Get(t.Context(), "first", clientv3.WithRev(2)))
			if len(old.Kvs) != 1 {
				t.Errorf("revision 2 has %v", old.Kvs)
			}
			c.kill()
			if now := headRevision(t, c.startAll()); now != first+30 {
				t.Errorf("a restart has moved the revision from %d to %d", first+30, now)
			}
		})
	}
}

// No cluster leaves a trace for the next, and all but the first data have skipped revisions before.
func TestGap_SeparatesRecoveriesInQuickSuccession(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c, early, _ := loseAfterSnapshot(t)
	c.restored(early, login{})
	late := savedAt(t, c.members[0])
	m := c.members[0]
	c.kill()
	copied := filepath.Join(t.TempDir(), "copy")
	noError(t, os.CopyFS(copied, os.DirFS(m.dir)))
	seen := writeLost(t, c.startAll())
	flags := slices.Clip(m.flags)
	for _, file := range []string{late, late, "", "", early} {
		c.loseAll()
		m.flags = flags
		if file != "" {
			c.restored(file, login{})
		} else {
			noError(t, os.CopyFS(m.dir, os.DirFS(copied)))
			m.flags = append(flags, "--force-new-cluster")
			c.startAll()
		}
		wantReload(t, c, seen)
		seen = headRevision(t, c)
	}
}

func TestGap_KeepsTheRevisionHistory(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := beginWithFirst(t, 1)
	m := c.members[0]
	del(t, newClient(t, m), "first")
	for range 2 {
		file := savedAt(t, m)
		c.loseAll()
		c.restored(file, login{})
	}
	ctl := func(args ...string) string {
		tool := filepath.Join(filepath.Dir(ourEtcdctl(t)), "detcdctl")
		return runs(t, tool, append([]string{"--endpoints=" + m.client}, args...)...)
	}
	if out := ctl("history", "first"); !strings.Contains(out, "PUT") ||
		!strings.Contains(out, "DELETE") {
		t.Errorf("the history is:\n%s", out)
	}
	ctl("restore", "first", "--to-revision=2", "--yes")
	// Both compactions are in the first gap, which only the second snapshot file has recorded.
	for _, revision := range []string{"100", "200"} {
		ctl("compaction", revision)
		_, err := newClient(t, m).Get(t.Context(), "first", clientv3.WithRev(200))
		if !errors.Is(err, rpctypes.ErrCompacted) {
			t.Errorf("a read in the first gap: %v", err)
		}
	}
	if out := ctl("history", "first", "--values"); !strings.Contains(out, "kept") {
		t.Errorf("after the undo and the compactions, the history is:\n%s", out)
	}
}

// Nothing is written after the gap, so no key has the revision.
func TestGap_SnapshotFileKeepsTheRevisionInStockEtcd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	stock := newSource(t, 1)
	c, file, _ := loseAfterSnapshot(t)
	c.restored(file, login{})
	want := headRevision(t, c)
	file = savedAt(t, c.members[0])
	status := runs(t, stockUtl(t), "snapshot", "status", file, "-w", "json")
	own := runs(t, ownUtl(t), "snapshot", "status", file, "-w", "json")
	if own != status || !strings.Contains(status, fmt.Sprintf(`"revision":%d,"totalKey":1,`, want)) {
		t.Errorf("at revision %d, etcdutl prints %s and detcdutl %s", want, status, own)
	}
	runs(t, stockUtl(t), append([]string{"snapshot", "restore", file},
		stock.identity(stock.members[0])...)...)
	client := newClient(t, stock.startAll().members...)
	if got := put(t, client, "next", "v"); got != want+1 {
		t.Errorf("etcd writes revision %d after %d", got, want)
	}
	must[*clientv3.CompactResponse](t)(
		client.Compact(t.Context(), want+1, clientv3.WithCompactPhysical()))
	equalMembers(t, stock, map[string]string{"first": "kept", "next": "v"})
}

// A program that stores revisions in 32 bits continues as it does after etcdutl's restore.
func TestGap_KeepRevisionsContinuesAsStockEtcd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	stock := newSource(t, 1)
	c, file, _ := loseAfterSnapshot(t)
	c.restored(file, login{}, "--keep-revisions")
	runs(t, stockUtl(t), append([]string{"snapshot", "restore", file},
		stock.identity(stock.members[0])...)...)
	wantNoGap(t, c.members[0])
	wantNoGap(t, stock.startAll().members[0])
}

// The honest user nearest to a gap: the snapshot has every write, and a cache keeps running. Its
// watch continues on etcd. On detcd it ends as compacted, and the cache reloads.
func TestGap_ACacheRunsThroughACompleteRestore(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	clusterBesideEtcd(t, 1, func(t *testing.T, c *cluster, isEtcd bool) {
		m, utl := c.members[0], stockUtl(t)
		if !isEtcd {
			utl = ownUtl(t)
		}
		want := putSome(t, c.startAll(), "app/early", 3)
		client := newClient(t, m)
		cache := map[string]string{}
		loads := 0
		load := func() clientv3.WatchChan {
			loads++
			r := must[*clientv3.GetResponse](t)(client.Get(t.Context(), "app/", clientv3.WithPrefix()))
			for _, kv := range r.Kvs {
				cache[string(kv.Key)] = string(kv.Value)
			}
			return client.Watch(t.Context(), "app/", clientv3.WithPrefix(),
				clientv3.WithRev(r.Header.Revision+1))
		}
		watch := load()
		file := savedAt(t, m)
		c.loseAll()
		runs(t, utl, append([]string{"snapshot", "restore", file}, c.identity(m)...)...)
		maps.Copy(want, putSome(t, c.startAll(), "app/late", 3))
		for !maps.Equal(cache, want) {
			r, open := <-watch
			if errors.Is(r.Err(), rpctypes.ErrCompacted) {
				watch = load()
			} else if !open || r.Err() != nil {
				t.Fatalf("the watch ends with %v", r.Err())
			}
			for _, e := range r.Events {
				cache[string(e.Kv.Key)] = string(e.Kv.Value)
			}
		}
		if (loads == 1) != isEtcd || loads > 2 {
			t.Errorf("the cache was loaded %d times", loads)
		}
	})
}

// wantNoGap checks a member whose data was written by beginWithFirst.
func wantNoGap(t *testing.T, m *member) {
	t.Helper()
	client := newClient(t, m)
	revision := put(t, client, "first", "changed")
	r := <-client.Watch(t.Context(), "first", clientv3.WithRev(3))
	if revision != 3 || len(r.Events) != 1 {
		t.Errorf("a write has revision %d, and a watch gets %v: %v", revision, r.Events, r.Err())
	}
}

// The flag has stayed in etcd's settings since some recovery.
func TestGap_NoneForAReplacedBinaryWithALeftoverFlag(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := newSource(t, 1).startAll()
	m := c.members[0]
	put(t, newClient(t, m), "first", "kept")
	m.flags = append(m.flags, "--force-new-cluster")
	m.change(stockServer(t))
	m.change(serverBinary)
	m.change(serverBinary)
	wantNoGap(t, m)
}

// The variable stays set after the migration, and does not apply to a disaster recovery.
func TestGap_NoneForAMigrationByTheChart(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	put(t, newClient(t, source.members...), "first", "kept")
	file, snapshots := savedAt(t, source.members[0]), t.TempDir()
	c := newCluster(t, 1)
	m := c.members[0]
	m.command = bucketUser{env: []string{
		"ETCD_START_FROM_SNAPSHOT=yes", "ETCD_INIT_SNAPSHOT_KEEP_REVISIONS=yes",
		"ETCD_INIT_SNAPSHOTS_DIR=" + filepath.Dir(file),
		"ETCD_INIT_SNAPSHOT_FILENAME=" + filepath.Base(file),
		"ETCD_DISASTER_RECOVERY=yes", "ETCD_SNAPSHOTS_DIR=" + snapshots}}.command
	c.startAll()
	wantNoGap(t, m)
	noError(t, os.Rename(savedAt(t, m), filepath.Join(snapshots, "db-1")))
	seen := writeLost(t, c)
	c.loseAll()
	wantReload(t, c.startAll(), seen)
}

// Quorum is lost during an upgrade. The new cluster reuses no revision, and can still roll back.
func TestGap_KeepsAHeldFormat(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	for _, forced := range []bool{true, false} {
		t.Run(fmt.Sprint("forced: ", forced), func(t *testing.T) {
			old := os.Getenv("DETCD_E2E_PREVIOUS")
			if old == "" {
				old = processtest.OldFormat.Binary(t, "detcd")
			}
			c := newCluster(t, 3)
			for _, m := range c.members {
				m.runBuild(old)
			}
			want := map[string]string{"first": "kept", "large": strings.Repeat("in a file ", 1000)}
			client := newClient(t, c.startAll().members...)
			put(t, client, "first", want["first"])
			put(t, client, "large", want["large"])
			asUser(t, etcdctlBinary, "", c.members, "success", "downgrade", "enable", "3.6")
			for _, m := range c.members {
				m.change(serverBinary)
			}
			seen := leaveSurvivor(t, c)
			m := c.members[0]
			if forced {
				m.flags = append(m.flags, "--force-new-cluster")
				c.startAll()
				awaitLine(t, m, offline.HeldFormatWarning)
			} else {
				out := runs(t, ownUtl(t), "recover", "--data-dir", m.dir)
				if !strings.Contains(out, offline.HeldFormatWarning) {
					t.Errorf("recover prints:\n%s", out)
				}
				c.startAll()
			}
			wantReload(t, c, seen)
			added, _ := c.addMember(m, false)
			added.start()
			c.awaitServing()
			equalMembers(t, c, want)
			for _, m := range c.members {
				m.change(old)
			}
			maps.Copy(want, putSome(t, c, "rolled back", 3))
			equalMembers(t, c, want)
		})
	}
}

// The source has a compaction before its gap, and a watch reports the gap in its place.
func TestGap_IsCopiedByAShadow(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := beginWithFirst(t, 1)
	putSome(t, c, "early", 5)
	must[*clientv3.CompactResponse](t)(newClient(t, c.members...).Compact(t.Context(), 3))
	for range 2 {
		putSome(t, c, "later", 5)
		file := savedAt(t, c.members[0])
		c.loseAll()
		c.restored(file, login{})
	}
	s := startShadow(t, c, 1)
	s.awaitEqual("at the end of the gap")
	putSome(t, c, "last", 5)
	s.awaitEqual("after the gap")
	r := <-s.client.Watch(t.Context(), "first", clientv3.WithRev(math.MaxInt32))
	if r.CompactRevision == 0 {
		t.Errorf("a watch crosses the gap at the shadow: %v", r.Err())
	}
}

func TestGap_LuaWatcherReloads(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	needLua(t)
	c := startCluster(t, 1)
	m := c.members[0]
	want := putSome(t, c, "app/kept", 3)
	file := savedAt(t, m)
	host, port, err := net.SplitHostPort(m.client)
	noError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	watcher := exec.CommandContext(ctx, "luajit", "testdata/cjson-watcher.lua", host, port)
	out, err := watcher.StdoutPipe()
	noError(t, err)
	noError(t, watcher.Start())
	lines := bufio.NewScanner(out)
	await := func(prefix string) {
		t.Helper()
		for lines.Scan() {
			if strings.HasPrefix(lines.Text(), prefix) {
				return
			}
		}
		t.Fatalf("the watcher has not printed %q: %v", prefix, watcher.Wait())
	}
	await(fmt.Sprint("at ", writeLost(t, c)))
	c.loseAll()
	c.restored(file, login{})
	maps.Copy(want, putSome(t, c, "app/new", 30))
	await(fmt.Sprint("at ", headRevision(t, c)))
	want["app/end"] = "v" // it arrives by a watch that starts at a revision with all its digits
	put(t, newClient(t, m), "app/end", "v")
	await("{")
	var encoded map[string][]byte
	noError(t, json.Unmarshal(lines.Bytes(), &encoded))
	noError(t, watcher.Wait())
	got := map[string]string{}
	for key, value := range encoded {
		got[string(must[[]byte](t)(base64.StdEncoding.DecodeString(key)))] = string(value)
	}
	if !maps.Equal(got, want) {
		t.Errorf("the watcher has %v, want %v", got, want)
	}
}
