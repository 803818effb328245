package bitnami

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/raftlog"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestBegin_RestoresOnlyWhereThereIsNoData(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	e := &Environment{snapshotDir: t.TempDir()}
	dataDir := t.TempDir()
	var walDir string
	begin := func(c config.Member) (*server.Server, error) {
		var options server.Options
		check(t, e.Begin(ctx, &c, &options))
		return server.StartWithin(ctx, c, options)
	}
	alone := onFreePorts(t, besideSilentPeer(t, dataDir))
	alone.InitialCluster = alone.Name + "=" + alone.AdvertisePeerURLs[0].String()
	start := func() (*server.Server, *clientv3.Client) {
		alone.WALDir = walDir
		s, err := begin(alone)
		check(t, err)
		return s, connect(t, alone)
	}
	startsWith := func(want string) {
		t.Helper()
		s, client := start()
		defer s.Close(ctx)
		defer client.Close()
		got, err := client.Get(ctx, "k")
		check(t, err)
		if len(got.Kvs) != 1 || string(got.Kvs[0].Value) != want {
			t.Fatalf("got %v, want %s", got.Kvs, want)
		}
	}

	s, client := start()
	_, err := client.Put(ctx, "k", "saved")
	check(t, err)
	stream, err := client.SnapshotWithVersion(ctx)
	check(t, err)
	snapshot, err := io.ReadAll(stream.Snapshot)
	check(t, err)
	check(t, os.WriteFile(filepath.Join(e.snapshotDir, "db-1"), snapshot, 0o600))
	check(t, os.WriteFile(filepath.Join(e.snapshotDir, "db-2.part"), snapshot[:100], 0o600))
	_, err = client.Put(ctx, "k", "later")
	check(t, err)
	check(t, errors.Join(client.Close(), s.Close(ctx)))
	startsWith("later")

	member := filepath.Join(dataDir, datadir.MemberName)
	for range 2 { // the files beside member/ must not make the restore act once
		check(t, os.RemoveAll(member))
		startsWith("saved")
	}

	check(t, os.RemoveAll(dataDir))
	check(t, os.MkdirAll(filepath.Join(dataDir, "lost+found"), 0o700))
	startsWith("saved")

	// A lost WAL is damage, which no snapshot may hide.
	c := besideSilentPeer(t, dataDir)
	check(t, os.RemoveAll(filepath.Join(member, datadir.LogName)))
	if _, err := begin(c); !errors.Is(err, raftlog.ErrLogMissing) {
		t.Fatalf("a start without the WAL returns %v", err)
	}

	// A start that never met a peer leaves files, but no data.
	neverBootstraps := func() {
		check(t, os.RemoveAll(dataDir))
		s, err := server.Start(c)
		check(t, err)
		check(t, s.Close(ctx))
	}
	neverBootstraps()
	startsWith("saved")

	// The peer that exposed a wiped disk may have later writes than the snapshot.
	for _, wipe := range []func(){neverBootstraps, func() { check(t, os.RemoveAll(dataDir)) }} {
		wipe()
		check(t, os.MkdirAll(member, 0o700))
		check(t, datadir.WriteNote(disk.System, filepath.Join(member, datadir.StaleName),
			"cluster 1\nmember 1\nempty true\nwiped\n"))
		if _, err := begin(c); !errors.Is(err, membership.ErrBootstrapped) {
			t.Fatalf("a start after a verdict returns %v", err)
		}
	}

	// A --wal-dir may be a mount point, so it stays in place.
	walDir = t.TempDir()
	c.WALDir = walDir
	neverBootstraps()
	startsWith("saved")
	startsWith("saved")
	if kept, _ := filepath.Glob(filepath.Join(walDir, "before-*", "wal")); len(kept) != 1 {
		t.Errorf("the earlier WAL is kept in %v", kept)
	}

	// A WAL with entries may have later writes than the snapshot.
	check(t, os.RemoveAll(dataDir))
	_, err = begin(alone)
	if _, hasWAL := datadir.FindLog(disk.System, walDir); err == nil || !hasWAL {
		t.Errorf("a restore beside a used WAL returns %v; the WAL is kept: %t", err, hasWAL)
	}
}

// besideSilentPeer configures a member that can't bootstrap, as its only peer never responds.
func besideSilentPeer(t *testing.T, dataDir string) config.Member {
	peer, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { peer.Close() })
	c := config.Default()
	c.DataDir = dataDir
	c.Logger = zap.NewNop()
	c.ListenClientURLs = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	c.ListenPeerURLs = c.ListenClientURLs
	c.AdvertisePeerURLs = c.ListenClientURLs
	c.InitialCluster = c.Name + "=http://127.0.0.1:0,peer=http://" + peer.Addr().String()
	return c
}

func TestBegin_RefusesAMissingSnapshotDirectory(t *testing.T) {
	e := &Environment{snapshotDir: filepath.Join(t.TempDir(), "unmounted")}
	err := e.Begin(t.Context(), &config.Member{DataDir: t.TempDir(), Logger: zap.NewNop()},
		&server.Options{})
	if err == nil || !strings.Contains(err.Error(), "ETCD_SNAPSHOTS_DIR") {
		t.Errorf("error %v", err)
	}
}

func TestBegin_JoinsAfterAnAbortedBootstrapWithAWALDir(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	c := besideSilentPeer(t, t.TempDir())
	c.WALDir = t.TempDir()
	s, err := server.Start(c)
	check(t, err)
	check(t, s.Close(ctx))
	e := &Environment{initSnapshot: filepath.Join(t.TempDir(), "unread")}

	running := onFreePorts(t, besideSilentPeer(t, t.TempDir()))
	running.Name = "127" // with the domain below, the pod's host is 127.0.0.1
	running.InitialCluster = "127=" + running.AdvertisePeerURLs[0].String()
	_, err = serve(t, running).Put(ctx, "k", "v")
	check(t, err)

	e.onKubernetes = true
	e.domain = "0.0.1"
	c = onFreePorts(t, c)
	c.InitialCluster = running.InitialCluster
	c.AdvertiseClientURLs = running.AdvertiseClientURLs // pods share one port number
	c.JoinExisting = true
	e.snapshotDir = t.TempDir()
	check(t, os.WriteFile(filepath.Join(e.snapshotDir, "db-1"), nil, 0o600))
	check(t, e.Begin(ctx, &c, &server.Options{}))
	for client := serve(t, c); ; time.Sleep(20 * time.Millisecond) {
		got, err := client.Get(ctx, "k", clientv3.WithSerializable())
		if err == nil && len(got.Kvs) == 1 {
			return
		}
		check(t, ctx.Err())
	}
}

func onFreePorts(t *testing.T, c config.Member) config.Member {
	for _, urls := range []*[]url.URL{&c.ListenClientURLs, &c.ListenPeerURLs} {
		*urls = []url.URL{{Scheme: "http", Host: processtest.Addresses(t, 1)[0]}}
	}
	c.AdvertiseClientURLs = c.ListenClientURLs
	c.AdvertisePeerURLs = c.ListenPeerURLs
	return c
}

// serve runs a member until the test ends.
func serve(t *testing.T, c config.Member) *clientv3.Client {
	s, err := server.Start(c)
	check(t, err)
	t.Cleanup(func() { check(t, s.Close(context.Background())) })
	return connect(t, c)
}

func connect(t *testing.T, c config.Member) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Logger: zap.NewNop(),
		Endpoints: []string{c.ListenClientURLs[0].String()}})
	check(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}
