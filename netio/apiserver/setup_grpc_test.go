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

// opened is the services of b on the loopback interface, until the test ends.
func opened(t testing.TB, b ServicesBackend, change func(*ServicesConfig)) (address string) {
	t.Helper()
	srv, address := openedServer(t, b, change)
	t.Cleanup(func() {
		if err := closed(srv, context.Background()); err != nil {
			t.Error(err)
		}
	})
	return address
}

func testConfig() ServicesConfig {
	return ServicesConfig{
		Member:   config.Member{MaxConcurrentStreams: 1<<32 - 1, KeepAliveMinTime: 5 * time.Second, Logger: zap.NewNop()},
		Admitter: call.Admitter{Limits: call.DefaultLimits(), Secrets: apitest.Secrets{}},
		Registry: prometheus.NewRegistry(),
	}
}

// openedServer is one that the test closes.
func openedServer(t testing.TB, b ServicesBackend, change func(*ServicesConfig)) (*Services, string) {
	t.Helper()
	c := testConfig()
	if change != nil {
		change(&c)
	}
	srv := NewServices(c, b)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = srv.Serve(l, Scope{GRPC: true}) }()
	srv.Ready()
	return srv, l.Addr().String()
}

// closed closes services as an API server does. Clients that take nothing more are cut off after a
// moment.
func closed(srv *Services, ctx context.Context) error {
	srv.EndStreams()
	patient, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	if !srv.Close(patient) {
		return patient.Err()
	}
	if n := srv.host.panics.Load(); n > 0 {
		return fmt.Errorf("a bug has ended %d calls", n)
	}
	return nil
}
