package server

import (
	"context"
	"errors"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"weak"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/tls/tlstest"
	"github.com/detcd/detcd/node/core"
)

// askToReopen signals what a member does after it has spooled a snapshot. Package embed tests a
// real catch-up, which ends before the member is ready.
func askToReopen(t *testing.T, s *Server) {
	t.Helper()
	old := weak.Make(s.instance())
	s.instance().driver.Fail(core.ErrReopen)
	await(t, "release of the old instance", func() bool {
		runtime.GC()
		return old.Value() == nil
	})
}

func dialInProcess(t *testing.T, l *bufconn.Listener) *clientv3.Client {
	t.Helper()
	connect := func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }
	client, err := clientv3.New(clientv3.Config{
		Endpoints:   []string{"http://embedded"},
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(connect)},
	})
	noError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func TestReopen_KeepsListenersClientsAndFailed(t *testing.T) {
	c, inProcess := loopback(t), bufconn.Listen(64<<10)
	c.ClientListeners = []net.Listener{inProcess}
	s := start(t, c)
	client := dialInProcess(t, inProcess)
	failed := s.Failed()
	events := client.Watch(bounded(t), "", clientv3.WithPrefix(), clientv3.WithRev(1))
	for _, key := range []string{"a", "b", "c"} {
		putKey(t, s, key) // at the port that the system chose first
		if got := <-events; len(got.Events) != 1 || string(got.Events[0].Kv.Key) != key {
			t.Fatalf("the watch got %v, want %s", got, key)
		}
		askToReopen(t, s)
		if got, err := client.Get(bounded(t), key); err != nil || got.Count != 1 {
			t.Fatalf("after the reopen: %v, error %v", got, err)
		}
	}
	failure := errors.New("the disk fails")
	s.instance().driver.Fail(failure)
	await(t, "failure", func() bool { return len(failed) > 0 })
	if err := <-failed; !errors.Is(err, failure) {
		t.Errorf("Failed delivers %v, want %v", err, failure)
	}
}

func TestReopen_ThatFailsIsReportedAndClosesTheSockets(t *testing.T) {
	pair := tlstest.NewAuthority(t, "ca").Issue("member", nil)
	c := loopback(t)
	c.PeerTLS = config.TLS{CertFile: pair.CertFile, KeyFile: pair.KeyFile}
	s := start(t, c)
	if err := os.Remove(pair.KeyFile); err != nil {
		t.Fatal(err)
	}
	askToReopen(t, s)
	await(t, "failure", func() bool { return len(s.Failed()) > 0 })
	if err := <-s.Failed(); !strings.Contains(err.Error(), pair.KeyFile) {
		t.Errorf("Failed delivers %v", err)
	}
	if conn, err := net.Dial("tcp", s.ClientAddr().String()); err == nil {
		t.Error("the client port is still open", conn.Close())
	}
	s.Quarantine()
	if err := errors.Join(s.BackupErr(), s.Close(bounded(t))); err != nil {
		t.Error(err)
	}
}

func TestReopen_IsEndedByClose(t *testing.T) {
	c := loopback(t)
	c.ListenClientURLs[0], c.ListenPeerURLs[0] = reserve(t), reserve(t)
	for range 10 { // each start needs the ports and the directory's lock
		s := start(t, c)
		s.instance().driver.Fail(core.ErrReopen)
		runtime.Gosched()
		if err := s.Close(bounded(t)); err != nil || len(s.Failed()) > 0 {
			t.Fatalf("Close: %v; %d failures", err, len(s.Failed()))
		}
	}
}

// A start without the setting deletes the record that it has acted, so the next would force again.
func TestReopen_DoesNotRearmForceNewCluster(t *testing.T) {
	c := loopback(t)
	stop(t, start(t, c))
	c.ForceNewCluster = true
	s := start(t, c)
	askToReopen(t, s)
	peer := reserve(t)
	if _, err := dial(t, s).MemberAddAsLearner(bounded(t), []string{peer.String()}); err != nil {
		t.Fatal(err)
	}
	stop(t, s)
	list, err := dial(t, start(t, c)).MemberList(bounded(t))
	if err != nil || len(list.Members) != 2 {
		t.Errorf("got %v and the error %v, want two members", list, err)
	}
}

// The caller enables authentication only once, so a second hold would never end.
func TestReopen_ServesAfterAuthWasDisabled(t *testing.T) {
	c, inProcess, ctx := loopback(t), bufconn.Listen(64<<10), bounded(t)
	c.ClientListeners = []net.Listener{inProcess}
	s, err := StartWithin(ctx, c, Options{ExpectsAuth: true, HoldUntilAuth: true})
	noError(t, err)
	defer stop(t, s)
	client := dialInProcess(t, inProcess)
	_, userErr := client.UserAdd(ctx, "root", "pw")
	_, roleErr := client.UserGrantRole(ctx, "root", "root")
	_, enableErr := client.AuthEnable(ctx)
	noError(t, errors.Join(userErr, roleErr, enableErr))
	root, err := clientv3.New(clientv3.Config{
		Endpoints: []string{s.ClientAddr().String()}, Username: "root", Password: "pw",
	})
	noError(t, err)
	defer root.Close()
	await(t, "readiness", s.instance().isReady)
	_, err = root.AuthDisable(ctx)
	noError(t, err)
	askToReopen(t, s)
	putKey(t, s, "key")
}
