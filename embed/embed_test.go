package embed

import (
	"context"
	"net"
	"os"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func start(t *testing.T, c Config) *Member {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	m, err := Start(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	return m
}

// A member with a directory finds its data again; one without leaves nothing.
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
	without := start(t, Config{})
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
	m := start(t, Config{Listeners: []net.Listener{l}})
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
	if m, err := Start(t.Context(), Config{ClientURLs: []string{"https://127.0.0.1:0"}}); err == nil {
		_ = m.Close()
		t.Error("it starts with TLS and no certificate")
	}
}
