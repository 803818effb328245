package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/statemachine/format"
)

// serverBinary is what DETCD_CTL_SERVER names, or detcd, built for the test.
func serverBinary(t *testing.T) string {
	t.Helper()
	if named := os.Getenv("DETCD_CTL_SERVER"); named != "" {
		return named
	}
	return processtest.ThisBuild.Binary(t, "detcd")
}

// peerURL is where no member listens, nor any other is: ids are derived from it, and so are the same in all servers.
const peerURL = "http://127.0.0.1:9"

// startServer starts a member that says clients reach it at advertised (empty: where it listens), waits until it answers, and returns where it
// listens. It ends with the test.
func startServer(t *testing.T, binary, advertised string) string {
	t.Helper()
	c := newCluster(t, binary, 1, "--name", "one", "--strict-reconfig-check=false",
		"--initial-advertise-peer-urls", peerURL, "--initial-cluster", "one="+peerURL)
	if advertised != "" {
		c.flags = append(c.flags, "--advertise-client-urls", "http://"+advertised)
	}
	client := c.start().client()
	defer client.Close()
	const timeout = 30 * time.Second
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	err := processtest.Retry(timeout, 10*time.Millisecond, func() error {
		_, err := client.Get(ctx, "x")
		return err
	})
	if err != nil {
		t.Fatalf("the server does not answer: %v", err)
	}
	return strings.TrimPrefix(c.clients[0], "http://")
}

// startRecordingServer starts a member, and waits until it records who writes and when. A new one
// answers a moment before it has raised its format version that far.
func startRecordingServer(t *testing.T) string {
	t.Helper()
	address := startServer(t, serverBinary(t), "")
	raised := func() bool { return formatOf(t, address) >= format.Authors }
	if !processtest.Poll(suite.Timeout(), 10*time.Millisecond, raised) {
		t.Fatal("the server does not raise its format version")
	}
	return address
}

// formatOf is the format version in a member's metrics.
func formatOf(t *testing.T, address string) (version format.Version) {
	t.Helper()
	answer, err := (&http.Client{Timeout: suite.Timeout()}).Get("http://" + address + "/metrics")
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
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, DialTimeout: suite.Timeout(), Username: user, Password: user, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// refusing is an address where nobody listens, nor will while the test runs.
func refusing(t *testing.T) string { return processtest.Addresses(t, 1)[0] }
