package chart

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/detcd/detcd/embed"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/datadir"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestBegin_RestoresOnlyWhereThereIsNoData(t *testing.T) {
	ctx := t.Context()
	e := &Environment{snapshots: t.TempDir()}
	dir := t.TempDir()
	var dataDir string
	start := func() *embed.Member {
		m, err := embed.Start(ctx, embed.Config{Dir: dir, Logger: zap.NewNop(),
			Adjust: func(c *server.Config) {
				dataDir = c.DataDir
				check(t, e.Begin(ctx, c))
			}})
		check(t, err)
		return m
	}
	startsWith := func(want string) {
		t.Helper()
		m := start()
		defer m.Close()
		got, err := m.Client().Get(ctx, "k")
		check(t, err)
		if len(got.Kvs) != 1 || string(got.Kvs[0].Value) != want {
			t.Fatalf("got %v, want %s", got.Kvs, want)
		}
	}

	m := start()
	_, err := m.Client().Put(ctx, "k", "saved")
	check(t, err)
	stream, err := m.Client().SnapshotWithVersion(ctx)
	check(t, err)
	snapshot, err := io.ReadAll(stream.Snapshot)
	check(t, err)
	check(t, os.WriteFile(filepath.Join(e.snapshots, "db-1"), snapshot, 0o600))
	check(t, os.WriteFile(filepath.Join(e.snapshots, "db-2.part"), snapshot[:100], 0o600))
	_, err = m.Client().Put(ctx, "k", "later")
	check(t, err)
	check(t, m.Close())
	startsWith("later")

	member := filepath.Join(dataDir, datadir.MemberName)
	check(t, os.RemoveAll(member))
	startsWith("saved")

	check(t, os.RemoveAll(dataDir))
	check(t, os.MkdirAll(filepath.Join(dataDir, "lost+found"), 0o700))
	startsWith("saved")
}

func TestBegin_RefusesAMissingSnapshotDirectory(t *testing.T) {
	e := &Environment{snapshots: filepath.Join(t.TempDir(), "unmounted")}
	err := e.Begin(t.Context(), &server.Config{DataDir: t.TempDir(), Logger: zap.NewNop()})
	if err == nil || !strings.Contains(err.Error(), "ETCD_SNAPSHOTS_DIR") {
		t.Errorf("error %v", err)
	}
}
