package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/processtest"
	"github.com/detcd/detcd/statemachine/format"
)

// serverBinary is what DETCD_CTL_SERVER names, or detcd, built for the test.
func serverBinary(t *testing.T) string {
	t.Helper()
	if named := os.Getenv("DETCD_CTL_SERVER"); named != "" {
		return named
	}
	path, err := buildServer()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// buildServer builds detcd for all tests.
var buildServer = sync.OnceValues(func() (path string, err error) {
	if built, err = os.MkdirTemp("", "detcdctl-"); err != nil {
		return "", err
	}
	path = filepath.Join(built, "detcd")
	return path, processtest.Build(path, "github.com/detcd/detcd/cmd/detcd")
})

// peerURL is where no member listens, nor any other is: ids are derived from it, and so are the same in all servers.
const peerURL = "http://127.0.0.1:9"

// startServer starts a member that says clients reach it at advertised (empty: where it listens), waits until it answers, and returns where it
// listens. It ends with the test.
func startServer(t *testing.T, binary, advertised string) string {
	t.Helper()
	free := processtest.Addresses(t, 2)
	clients, peers := free[0], free[1]
	if advertised == "" {
		advertised = clients
	}
	dir := t.TempDir()
	log := filepath.Join(dir, "log")
	c := exec.Command(binary, "--name", "one", "--data-dir", filepath.Join(dir, "data"),
		"--listen-client-urls", "http://"+clients, "--advertise-client-urls", "http://"+advertised,
		"--listen-peer-urls", "http://"+peers, "--initial-advertise-peer-urls", peerURL, "--initial-cluster", "one="+peerURL,
		"--strict-reconfig-check=false", "--bcrypt-cost=4") // each command of a user checks a password
	p, err := processtest.Start(c, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.End)
	waitUntilServing(t, clients, log)
	return clients
}

// startRecordingServer starts a member, and waits until it records who writes and when. A new one
// answers a moment before it has raised its format version that far.
func startRecordingServer(t *testing.T) string {
	t.Helper()
	address := startServer(t, serverBinary(t), "")
	deadline := time.Now().Add(time.Minute)
	for formatOf(t, address) < format.Authors {
		if time.Now().After(deadline) {
			t.Fatal("the server does not raise its format version")
		}
		time.Sleep(10 * time.Millisecond)
	}
	return address
}

// formatOf is the format version in a member's metrics.
func formatOf(t *testing.T, address string) (version format.Version) {
	t.Helper()
	answer, err := (&http.Client{Timeout: time.Minute}).Get("http://" + address + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	metrics, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	_, value, _ := strings.Cut(string(metrics), "\ndetcd_format_version ")
	if _, err := fmt.Sscan(value, &version); err != nil {
		t.Fatalf("the metrics have no format version: %v", err)
	}
	return version
}

// connectAs connects a user whose name is the password, too.
func connectAs(t *testing.T, address, user string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, DialTimeout: time.Minute, Username: user, Password: user, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func waitUntilServing(t *testing.T, address, log string) {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, DialTimeout: 30 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for {
		_, err := c.Get(ctx, "x")
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			text, _ := os.ReadFile(log)
			t.Fatalf("the server does not answer: %v\n%s", err, text)
		}
	}
}

// refusing is an address where nobody listens, nor will while the test runs: a client has its port.
func refusing(t *testing.T) string {
	t.Helper()
	l, _ := endpoint(t)
	t.Cleanup(func() { l.Close() })
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c.LocalAddr().String()
}
