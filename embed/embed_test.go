package embed

import (
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket/buckettest"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/disk/disktest"
)

func start(t *testing.T, c Config) *Member {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), suite.Timeout())
	defer cancel()
	m, err := Start(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	return m
}

// A member with a directory finds its data again; a temporary one leaves nothing.
func TestMember_KeepsItsDataWhereItHasADirectory(t *testing.T) {
	dir := t.TempDir()
	m := start(t, Config{Dir: dir})
	if _, err := m.Client().Put(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = start(t, Config{Dir: dir})
	if got, err := m.Client().Get(t.Context(), "k"); err != nil || got.Count != 1 {
		t.Fatalf("%v, %v", got, err)
	}
	without := start(t, Config{Temporary: true})
	if filepath.Dir(without.tempDir) != os.TempDir() {
		t.Errorf("the data is in %s, want it in %s", without.tempDir, os.TempDir())
	}
	if _, err := os.Stat(without.tempDir); err != nil {
		t.Fatal(err)
	}
	if err := without.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(without.tempDir); !os.IsNotExist(err) {
		t.Errorf("what it leaves: %v", err)
	}
}

// The caller's own listener is served, and closed with the member.
func TestMember_ServesListenersOfTheCaller(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := start(t, Config{Temporary: true, Listeners: []net.Listener{l}})
	c, err := clientv3.New(clientv3.Config{Endpoints: m.Endpoints()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Put(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Accept(); err == nil {
		t.Error("the listener is still open")
	}
}

// A start that can't be says why, and leaves nothing.
func TestStart_SaysWhatIsWrong(t *testing.T) {
	dir, temp := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", temp)
	for want, c := range map[string]Config{
		"Config.Dir is empty":    {},
		"both Dir and Temporary": {Dir: dir, Temporary: true},
		"TLS key/cert":           {Temporary: true, ClientURLs: []string{"https://127.0.0.1:0"}},
		"expected IP":            {Temporary: true, ClientURLs: []string{"http://:2379"}},
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		c.Listeners = []net.Listener{l}
		wantRefusal(t, c, want)
		if l.Close() == nil {
			t.Errorf("%s: the listener is still open", want)
		}
	}
	for _, dir := range []string{dir, temp} {
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("it leaves %v, error %v", left, err)
		}
	}
}

func wantRefusal(t *testing.T, c Config, want string) {
	t.Helper()
	m, err := Start(t.Context(), c)
	if err == nil {
		must(t, m.Close())
	}
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// asServer opens dir as `detcd --data-dir` does.
func asServer(dir string) Config {
	return Config{Dir: dir, Adjust: func(c *config.Member) { c.DataDir = dir }}
}

// swap runs a member, stores a value, and returns the previous one.
func swap(t *testing.T, c Config, value string) string {
	t.Helper()
	m := start(t, c)
	r, err := m.Client().Put(t.Context(), "k", value, clientv3.WithPrevKV())
	must(t, err, m.Close())
	return string(r.PrevKv.GetValue())
}

// captureLog collects the standard logger's output. Read it only after Close.
func captureLog(t *testing.T) *strings.Builder {
	var text strings.Builder
	log.SetOutput(&text)
	t.Cleanup(func() { log.SetOutput(os.Stderr) })
	return &text
}

// cmd/detcdutl tests restored directories, and those of etcd.
func TestStart_FindsTheData(t *testing.T) {
	logged := captureLog(t)
	c := Config{Dir: t.TempDir()}
	nested := filepath.Join(c.Dir, "detcd")
	swap(t, asServer(c.Dir), "outer")
	failedStart, err := disk.OpenDir(nested, disk.DirOptions{})
	must(t, err)
	must(t, failedStart.Close())
	if got := swap(t, c, "outer"); got != "outer" || logged.Len() > 0 {
		t.Errorf("with a member in Dir: got %q, logged %q", got, logged)
	}

	swap(t, asServer(nested), "inner")
	before := disktest.Tree(t, c.Dir)
	wantRefusal(t, c, "move "+nested+" away. To use the second, set Config.Dir to it")
	disktest.SameTree(t, before, disktest.Tree(t, c.Dir))
	if got := swap(t, Config{Dir: nested}, "inner"); got != "inner" {
		t.Errorf("with Dir set to the inner member: got %q", got)
	}
	if got := swap(t, asServer(c.Dir), "outer"); got != "outer" {
		t.Errorf("a server beside an embedded member: got %q", got)
	}

	must(t, os.RemoveAll(filepath.Join(nested, "member", "wal")))
	if m, err := Start(t.Context(), c); err == nil {
		t.Error("it starts although its member has lost the WAL", m.Close())
	}
	must(t, os.Rename(nested, nested+".old"))
	if got := swap(t, c, ""); got != "outer" {
		t.Errorf("after moving the inner member: got %q", got)
	}
}

func TestServer_DoesNotBootstrapBesideAnEmbeddedMember(t *testing.T) {
	dir := t.TempDir()
	nested := filepath.Join(dir, "detcd")
	swap(t, Config{Dir: dir}, "embedded")
	before := disktest.Tree(t, dir)
	_, err := Start(t.Context(), asServer(dir))
	if err == nil || !strings.Contains(err.Error(), "`detcd --data-dir "+nested+"`") {
		t.Fatalf("got error %v, want advice to use %s", err, nested)
	}
	disktest.SameTree(t, before, disktest.Tree(t, dir))
	if got := swap(t, asServer(nested), ""); got != "embedded" {
		t.Errorf("after following the advice: got %q", got)
	}
}

// The binary, a source tree or the program's own files are no member.
func TestStart_IgnoresOtherFiles(t *testing.T) {
	suite.Long(t, suite.RealTime)
	logged := captureLog(t)
	for _, file := range []string{"detcd", "detcd/go.mod", "FORMAT", "member", "member/list"} {
		dir := t.TempDir()
		path := filepath.Join(dir, file)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("text"), 0o600))
		if strings.HasPrefix(file, "detcd") {
			swap(t, asServer(dir), "")
			continue
		}
		swap(t, Config{Dir: dir}, "v")
		if got := swap(t, asServer(filepath.Join(dir, "detcd")), ""); got != "v" {
			t.Errorf("beside %s, the data is not in the subdirectory", file)
		}
	}
	if logged.Len() > 0 {
		t.Errorf("logged %q", logged)
	}
}

func backupTo(url string) Config {
	return Config{Temporary: true, Adjust: func(c *config.Member) { c.BackupTo = url }}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	if !processtest.Poll(suite.Timeout(), 10*time.Millisecond, holds) {
		t.Fatal("timed out waiting until ", what)
	}
}

func TestBackup_ThatCannotWorkIsReported(t *testing.T) {
	for _, repaired := range []bool{false, true} {
		logged := captureLog(t)
		file := filepath.Join(t.TempDir(), "file")
		must(t, os.WriteFile(file, nil, 0o600))
		m := start(t, backupTo(filepath.Join(file, "backups")))
		eventually(t, "the backup fails", func() bool { return m.server.BackupErr() != nil })
		_, err := m.Client().Put(t.Context(), "k", "v")
		must(t, err)
		if repaired {
			must(t, os.Remove(file))
			eventually(t, "the backup works", func() bool { return m.server.BackupErr() == nil })
			must(t, m.Close())
			continue
		}
		err = m.Close()
		if err == nil || !strings.Contains(logged.String(), "continuous backup is failing") {
			t.Errorf("Close returned %v, logged %q", err, logged)
		}
	}
}

func TestBackup_OutageFailsNothing(t *testing.T) {
	logged := captureLog(t)
	s3 := buckettest.StartFake(t)
	proxy := buckettest.NewProxy(t, s3)
	buckettest.Setenv(t, proxy.Env...)
	proxy.SetFaults(func(int, *http.Request) buckettest.Fault { return buckettest.Reset })
	m := start(t, backupTo(s3.URL))
	eventually(t, "it tries the bucket", func() bool { return proxy.Requests() > 2 })
	_, err := m.Client().Put(t.Context(), "k", "v")
	if len(m.Failed()) > 0 {
		t.Error(<-m.Failed())
	}
	must(t, err, m.Close())
	if !strings.Contains(logged.String(), "before the last writes are backed up") {
		t.Errorf("no warning about the last upload in %q", logged)
	}
}
