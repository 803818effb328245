package apiserver

import (
	"context"
	"flag"
	"net"
	"os"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node/api/call"
)

var (
	rewrite   = flag.Bool("rewrite", false, "record anew what the methods and the gateway answer")
	reference = flag.String("reference", os.Getenv("DETCD_DOOR_SERVER"), "HOST:PORT of a new, empty stock etcd that must answer alike")
)

// listenAPIServer is an API server of b that listens on the loopback interface until the test ends.
func listenAPIServer(t testing.TB, b Backend, change func(*Config)) (address string) {
	t.Helper()
	_, address = listeningAPIServer(t, b, change)
	return address
}

// listeningAPIServer is listenAPIServer for a test that needs the server.
func listeningAPIServer(t testing.TB, b Backend, change func(*Config)) (*Server, string) {
	t.Helper()
	registry := prometheus.NewRegistry()
	d, address := openedAPIServer(t, b, func(c *Config) {
		if c.Registry = registry; change != nil {
			change(c)
		}
		registry = c.Registry
	})
	t.Cleanup(func() {
		if err := d.Close(context.Background()); err != nil {
			t.Error(err)
		}
		if n := measured(t, registry, "detcd_call_panics_total"); n > 0 {
			t.Errorf("a bug has ended %v calls", n)
		}
	})
	return d, address
}

// told is what the API servers of tests are told.
func told() (c Config) {
	c.Member = config.Member{MaxConcurrentStreams: 1<<32 - 1, KeepAliveMinTime: 5 * time.Second, Gateway: true}
	c.Admitter = call.Admitter{Limits: call.DefaultLimits(), Secrets: apitest.Secrets{}}
	return c
}

// openedAPIServer is one that the test closes.
func openedAPIServer(t testing.TB, b Backend, change func(*Config)) (*Server, string) {
	t.Helper()
	c := told()
	if change != nil {
		change(&c)
	}
	d, err := New(c, b)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d.Serve(l, nil, true, All)
	d.Ready()
	return d, l.Addr().String()
}
