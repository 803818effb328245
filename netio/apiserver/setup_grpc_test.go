package apiserver

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node/api/call"
)

// opened serves the gRPC API of b on the loopback interface, until the test ends.
func opened(t testing.TB, b Backend, change func(*Config)) (address string) {
	t.Helper()
	srv, address := openedServer(t, b, change)
	t.Cleanup(func() {
		if err := closed(srv, context.Background()); err != nil {
			t.Error(err)
		}
	})
	return address
}

func testConfig() Config {
	return Config{
		Member:   config.Member{MaxConcurrentStreams: 1<<32 - 1, KeepAliveMinTime: 5 * time.Second, Logger: zap.NewNop()},
		Admitter: call.Admitter{Limits: call.DefaultLimits(), Secrets: apitest.Secrets{}},
		Registry: prometheus.NewRegistry(),
	}
}

// openedServer is one that the test closes.
func openedServer(t testing.TB, b Backend, change func(*Config)) (*Server, string) {
	t.Helper()
	c := testConfig()
	if change != nil {
		change(&c)
	}
	srv, err := New(c, b)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = srv.conns.Serve(l, listenerScope{GRPC: true}) }()
	srv.Ready()
	return srv, l.Addr().String()
}

// closed closes a server. Clients that take nothing more are cut off after a moment.
func closed(srv *Server, ctx context.Context) error {
	patient, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	if err := srv.Close(patient); err != nil {
		return err
	}
	if n := srv.host.panics.Load(); n > 0 {
		return fmt.Errorf("a bug has ended %d calls", n)
	}
	return nil
}
